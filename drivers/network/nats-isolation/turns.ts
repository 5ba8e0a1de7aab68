// Shares the proxy's time between pods. In each round of the event loop, all of a pod's connections share one turn.
import type { Clock } from '../../../messaging/ports.ts';

/** A few milliseconds of the smallest messages. The chunk that exceeds it is still read whole. */
const TURN_BYTES = 128 * 1_024;
/** A smaller chunk never waits, so that a pod's requests do not queue behind its own bulk traffic. */
const SMALL_BYTES = 512;

export class Turns {
  private readonly clock: Clock;
  private spentBytes = 0;
  private isNextDue = false;
  /** The sockets that have a chunk for a later turn, in order. */
  private readonly waiting: { readonly bytes: number; readonly resume: () => void }[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Whether a chunk may be read now. If so, it counts for this turn. */
  take(bytes: number): boolean {
    if (this.spentBytes >= TURN_BYTES && bytes > SMALL_BYTES) return false;
    this.spentBytes += bytes;
    if (this.spentBytes >= TURN_BYTES) this.scheduleNext();
    return true;
  }

  /** Calls `resume` when a turn has room for the chunk that `take` has refused. */
  wait(bytes: number, resume: () => void): void {
    this.waiting.push({ bytes, resume });
  }

  private scheduleNext(): void {
    if (this.isNextDue) return;
    this.isNextDue = true;
    this.clock.after(0, () => this.next());
  }

  private next(): void {
    this.isNextDue = false;
    this.spentBytes = 0;
    for (let room = TURN_BYTES; room > 0 && this.waiting.length > 0; ) {
      const { bytes, resume } = this.waiting.shift()!;
      room -= bytes;
      resume();
    }
    if (this.waiting.length > 0) this.scheduleNext();
  }
}
