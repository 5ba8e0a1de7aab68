// Asking again where a cluster of servers is between two leaders: nothing was done, or nothing can be done twice, and
// soon somebody answers. A server that is alone has no leader to wait for, and its answer stands.
import { hasCode } from '../../schemas/errors.ts';
import type { Link } from './link.ts';
import { isUnled } from './refusals.ts';

/** The longest that NATS takes to choose a leader is 9 s, compiled into the server. */
export const ELECTION_MS = 12_000;
/** Servers that have just started, or were away, are known to be there within so long: each says so every 10 s. */
export const GATHERING_MS = 12_000;
/** Who waits for an answer is told sooner; it asks again. */
export const READ_MS = 4_000;
const FIRST_PAUSE_MS = 25;
const LONGEST_PAUSE_MS = 250;

/** Repeats while `isPassing` holds for its error and `withinMs` is not over; then throws the last error. */
export async function patiently<T>(
  link: Link,
  withinMs: number,
  isPassing: (error: unknown) => boolean,
  attempt: () => Promise<T>,
): Promise<T> {
  const { clock } = link;
  const until = clock.monotonic() + withinMs;
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (!link.mayBeReplicated || link.status === 'closed' || !isPassing(error)) throw error;
      if (clock.monotonic() + pauseMs >= until) throw error;
    }
    await clock.sleep(pauseMs);
  }
}

/** No leader, no answer, no connection for the moment. */
export function isLeaderless(error: unknown): boolean {
  return hasCode(error, 'TIMEOUT') || isUnled(error);
}
