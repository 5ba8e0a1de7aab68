// The scheduler of a simulation. It owns the timers of all processes. Virtual time does not advance until no promise
// can continue, and then jumps to the next timer, so a seed always produces the same run. While the cluster is idle,
// it stops the background timers and jumps further.
import { Heap } from '../../messaging/heap.ts';
import type { Random, Timer } from '../../messaging/ports.ts';
import { settled } from '../../messaging/system/index.ts';
import { type BackgroundTimer, IdleDetector } from './idle.ts';

/** More timers than this at one instant indicate an infinite loop. */
const MAX_PER_INSTANT = 100_000;
/** The real event loop gets a turn after this many instants, for signals and the timeouts of test runners. */
const INSTANTS_PER_TURN = 4_096;
/** The background timers are searched for a reason not to skip at most this often. */
const SKIP_CHECK_MS = 1_000;
const RESOLVED = Promise.resolve();

/**
 * Idle time is skipped up to the next `normal` timer. `background` timers are postponed by that time. `observer` timers
 * run during it, so they must not change the cluster.
 */
export type TimerClass = 'normal' | 'background' | 'observer';

class PendingTimer implements Timer, BackgroundTimer {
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

export class Timeline {
  /** Virtual milliseconds since the start, with a fraction. */
  elapsedMs = 0;
  /** The number of timers that have run. */
  steps = 0;
  /** Enable it only if every change and fault is reported to `idle`. */
  skipsIdleTime = false;
  idle = new IdleDetector(() => this.elapsedMs);
  readonly #timers: Readonly<Record<TimerClass, Heap<PendingTimer>>> = {
    normal: new Heap(isBefore),
    background: new Heap(isBefore),
    observer: new Heap(isBefore),
  };
  /** The skip in progress. Background timers are postponed when it ends. */
  #skip: { readonly startMs: number; readonly lengthMs: number } | undefined;
  #nextSkipCheckMs = 0;
  #skippedMs = 0;
  readonly #tieBreaker: Random | undefined;
  #createdTimers = 0;
  #instants = 0;
  #stepsBeforeInstant = 0;
  #failure: Error | undefined;

  /** Timers that are due at the same instant run in an order drawn from `ties`, or else in order of creation. */
  constructor(ties?: Random) {
    this.#tieBreaker = ties;
  }

  /** The part of `elapsedMs` that was skipped. */
  get skippedMs(): number {
    return this.#skippedMs + (this.#skip ? this.elapsedMs - this.#skip.startMs : 0);
  }

  after(ms: number, run: () => void, timerClass: TimerClass = 'normal'): Timer {
    if (this.#skip && timerClass !== 'observer') this.#endSkip();
    const rank = this.#tieBreaker?.next() ?? this.#createdTimers++;
    const timer = new PendingTimer(this.elapsedMs, Math.max(0, ms), rank, run);
    this.#timers[timerClass].push(timer);
    return timer;
  }

  /** Makes `advance` and `until` reject at the next instant. The first error wins. */
  fail(error: Error): void {
    this.#failure ??= error;
  }

  /** If `continues` returns false, the remaining timers do not run, and the timeline must not be used again. */
  async advance(ms: number, continues = (): boolean => true): Promise<void> {
    const endMs = this.elapsedMs + ms;
    await this.#run(endMs, continues);
    this.elapsedMs = endMs;
  }

  /** Advances until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isPending = true;
    const done = (): void => {
      isPending = false;
    };
    promise.then(done, done);
    await this.#run(Number.POSITIVE_INFINITY, () => isPending);
    if (isPending) throw new Error('the simulation is waiting, but no timer is left');
    return promise;
  }

  #run(endMs: number, continues: () => boolean): Promise<void> {
    // The caller may have changed anything.
    this.idle.noteChange();
    return new Promise((resolve, reject) => {
      // A tick that a microtask requests runs when no microtask is left, and is much cheaper than setImmediate.
      // Jest's fake timers hold ticks back, and mark the function with their clock.
      const afterMicrotasks = (): void =>
        'clock' in process.nextTick ? void settled().then(turn) : process.nextTick(turn);
      const turn = (): void => {
        try {
          if (this.#failure) throw this.#failure;
          if (this.skipsIdleTime && continues()) this.#skipIdleTime(endMs);
          const next = this.#nextHeap()?.first;
          if (next && next.at <= endMs && continues()) {
            this.#runInstant(next.at);
            this.#instants += 1;
            void (this.#instants % INSTANTS_PER_TURN === 1 ? settled() : RESOLVED).then(afterMicrotasks);
          } else resolve();
        } catch (error) {
          reject(error);
        }
      };
      void RESOLVED.then(afterMicrotasks);
    });
  }

  #runInstant(atMs: number): void {
    if (atMs > this.elapsedMs) this.#stepsBeforeInstant = this.steps;
    this.elapsedMs = atMs;
    for (let heap = this.#nextHeap(); heap && heap.first!.at <= atMs; heap = this.#nextHeap()) {
      const timer = heap.pop()!;
      this.steps += 1;
      if (this.steps - this.#stepsBeforeInstant > MAX_PER_INSTANT)
        throw new Error(`${MAX_PER_INSTANT} timers ran without time advancing`);
      timer.run!();
    }
  }

  /** The heap whose first timer runs next. */
  #nextHeap(): Heap<PendingTimer> | undefined {
    const { normal, background, observer } = this.#timers;
    const earlier = this.#skip ? normal : earlierOf(normal, background);
    const heap = earlierOf(earlier, observer);
    return heap.first && heap;
  }

  /** Starts a skip if possible, and completes it unless an observer has to run first. */
  #skipIdleTime(endMs: number): void {
    if (this.#skip && !this.idle.isIdle) this.#endSkip();
    if (!this.#skip) this.#startSkip(endMs);
    if (!this.#skip) return;
    const { startMs, lengthMs } = this.#skip;
    if ((firstOf(this.#timers.observer)?.at ?? Number.POSITIVE_INFINITY) < startMs + lengthMs) return;
    this.elapsedMs = startMs + lengthMs;
    this.#endSkip();
  }

  #startSkip(endMs: number): void {
    if (!this.idle.isIdle || this.elapsedMs < this.#nextSkipCheckMs) return;
    const { normal, background } = this.#timers;
    const freeMs = Math.min(endMs, firstOf(normal)?.at ?? endMs) - this.elapsedMs;
    const lengthMs = this.idle.skippableMs(freeMs, () => {
      this.#nextSkipCheckMs = this.elapsedMs + SKIP_CHECK_MS;
      return background.items.filter(({ run }) => run);
    });
    if (lengthMs > 0) this.#skip = { startMs: this.elapsedMs, lengthMs };
  }

  #endSkip(): void {
    const skippedMs = this.elapsedMs - this.#skip!.startMs;
    this.#skip = undefined;
    this.#skippedMs += skippedMs;
    for (const timer of this.#timers.background.items)
      timer.at = Math.max(this.elapsedMs, timer.at + skippedMs);
  }
}
