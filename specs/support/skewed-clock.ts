// A clock whose wall time can be shifted without affecting its monotonic time or timers.
import type { Clock } from '../../messaging/ports.ts';

export class SkewedClock implements Clock {
  /** How far the wall time is ahead. */
  offsetMs: number;
  readonly #clock: Clock;

  constructor(clock: Clock, offsetMs = 0) {
    this.#clock = clock;
    this.offsetMs = offsetMs;
  }

  now = () => this.#clock.now() + this.offsetMs;
  monotonic = () => this.#clock.monotonic();
  after: Clock['after'] = (ms, run) => this.#clock.after(ms, run);
  sleep: Clock['sleep'] = (ms, signal) => this.#clock.sleep(ms, signal);
}
