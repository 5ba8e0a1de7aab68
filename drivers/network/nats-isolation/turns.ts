// Shares the proxy's time between pods. In each round of the event loop, all of a pod's connections share one turn.
import type { Clock } from '../../../messaging/ports.ts';

/** About a millisecond of work. The chunk that exceeds it is still read whole. */
const TURN_BYTES = 2 ** 20;
/** Checking an operation takes as long as passing this much of a payload on. */
const OPERATION_BYTES = 640;
/** A smaller chunk never waits, so that a pod's requests do not queue behind its own bulk traffic. */
const SMALL_BYTES = 512;

export class Turns {
  private readonly clock: Clock;
  private spentBytes = 0;
  private isNextDue = false;
  /** The sockets that have a chunk for a later turn, in order. */
  private readonly waiting: (() => void)[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Whether a chunk may be read in this turn. */
  allows(bytes: number): boolean {
    return this.spentBytes < TURN_BYTES || bytes <= SMALL_BYTES;
  }

  /** Counts a chunk that has been read. */
  spend(bytes: number, operations: number): void {
    this.spentBytes += bytes + operations * OPERATION_BYTES;
    if (this.spentBytes >= TURN_BYTES) this.scheduleNext();
  }

  /** For a chunk that this turn does not allow. Each later turn starts with one `resume`. */
  wait(resume: () => void): void {
    this.waiting.push(resume);
  }

  private scheduleNext(): void {
    if (this.isNextDue) return;
    this.isNextDue = true;
    this.clock.after(0, () => this.next());
  }

  private next(): void {
    this.isNextDue = false;
    this.spentBytes = 0;
    this.waiting.shift()?.();
    if (this.waiting.length > 0) this.scheduleNext();
  }
}
