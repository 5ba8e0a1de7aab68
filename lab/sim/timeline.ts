// The scheduler of a simulation. It owns the timers of all processes. Virtual time does not advance until no promise
// can continue, and then jumps to the next timer, so a seed always produces the same run.
import { Heap } from '../../messaging/heap.ts';
import type { Random, Timer } from '../../messaging/ports.ts';
import { settled } from '../../messaging/system/index.ts';

/** More timers than this at one instant indicate an infinite loop. */
const MAX_PER_INSTANT = 100_000;
/** The real event loop gets a turn after this many instants, for signals and the timeouts of test runners. */
const INSTANTS_PER_TURN = 4_096;
const RESOLVED = Promise.resolve();

class PendingTimer implements Timer {
  readonly at: number;
  readonly rank: number;
  run: (() => void) | undefined;

  constructor(at: number, rank: number, run: () => void) {
    this.at = at;
    this.rank = rank;
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

export class Timeline {
  /** Virtual milliseconds since the start, with a fraction. */
  elapsedMs = 0;
  /** The number of timers that have run. */
  steps = 0;
  readonly #heap = new Heap<PendingTimer>((a, b) => a.at < b.at || (a.at === b.at && a.rank < b.rank));
  readonly #tieBreaker: Random | undefined;
  #createdTimers = 0;
  #instants = 0;
  #stepsBeforeInstant = 0;
  #failure: Error | undefined;

  /** Timers that are due at the same instant run in an order drawn from `ties`, or else in order of creation. */
  constructor(ties?: Random) {
    this.#tieBreaker = ties;
  }

  after(ms: number, run: () => void): Timer {
    const timer = new PendingTimer(
      this.elapsedMs + Math.max(0, ms),
      this.#tieBreaker?.next() ?? this.#createdTimers++,
      run,
    );
    this.#heap.push(timer);
    return timer;
  }

  /** Makes `advance` and `until` reject at the next instant. The first error wins. */
  fail(error: Error): void {
    this.#failure ??= error;
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.elapsedMs + ms;
    await this.#runWhile((nextMs) => nextMs <= endMs);
    this.elapsedMs = endMs;
  }

  /** Advances until the promise has settled. */
  async until<T>(promise: Promise<T>): Promise<T> {
    let isPending = true;
    const done = (): void => {
      isPending = false;
    };
    promise.then(done, done);
    await this.#runWhile(() => isPending);
    if (isPending) throw new Error('the simulation is waiting, but no timer is left');
    return promise;
  }

  #runWhile(continues: (nextMs: number) => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      // A tick that a microtask requests runs when no microtask is left, and is much cheaper than setImmediate.
      const afterMicrotasks = (): void => process.nextTick(turn);
      const turn = (): void => {
        try {
          if (this.#failure) throw this.#failure;
          const next = this.#peek();
          if (next && continues(next.at)) {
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
    for (let timer = this.#peek(); timer && timer.at <= atMs; timer = this.#peek()) {
      this.#heap.pop();
      this.steps += 1;
      if (this.steps - this.#stepsBeforeInstant > MAX_PER_INSTANT)
        throw new Error(`${MAX_PER_INSTANT} timers ran without time advancing`);
      timer.run!();
    }
  }

  #peek(): PendingTimer | undefined {
    const heap = this.#heap;
    while (heap.first && !heap.first.run) heap.pop();
    return heap.first;
  }
}
