// Protects the processes that run a node from the kernel's OOM killer, with kubelet's score. Children inherit it.
import { writeFile } from 'node:fs/promises';

/** Below the -997 of Guaranteed pods. At -1000, a process that leaks memory could never be killed. */
const NODE_OOM_SCORE_ADJ = -999;

/** Resolves to false without CAP_SYS_RESOURCE, which root often lacks in a container. */
export function protectFromOomKiller(pid = process.pid): Promise<boolean> {
  return writeFile(`/proc/${pid}/oom_score_adj`, String(NODE_OOM_SCORE_ADJ), { flag: 'r+' }).then(
    () => true,
    () => false,
  );
}
