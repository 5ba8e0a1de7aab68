// Sandboxes that a containerd of ours can no longer stop. On a machine so loaded that a task takes longer to be deleted
// than containerd waits, the OCI runtime forgets the task while containerd goes on believing in it: from then on each
// attempt to stop the sandbox fails, for ever. With the end of the sandbox's shim containerd looks anew, and the
// next attempt succeeds. Only what is being stopped anyway is ended here, and only below our own containerd.
import type { Runtime } from '../../ports/runtime.ts';
import { shimsOf, shimTask, signalProcess, withDescendants } from './processes.ts';

/** As crun and runc say that they know no such task. */
const FORGOTTEN = /error opening file `[^`]*\/status`: No such file or directory|container does not exist/;

/** The same runtime, whose next attempt succeeds where the last one met a sandbox that was forgotten. */
export function endingLostSandboxes(runtime: Runtime, socket: string): Runtime {
  return {
    ...runtime,
    stopPodSandbox: (id) =>
      runtime.stopPodSandbox(id).catch((error: Error) => {
        if (FORGOTTEN.test(error.message)) endSandbox(socket, id);
        throw error;
      }),
  };
}

/** The shim with all that runs below it, which nobody else can end any more. */
function endSandbox(socket: string, id: string): void {
  const shims = shimsOf(socket).filter((pid) => shimTask(pid) === id);
  for (const pid of withDescendants(shims)) signalProcess(pid, 'SIGKILL');
}
