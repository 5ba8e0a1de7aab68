// Kills orphaned shims. When deleting a task times out, containerd also loses track of its shim, which then runs
// forever. A shim of the private containerd is killed if it has no sandbox in two consecutive checks. One check is not
// enough, because a shim starts before its sandbox is listed.

import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { signalProcess, withDescendants } from '../../../messaging/system/processes.ts';
import { shimsOf, shimTask } from './containerd-processes.ts';

export const STRAY_SHIM_CHECK_MS = 300_000;

export interface StrayShimsOptions {
  readonly runtime: Pick<Runtime, 'listPodSandbox'>;
  readonly socket: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
  readonly checkIntervalMs?: number;
}

/** Checks every `checkIntervalMs` until `signal` is aborted. */
export async function reapStrayShims(options: StrayShimsOptions): Promise<void> {
  const { runtime, socket, clock, signal, log, checkIntervalMs: intervalMs = STRAY_SHIM_CHECK_MS } = options;
  let suspected: ReadonlySet<number> = new Set();
  const check = async () => {
    const shims = shimsOf(socket);
    const sandboxes = await runtime.listPodSandbox().catch(() => undefined);
    // Skip this check if the runtime does not respond.
    if (!sandboxes) return;
    const names = new Set(sandboxes.map(({ id }) => id));
    const strays = shims.filter((pid) => !names.has(shimTask(pid) ?? ''));
    for (const pid of strays.filter((one) => suspected.has(one))) {
      log(`terminating shim ${pid}, which no longer has a sandbox`);
      for (const each of withDescendants([pid])) signalProcess(each, 'SIGKILL');
    }
    suspected = new Set(strays);
  };
  while (!signal.aborted) {
    await clock.sleep(intervalMs, signal);
    if (!signal.aborted)
      await check().catch((error: Error) => log(`cannot check the shims: ${error.message}`));
  }
}
