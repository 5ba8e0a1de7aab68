// Waits for a pod to accept the connections that were already routed to it. If its containers are short of CPU,
// connections stay in the accept queue or are retransmitted a second or more later, and stopping the containers would
// drop them.

import type { Clock } from '../../../../../messaging/ports.ts';
import type { Arrival, Arrivals } from '../../../ports/arrivals.ts';

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;

export interface TakenOptions {
  readonly clock: Clock;
  readonly mostMs: number;
  /** Aborts the wait. */
  readonly signal: AbortSignal;
}

/** Resolves when the pod has accepted all pending connections, or after `mostMs`. */
export async function untilTaken(
  arrivals: Arrivals,
  pod: Arrival,
  { clock, mostMs, signal }: TakenOptions,
): Promise<void> {
  const over = new AbortController();
  const end = () => over.abort();
  const look = async () => {
    for (let pauseMs = FIRST_PAUSE_MS; !over.signal.aborted; pauseMs *= 2) {
      if (!(await arrivals.areAwaited(pod))) return;
      await clock.sleep(Math.min(pauseMs, LONGEST_PAUSE_MS), over.signal);
    }
  };
  signal.addEventListener('abort', end);
  await Promise.race([look(), clock.sleep(mostMs, over.signal)]);
  signal.removeEventListener('abort', end);
  end();
}
