// The virtual clock of the test kit. It skips the heartbeats and sweeps between two timers, by stopping the background
// clock (decision 72). One replica in memory has no peer and no faults, so that work has nothing to detect.
import { skippableMs } from '../../messaging/background-clock.ts';
import { ManualClock, sleepOn, TIMERS } from '../../messaging/memory/index.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';

/** Background work still runs this long before each timer, so that sweeps and compaction keep up with the timers. */
const RESUME_MS = 250;

export class SkippingClock extends ManualClock {
  /** Off while a replica starts or stops, because it may wait for its own heartbeat. */
  isSkipping = false;
  readonly background: Clock = {
    now: () => this.now(),
    monotonic: () => Math.max(this.#firedAtMs, this.monotonic() - this[TIMERS].skippedMs),
    after: (ms, run) => this.#afterInBackground(ms, run),
    sleep: sleepOn((ms, run) => this.#afterInBackground(ms, run)),
  };
  /** The background clock shows at least the time of its last timer, so that rounding never leaves it short. */
  #firedAtMs = 0;
  /** A background timer runs before a normal one of the same instant. */
  #nextRank = Number.MIN_SAFE_INTEGER;

  override step(): void {
    const timers = this[TIMERS];
    const freeMs = (timers.nextAt('normal') ?? Number.POSITIVE_INFINITY) - timers.elapsedMs;
    const skipMs = this.isSkipping ? skippableMs(freeMs, { resumeMs: RESUME_MS }) : 0;
    if (skipMs > 0 && !timers.isDueBy(timers.elapsedMs, 'background')) timers.skip(skipMs);
    super.step();
  }

  #afterInBackground(ms: number, run: () => void): Timer {
    const atMs = this.background.monotonic() + ms;
    const fire = () => {
      this.#firedAtMs = Math.max(this.#firedAtMs, atMs);
      run();
    };
    return this[TIMERS].after(ms, fire, 'background', this.#nextRank++);
  }
}
