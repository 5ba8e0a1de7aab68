// Recovers sandboxes that the private containerd can no longer stop. On an overloaded computer, deleting a task can
// outlast containerd's timeout. The OCI runtime then has no such task while containerd still tracks it, and every later
// stop fails. Killing the sandbox's shim makes containerd refresh its state, so the next attempt succeeds. This applies
// only to sandboxes that are being stopped, and only to the private containerd.
import type { Runtime } from '../../../ports/runtime.ts';
import { shimsOf, shimTask, signalProcess, withDescendants } from '../processes.ts';

/** The errors of crun and runc for an unknown task. */
const UNKNOWN_TASK = /error opening file `[^`]*\/status`: No such file or directory|container does not exist/;

/** Wraps a runtime so that a stop that fails with an unknown task kills the shim, and the retry succeeds. */
export function withLostSandboxRecovery(runtime: Runtime, socket: string): Runtime {
  return {
    ...runtime,
    stopPodSandbox: (id) =>
      runtime.stopPodSandbox(id).catch((error: Error) => {
        if (UNKNOWN_TASK.test(error.message)) killSandbox(socket, id);
        throw error;
      }),
  };
}

/** Kills the shim and its descendants, which containerd can no longer stop. */
function killSandbox(socket: string, id: string): void {
  const shims = shimsOf(socket).filter((pid) => shimTask(pid) === id);
  for (const pid of withDescendants(shims)) signalProcess(pid, 'SIGKILL');
}
