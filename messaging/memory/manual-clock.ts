// A fake clock for specs that advances only on request. Timers that are due at the same instant run in creation order,
// and pending promise callbacks run between two timers, so the order of events is deterministic.
import type { Clock, Timer } from '../ports.ts';
import { settled } from '../system/settled.ts';
import { START_MS, sleepOn, TimerQueue } from './timer-queue.ts';

/** The key of a manual clock's queue, for Troupe's own subclasses. */
export const TIMERS: unique symbol = Symbol('timers');

export class ManualClock implements Clock {
  /** @internal */
  readonly [TIMERS] = new TimerQueue();
  readonly #startMs: number;
  readonly #sleep = sleepOn((ms, run) => this.after(ms, run));
  #activeRuns = 0;

  constructor(startMs: number = START_MS) {
    this.#startMs = startMs;
  }

  now(): number {
    // Timers can fire at fractional milliseconds, but messages and records need integers.
    return Math.floor(this.#startMs + this[TIMERS].elapsedMs);
  }

  monotonic(): number {
    return this[TIMERS].elapsedMs;
  }

  after(ms: number, run: () => void): Timer {
    const timer = this[TIMERS].after(ms, run);
    return { cancel: () => timer.cancel() };
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return this.#sleep(ms, signal);
  }

  /** The number of pending timers. */
  get armed(): number {
    return this[TIMERS].pending('normal').length + this[TIMERS].pending('background').length;
  }

  /** Milliseconds until the next timer, or undefined if none is pending. */
  get untilNextMs(): number | undefined {
    const atMs = this[TIMERS].nextAt();
    return atMs === undefined ? undefined : atMs - this[TIMERS].elapsedMs;
  }

  /** Advances time and runs every timer that becomes due, including timers created along the way. */
  async advance(ms: number): Promise<void> {
    const timers = this[TIMERS];
    this.#activeRuns += 1;
    try {
      const endMs = timers.elapsedMs + ms;
      await settled();
      while (timers.isDueBy(endMs)) {
        timers.runNext();
        await settled();
      }
      timers.elapsedMs = Math.max(timers.elapsedMs, endMs);
    } finally {
      this.#activeRuns -= 1;
    }
  }

  /** Runs timers until the promise settles. Fails if it has not settled after `withinMs` of this clock's time. */
  async until<T>(promise: Promise<T>, withinMs: number = 600_000): Promise<T> {
    const timers = this[TIMERS];
    let open = true;
    const close = () => {
      open = false;
    };
    promise.then(close, close);
    const limitMs = timers.elapsedMs + withinMs;
    this.#activeRuns += 1;
    try {
      await settled();
      while (open) {
        if (!timers.isDueBy(limitMs)) throw new Error(this.#stuckMessage(withinMs));
        timers.runNext();
        await settled();
      }
    } finally {
      this.#activeRuns -= 1;
    }
    return promise;
  }

  /** Moves to the next timer and runs it, unless `advance` or `until` is already running timers. */
  step(): void {
    if (this.#activeRuns === 0) this[TIMERS].runNext();
  }

  #stuckMessage(withinMs: number): string {
    if (this.untilNextMs === undefined) return 'the promise is still pending and no timer is scheduled';
    return `the promise did not settle within ${withinMs} ms of the manual clock`;
  }
}
