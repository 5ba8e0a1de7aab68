// The waits with which a host, its gateway and an agent shut down.
import type { Clock } from '../messaging/ports.ts';

export function untilAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
}

/** Resolves when `work` settles or after `ms`, whichever comes first. Leaves no timer running. */
export async function waitAtMost(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  const done = new AbortController();
  const settled = work.catch(() => {}).finally(() => done.abort());
  await Promise.race([settled, clock.sleep(ms, done.signal)]);
}
