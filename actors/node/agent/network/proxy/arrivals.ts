// Connections that were led to a pod and that its containers have not taken yet. Where they have too little processor
// time these wait, or are asked for again after a second or more; they would be lost if the containers ended now.

import type { Clock } from '../../../../../messaging/ports.ts';
import type { Arrival, Arrivals } from '../../../ports/arrivals.ts';

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;

export interface TakenOptions {
  readonly clock: Clock;
  readonly mostMs: number;
  /** Ends the wait. */
  readonly signal: AbortSignal;
}

/** Resolves when the pod has taken all that was led to it, at the latest after `mostMs`. */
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
