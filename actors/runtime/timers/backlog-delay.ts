// How long deadlines wait while a host is overloaded. Most deadlines are retries. If they fired while their replies
// were still queued, each would add a write and a request to the backlog, and the host might never catch up.

import type { Clock } from '../../../messaging/ports.ts';

/** With fewer commits in flight, a slow commit indicates a slow store, not a backlog. */
const MIN_IN_FLIGHT = 32;
/** A request and its result pass through the host's queue about this many times. */
const ROUND_TRIPS = 4;
const MAX_DELAY_MS = 10_000;

export class BacklogDelay {
  private readonly clock: Clock;
  private inFlight = 0;
  private delayMs = 0;
  private untilMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** The current delay: 0 unless a recent commit was queued behind many others. */
  get ms(): number {
    return this.delayMs > 0 && this.clock.monotonic() < this.untilMs ? this.delayMs : 0;
  }

  /** Measures a commit that has just been sent. */
  track(commit: Promise<unknown>): void {
    const since = this.inFlight >= MIN_IN_FLIGHT ? this.clock.monotonic() : undefined;
    this.inFlight += 1;
    const finished = () => {
      this.inFlight -= 1;
      if (since === undefined) return;
      const now = this.clock.monotonic();
      const delayMs = Math.min(ROUND_TRIPS * (now - since), MAX_DELAY_MS);
      if (delayMs < this.delayMs && now < this.untilMs) return;
      this.delayMs = delayMs;
      this.untilMs = now + delayMs;
    };
    commit.then(finished, finished);
  }
}
