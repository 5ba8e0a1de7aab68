// The virtual clock of the test kit. It skips the heartbeats and sweeps between two timers, by stopping the background
// clock (decision 72). One replica in memory has no peer and no faults, so that work has nothing to detect.
import { skippableMs } from '../../messaging/background-clock.ts';
import { Heap } from '../../messaging/heap.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import type { Clock, Timer } from '../../messaging/ports.ts';
import { sleepOn } from '../scoped-clock.ts';
import type { TimeSource } from '../virtual-time.ts';

/** Background work still runs this long before each timer, so that sweeps and compaction keep up with the timers. */
const RESUME_MS = 250;

interface Pending {
  /** On the clock that the timer was set on. */
  readonly at: number;
  readonly order: number;
  run: (() => void) | undefined;
}

export class SkippingClock implements TimeSource {
  /** Off while a replica starts or stops, because it may wait for its own heartbeat. */
  isSkipping = false;
  readonly background: Clock;
  readonly sleep: Clock['sleep'];
  readonly #startMs = new ManualClock().now();
  readonly #timers = new Heap<Pending>(isDueBefore);
  readonly #backgroundTimers = new Heap<Pending>(isDueBefore);
  #elapsedMs = 0;
  #backgroundMs = 0;
  #nextOrder = 0;

  constructor() {
    this.sleep = sleepOn((ms, run) => this.after(ms, run));
    const after: Clock['after'] = (ms, run) => this.#add(this.#backgroundTimers, this.#backgroundMs, ms, run);
    const monotonic = () => this.#backgroundMs;
    this.background = { now: () => this.now(), monotonic, after, sleep: sleepOn(after) };
  }

  now(): number {
    return Math.floor(this.#startMs + this.#elapsedMs);
  }

  monotonic(): number {
    return this.#elapsedMs;
  }

  after(ms: number, run: () => void): Timer {
    return this.#add(this.#timers, this.#elapsedMs, ms, run);
  }

  get untilNextMs(): number | undefined {
    const ms = Math.min(...this.#delays());
    return Number.isFinite(ms) ? ms : undefined;
  }

  step(): void {
    let [normalMs, backgroundMs] = this.#delays();
    const skipMs = this.isSkipping && backgroundMs > 0 ? skippableMs(normalMs, { resumeMs: RESUME_MS }) : 0;
    if (skipMs > 0) {
      this.#elapsedMs += skipMs;
      normalMs = RESUME_MS;
    }
    const isBackground = backgroundMs <= normalMs;
    const timer = (isBackground ? this.#backgroundTimers : this.#timers).pop();
    if (!timer) return;
    // The timer's own clock is set to its time, so that rounding never leaves it short.
    this.#elapsedMs = isBackground ? this.#elapsedMs + backgroundMs : Math.max(this.#elapsedMs, timer.at);
    this.#backgroundMs = isBackground
      ? Math.max(this.#backgroundMs, timer.at)
      : this.#backgroundMs + normalMs;
    timer.run!();
  }

  #add(heap: Heap<Pending>, nowMs: number, ms: number, run: () => void): Timer {
    const timer: Pending = { at: nowMs + Math.max(0, ms), order: this.#nextOrder++, run };
    heap.push(timer);
    return {
      cancel: () => {
        timer.run = undefined;
      },
    };
  }

  #delays(): [normalMs: number, backgroundMs: number] {
    return [delayOf(this.#timers, this.#elapsedMs), delayOf(this.#backgroundTimers, this.#backgroundMs)];
  }
}

function delayOf(heap: Heap<Pending>, nowMs: number): number {
  while (heap.first && !heap.first.run) heap.pop();
  return heap.first ? Math.max(0, heap.first.at - nowMs) : Number.POSITIVE_INFINITY;
}

function isDueBefore(a: Pending, b: Pending): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}
