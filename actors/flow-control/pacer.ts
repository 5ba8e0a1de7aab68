// Runs synchronous work in slices, and returns to the event loop between them. Flows take turns. Virtual time does not
// pass during work, so in a simulation everything runs at once.
import type { Clock } from '../../messaging/ports.ts';

/** The longest pause, and the longest slice on a busy event loop. */
const MAX_PAUSE_MS = 1_000;
const MAX_SLICE_MS = 50;
/** A slice that starts late may last for this share of the delay. */
const LATENESS_SHARE = 1 / 3;

/** Runs `work` now, or returns a promise if it has to wait. */
export type Pace = <T>(work: () => T) => T | Promise<T>;

export interface PacerOptions {
  readonly clock: Clock;
  /** A slice ends with the first piece of work that reaches this duration. */
  readonly sliceMs: number;
  /** The pause after a slice of this flow, relative to the slice. With 0 it is one turn of the event loop. */
  readonly pauseFactor: (flow: string) => number;
}

/** The queues are not limited here: each caller is an admitted request, and waits for one piece at a time. */
export class Pacer {
  private readonly options: PacerOptions;
  /** The flow that was served last is at the end. */
  private readonly queues = new Map<string, Set<() => void>>();
  private isPaused = false;
  private busyMs = 0;
  private idleSince = 0;
  private extendedUntil = 0;

  constructor(options: PacerOptions) {
    this.options = options;
  }

  run<T>(flow: string, work: () => T): T | Promise<T> {
    if (!this.isPaused) return this.measure(flow, work);
    return new Promise<T>((resolve, reject) => {
      const start = () => {
        try {
          resolve(this.measure(flow, work));
        } catch (error) {
          reject(error);
        }
      };
      this.queues.set(flow, (this.queues.get(flow) ?? new Set()).add(start));
    });
  }

  private measure<T>(flow: string, work: () => T): T {
    const { clock, sliceMs } = this.options;
    const startedAt = clock.monotonic();
    if (startedAt - this.idleSince > sliceMs) this.busyMs = 0;
    try {
      return work();
    } finally {
      this.idleSince = clock.monotonic();
      this.busyMs += this.idleSince - startedAt;
      if (this.busyMs >= sliceMs && this.idleSince >= this.extendedUntil) this.pause(flow);
    }
  }

  private pause(flow: string): void {
    const { clock, pauseFactor } = this.options;
    const pauseMs = Math.min(pauseFactor(flow) * this.busyMs, MAX_PAUSE_MS);
    const dueAt = this.idleSince + pauseMs;
    this.isPaused = true;
    this.busyMs = 0;
    clock.after(pauseMs, () => {
      // Other work made this timer late. With a fixed slice in each turn, a busy event loop would starve the flows.
      const now = clock.monotonic();
      this.extendedUntil = now + Math.min((now - dueAt) * LATENESS_SHARE, MAX_SLICE_MS);
      this.resume();
    });
  }

  private resume(): void {
    this.isPaused = false;
    for (const [flow, queue] of this.queues) {
      if (this.isPaused) return;
      const start = queue.values().next().value!;
      queue.delete(start);
      this.queues.delete(flow);
      if (queue.size > 0) this.queues.set(flow, queue);
      start();
    }
  }
}
