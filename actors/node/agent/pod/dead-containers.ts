// Removes the containers of a terminated pod, with their writable layers and log folder. Their last runs are saved in
// the pod's checkpoint, so that a restarted agent still reports their exit status.
import type { Observation } from '../container/run.ts';
import { isPodDeleted, recordOf } from '../logs/deleted-pod.ts';
import { LABEL } from '../scope.ts';
import { logFolderOf } from './sandbox.ts';
import type { PodScope } from './scope.ts';

/**
 * Call {@link saveRemovedRuns} afterwards, because on a full disk the checkpoint can only be written once the
 * containers are removed.
 */
export async function removeDeadContainers(worker: PodScope, { keepsLogs = false } = {}): Promise<void> {
  const { runtime, files, keptLogs, cluster, node } = worker.node;
  await saveRemovedRuns(worker).catch(() => {});
  const labels = { [LABEL.cluster]: cluster, [LABEL.node]: node, [LABEL.podUid]: worker.uid };
  for (const { id } of await runtime.call((one) => one.listContainers({ labels }))) {
    await runtime.call((one) => one.removeContainer(id));
  }
  const folder = logFolderOf(worker.pod);
  if (!keepsLogs) await files.remove(folder);
  // The removal of a deleted pod keeps its logs.
  else if (isPodDeleted(worker)) return;
  else await keptLogs.keepEvicted(worker.uid, folder, () => recordOf(worker));
  worker.hasRemovedContainers = true;
}

export async function saveRemovedRuns(worker: PodScope): Promise<void> {
  if (worker.checkpoint.removedRuns) return;
  const removedRuns = Object.fromEntries(exitedRuns(worker));
  await worker.updateCheckpoint({ ended: { failure: worker.state.context.failure }, removedRuns });
}

/** The last one or two runs of each container that has exited, oldest first. */
export function exitedRuns({
  containers,
}: Pick<PodScope, 'containers'>): [name: string, runs: Observation[]][] {
  return [...containers].flatMap(({ name, state }) => {
    const { last, current } = state.context;
    const runs = [last, current].filter((run): run is Observation => run?.state === 'exited');
    return runs.length > 0 ? [[name, runs]] : [];
  });
}
