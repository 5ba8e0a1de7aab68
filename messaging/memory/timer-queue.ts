// Virtual time and its timers, for every simulated clock. The queue decides which timer is next, and skips idle time by
// postponing the background timers (decision 72). Its owner decides when timers run and when time may be skipped.
import { Heap } from '../heap.ts';
import type { Clock, Timer } from '../ports.ts';

/** 2026-01-01T00:00:00Z. */
export const START_MS = 1_767_225_600_000;

/**
 * Idle time is skipped up to the next `normal` timer. `background` timers are postponed by that time. `observer` timers
 * run during it, so they must not change the cluster.
 */
export type TimerClass = 'normal' | 'background' | 'observer';

class PendingTimer implements Timer {
  at: number;
  readonly armedAtMs: number;
  readonly delayMs: number;
  readonly rank: number;
  run: (() => void) | undefined;

  constructor(armedAtMs: number, delayMs: number, rank: number, run: () => void) {
    this.at = armedAtMs + delayMs;
    this.armedAtMs = armedAtMs;
    this.delayMs = delayMs;
    this.rank = rank;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

function isBefore(left: PendingTimer, right: PendingTimer): boolean {
  return left.at < right.at || (left.at === right.at && left.rank < right.rank);
}

function firstOf(heap: Heap<PendingTimer>): PendingTimer | undefined {
  while (heap.first && !heap.first.run) heap.pop();
  return heap.first;
}

function earlierOf(left: Heap<PendingTimer>, right: Heap<PendingTimer>): Heap<PendingTimer> {
  const first = firstOf(left);
  const second = firstOf(right);
  return second && (!first || isBefore(second, first)) ? right : left;
}

export class TimerQueue {
  /** Virtual milliseconds since the start, with a fraction. */
  elapsedMs = 0;
  readonly #timers: Readonly<Record<TimerClass, Heap<PendingTimer>>> = {
    normal: new Heap(isBefore),
    background: new Heap(isBefore),
    observer: new Heap(isBefore),
  };
  #createdTimers = 0;
  #skippedMs = 0;
  #skipStartMs: number | undefined;

  /** The part of `elapsedMs` that was skipped. */
  get skippedMs(): number {
    return this.#skippedMs + (this.#skipStartMs === undefined ? 0 : this.elapsedMs - this.#skipStartMs);
  }

  /** When the next timer is due, or the next one of a class. */
  nextAt(timerClass?: TimerClass): number | undefined {
    return (timerClass ? firstOf(this.#timers[timerClass]) : this.#nextHeap().first)?.at;
  }

  isDueBy(atMs: number, timerClass?: TimerClass): boolean {
    const nextMs = this.nextAt(timerClass);
    return nextMs !== undefined && nextMs <= atMs;
  }

  pending(timerClass: TimerClass): Pick<PendingTimer, 'armedAtMs' | 'delayMs'>[] {
    return this.#timers[timerClass].items.filter(({ run }) => run);
  }

  /** Timers that are due at the same instant run in the order of their ranks, by default that of their creation. */
  after(ms: number, run: () => void, timerClass: TimerClass = 'normal', rank = this.#createdTimers++): Timer {
    const timer = new PendingTimer(this.elapsedMs, Math.max(0, ms), rank, run);
    this.#timers[timerClass].push(timer);
    return timer;
  }

  /** Moves to the next timer, if there is one, and runs it. */
  runNext(): void {
    const timer = this.#nextHeap().pop();
    if (!timer) return;
    this.elapsedMs = Math.max(this.elapsedMs, timer.at);
    timer.run!();
  }

  /** Stops the background timers, until `endSkip`. Only observers may be set meanwhile. */
  startSkip(): void {
    this.#skipStartMs = this.elapsedMs;
  }

  endSkip(): void {
    const skippedMs = this.elapsedMs - this.#skipStartMs!;
    this.#skipStartMs = undefined;
    this.#skippedMs += skippedMs;
    for (const timer of this.#timers.background.items)
      timer.at = Math.max(this.elapsedMs, timer.at + skippedMs);
  }

  /** Only background timers may be due within `ms`. */
  skip(ms: number): void {
    this.startSkip();
    this.elapsedMs += ms;
    this.endSkip();
  }

  #nextHeap(): Heap<PendingTimer> {
    const { normal, background, observer } = this.#timers;
    return earlierOf(this.#skipStartMs === undefined ? earlierOf(normal, background) : normal, observer);
  }
}

/** The `sleep` of a clock with these timers. */
export function sleepOn(after: Clock['after']): Clock['sleep'] {
  return (ms, signal) => {
    if (signal?.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        signal?.removeEventListener('abort', done);
        resolve();
      };
      const timer = after(ms, done);
      signal?.addEventListener('abort', done);
    });
  };
}
