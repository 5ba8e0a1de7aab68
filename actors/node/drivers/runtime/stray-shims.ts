// Shims that serve nobody. A containerd that could not wait for a task to be deleted forgets its shim, too, which then
// lives on for ever. A shim of our own containerd is ended when no sandbox bears its name at two looks that
// lie apart: while a sandbox is being made its shim is there before it is listed.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Runtime } from '../../ports/runtime.ts';
import { shimsOf, shimTask, signalProcess, withDescendants } from './processes.ts';

export const STRAY_LOOK_MS = 300_000;

export interface StrayShimsOptions {
  readonly runtime: Pick<Runtime, 'listPodSandbox'>;
  readonly socket: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly log: (line: string) => void;
  readonly lookMs?: number;
}

/** Looks until `signal` is aborted. */
export async function endStrayShims(options: StrayShimsOptions): Promise<void> {
  const { runtime, socket, clock, signal, log, lookMs = STRAY_LOOK_MS } = options;
  let suspected: ReadonlySet<number> = new Set();
  while (!signal.aborted) {
    await clock.sleep(lookMs, signal);
    if (signal.aborted) return;
    const before = shimsOf(socket);
    const sandboxes = await runtime.listPodSandbox().catch(() => undefined);
    // Nothing is known while the runtime does not answer.
    if (!sandboxes) continue;
    const names = new Set(sandboxes.map(({ id }) => id));
    const strays = before.filter((pid) => !names.has(shimTask(pid) ?? ''));
    for (const pid of strays.filter((one) => suspected.has(one))) {
      log(`terminating shim ${pid}, which no longer has a sandbox`);
      for (const each of withDescendants([pid])) signalProcess(each, 'SIGKILL');
    }
    suspected = new Set(strays);
  }
}
