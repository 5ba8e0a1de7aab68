// Recovers sandboxes that the private containerd can no longer stop. On an overloaded computer, deleting a task can
// outlast containerd's timeout. The OCI runtime then has no such task while containerd still tracks it, and every later
// stop fails, or on containerd 2 waits for an exit that never comes. Killing the sandbox's shim makes containerd
// refresh its state, so that attempt or the next succeeds. This applies only to sandboxes that are being stopped, and
// only to the private containerd.
import { existsSync, readFileSync } from 'node:fs';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { signalProcess, withDescendants } from '../../../messaging/system/processes.ts';
import { shimsOf, shimTask } from './containerd-processes.ts';

/** The errors of crun and runc for an unknown task. */
const UNKNOWN_TASK = /error opening file `[^`]*\/status`: No such file or directory|container does not exist/;
/** Where crun and runc keep the state of each task by default, in the mount namespace of containerd. */
const DEFAULT_ROOT = '/run/containerd/runc';
/** A stop that takes longer is checked for a lost task. */
const SLOW_STOP_MS = 10_000;

/** Wraps a runtime so that the stop of a sandbox whose task is lost kills its shim. */
export function withLostSandboxRecovery(runtime: Runtime, socket: string, clock: Clock): Runtime {
  const shimsFor = (id: string): number[] => shimsOf(socket).filter((pid) => shimTask(pid) === id);
  return {
    ...runtime,
    async stopPodSandbox(id) {
      const check = clock.after(SLOW_STOP_MS, () => {
        try {
          kill(shimsFor(id).filter((pid) => hasLostTask(pid, id)));
        } catch {
          // The next attempt to stop checks again.
        }
      });
      try {
        await runtime.stopPodSandbox(id);
      } catch (error) {
        if (UNKNOWN_TASK.test((error as Error).message)) kill(shimsFor(id));
        throw error;
      } finally {
        check.cancel();
      }
    },
  };
}

/** The shim of crun and runc keeps its options in its working directory. Other shims, such as gVisor's, do not. */
function hasLostTask(shim: number, id: string): boolean {
  const options = `/proc/${shim}/cwd/options.json`;
  if (!existsSync(options)) return false;
  const { root } = JSON.parse(readFileSync(options, 'utf8')) as { root?: string };
  const tasks = `/proc/${shim}/root${root || DEFAULT_ROOT}/k8s.io`;
  return existsSync(tasks) && !existsSync(`${tasks}/${id}`);
}

/** Kills the shims and their descendants, which containerd can no longer stop. */
function kill(shims: readonly number[]): void {
  for (const pid of withDescendants(shims)) signalProcess(pid, 'SIGKILL');
}
