// The manual clock of the fixtures. A long `advance` skips idle time by stopping the background clock (decision 72).
// Until it skips, all timers run in the same order as on a plain ManualClock.
import { BACKGROUND_RESUME_MS, BACKGROUND_SETTLE_MS, skippableMs } from '../../messaging/background-clock.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';

/** Background work can have stages, such as removing a value and later its tombstone, so it runs between skips. */
const SKIPS = { cycleMs: 60_000, maxMs: 5 * 60_000 };

interface PendingTimer {
  readonly delayMs: number;
  readonly run: () => void;
  atMs: number;
  timer: Timer;
}

export interface Activity {
  /** Changes whenever background work may have something new to react to. */
  version(): number;
  hasFaults(): boolean;
}

export class IdleSkippingClock extends ManualClock {
  skippedMs = 0;
  readonly background: Clock = {
    now: () => this.now(),
    monotonic: () => this.monotonic() - this.skippedMs,
    after: (ms, run) => this.#add(this.#backgroundTimers, ms, run),
    sleep: (ms, signal) => this.sleep.call(this.background, ms, signal),
  };
  readonly #activity: Activity;
  readonly #timers = new Set<PendingTimer>();
  readonly #backgroundTimers = new Set<PendingTimer>();

  constructor(activity: Activity) {
    super();
    this.#activity = activity;
  }

  override after(ms: number, run: () => void): Timer {
    return this.#add(this.#timers, ms, run);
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
      await this.#skip(skipMs);
      busyUntilMs = this.monotonic() + BACKGROUND_RESUME_MS;
    }
  }

  #skippableMs(endMs: number): number {
    // Work with a longer period, such as an agent's resync, may not have seen the last change yet.
    for (const { delayMs } of this.#backgroundTimers) if (delayMs > BACKGROUND_SETTLE_MS) return 0;
    let nextMs = endMs;
    for (const { atMs } of this.#timers) nextMs = Math.min(nextMs, atMs);
    return skippableMs(nextMs - this.monotonic(), SKIPS);
  }

  /** Both clocks change in one timer, so that no other code sees only one of them changed. */
  #skip(ms: number): Promise<void> {
    for (const pending of this.#backgroundTimers) {
      pending.timer.cancel();
      pending.atMs += ms;
      pending.timer = super.after(pending.atMs - this.monotonic(), pending.run);
    }
    super.after(ms, () => {
      this.skippedMs += ms;
    });
    return super.advance(ms);
  }

  #add(timers: Set<PendingTimer>, delayMs: number, callback: () => void): Timer {
    const run = (): void => {
      timers.delete(pending);
      callback();
    };
    const pending = { delayMs, run, atMs: this.monotonic() + delayMs, timer: super.after(delayMs, run) };
    timers.add(pending);
    return {
      cancel: () => {
        timers.delete(pending);
        pending.timer.cancel();
      },
    };
  }
}
