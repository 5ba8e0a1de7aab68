// A fake clock for specs that advances only on request. Timers that are due at the same instant run in creation order,
// and pending promise callbacks run between two timers, so the order of events is deterministic.
import { Heap } from '../heap.ts';
import type { Clock, Timer } from '../ports.ts';
import { settled } from '../system/settled.ts';

interface PendingTimer {
  readonly at: number;
  readonly order: number;
  run: (() => void) | undefined;
}

/** 2026-01-01T00:00:00Z. */
const START_MS = 1_767_225_600_000;

export class ManualClock implements Clock {
  readonly #startMs: number;
  #elapsedMs = 0;
  #nextOrder = 0;
  #pendingTimers = 0;
  #activeRuns = 0;
  readonly #heap = new Heap<PendingTimer>(isDueBefore);

  constructor(startMs: number = START_MS) {
    this.#startMs = startMs;
  }

  now(): number {
    // Timers can fire at fractional milliseconds, but messages and records need integers.
    return Math.floor(this.#startMs + this.#elapsedMs);
  }

  monotonic(): number {
    return this.#elapsedMs;
  }

  after(ms: number, run: () => void): Timer {
    const timer: PendingTimer = { at: this.#elapsedMs + Math.max(0, ms), order: this.#nextOrder++, run };
    this.#heap.push(timer);
    this.#pendingTimers += 1;
    return {
      cancel: () => {
        if (timer.run) this.#pendingTimers -= 1;
        timer.run = undefined;
      },
    };
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const done = () => {
        timer.cancel();
        signal?.removeEventListener('abort', done);
        resolve();
      };
      const timer = this.after(ms, done);
      signal?.addEventListener('abort', done);
    });
  }

  /** The number of pending timers. */
  get armed(): number {
    return this.#pendingTimers;
  }

  /** Milliseconds until the next timer, or undefined if none is pending. */
  get untilNextMs(): number | undefined {
    const next = this.#peek();
    return next && next.at - this.#elapsedMs;
  }

  /** Advances time and runs every timer that becomes due, including timers created along the way. */
  async advance(ms: number): Promise<void> {
    this.#activeRuns += 1;
    try {
      const until = this.#elapsedMs + ms;
      await settled();
      for (let next = this.#peek(); next && next.at <= until; next = this.#peek()) {
        this.#runNext();
        await settled();
      }
      this.#elapsedMs = Math.max(this.#elapsedMs, until);
    } finally {
      this.#activeRuns -= 1;
    }
  }

  /** Runs timers until the promise settles. Fails if it has not settled after `withinMs` of this clock's time. */
  async until<T>(promise: Promise<T>, withinMs: number = 600_000): Promise<T> {
    let open = true;
    const close = () => {
      open = false;
    };
    promise.then(close, close);
    const limit = this.#elapsedMs + withinMs;
    this.#activeRuns += 1;
    try {
      await settled();
      while (open) {
        const next = this.#peek();
        if (!next || next.at > limit) throw new Error(this.#stuckMessage(next, withinMs));
        this.#runNext();
        await settled();
      }
    } finally {
      this.#activeRuns -= 1;
    }
    return promise;
  }

  /** Moves to the next timer and runs it, unless `advance` or `until` is already running timers. */
  step(): void {
    if (this.#activeRuns === 0 && this.#peek()) this.#runNext();
  }

  #stuckMessage(next: PendingTimer | undefined, withinMs: number): string {
    if (!next) return 'the promise is still pending and no timer is scheduled';
    return `the promise did not settle within ${withinMs} ms of the manual clock`;
  }

  #runNext(): void {
    const timer = this.#heap.pop()!;
    const run = timer.run!;
    timer.run = undefined;
    this.#pendingTimers -= 1;
    this.#elapsedMs = Math.max(this.#elapsedMs, timer.at);
    run();
  }

  #peek(): PendingTimer | undefined {
    while (this.#heap.first && !this.#heap.first.run) this.#heap.pop();
    return this.#heap.first;
  }
}

function isDueBefore(a: PendingTimer, b: PendingTimer): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}
