// The manual clock of the fixtures. A long `advance` skips idle time by stopping the background clock (decision 72).
// Until it skips, all timers run in the same order as on a plain ManualClock.
import { BACKGROUND_RESUME_MS, BACKGROUND_SETTLE_MS, skippableMs } from '../../messaging/background-clock.ts';
import { ManualClock, sleepOn, TIMERS } from '../../messaging/memory/index.ts';
import type { Clock } from '../../messaging/ports.ts';

/** Background work can have stages, such as removing a value and later its tombstone, so it runs between skips. */
const SKIPS = { cycleMs: 60_000, maxMs: 5 * 60_000 };

export interface Activity {
  /** Changes whenever background work may have something new to react to. */
  version(): number;
  hasFaults(): boolean;
}

export class IdleSkippingClock extends ManualClock {
  readonly background: Clock = {
    now: () => this.now(),
    monotonic: () => this.monotonic() - this.skippedMs,
    after: (ms, run) => this[TIMERS].after(ms, run, 'background'),
    sleep: sleepOn((ms, run) => this.background.after(ms, run)),
  };
  readonly #activity: Activity;

  constructor(activity: Activity) {
    super();
    this.#activity = activity;
  }

  get skippedMs(): number {
    return this[TIMERS].skippedMs;
  }

  override advance(ms: number): Promise<void> {
    return ms <= BACKGROUND_SETTLE_MS ? super.advance(ms) : this.advanceInSteps(ms, BACKGROUND_RESUME_MS);
  }

  /** `beforeStep` is the fixture's own background work, so it is not called for skipped time. */
  async advanceInSteps(ms: number, stepMs: number, beforeStep?: () => void): Promise<void> {
    const endMs = this.monotonic() + ms;
    // The spec may have changed anything before this call.
    let busyUntilMs = this.monotonic() + BACKGROUND_SETTLE_MS;
    while (this.monotonic() < endMs) {
      const version = this.#activity.version();
      beforeStep?.();
      await super.advance(Math.min(stepMs, endMs - this.monotonic()));
      if (this.#activity.hasFaults() || this.#activity.version() !== version)
        busyUntilMs = this.monotonic() + BACKGROUND_SETTLE_MS;
      const skipMs = this.monotonic() < busyUntilMs ? 0 : this.#skippableMs(endMs);
      if (skipMs === 0) continue;
      this[TIMERS].skip(skipMs);
      busyUntilMs = this.monotonic() + BACKGROUND_RESUME_MS;
    }
  }

  #skippableMs(endMs: number): number {
    // Work with a longer period, such as an agent's resync, may not have seen the last change yet.
    const timers = this[TIMERS];
    if (timers.pending('background').some(({ delayMs }) => delayMs > BACKGROUND_SETTLE_MS)) return 0;
    return skippableMs(Math.min(endMs, timers.nextAt('normal') ?? endMs) - this.monotonic(), SKIPS);
  }
}
