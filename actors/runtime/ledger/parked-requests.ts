// Holds the pipelined requests that have overtaken their predecessor (client/send-order.ts). They wait
// outside the mailbox, so that they block no other sender.
import type { Clock, Timer } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorMessage } from '../message.ts';
import { awaitsPredecessor, type Outcomes } from './outcomes.ts';

/** Long enough for the client to send a lost predecessor again, and shorter than one of its attempts. */
const PARK_MS = 4_000;
/** The time for a refusal to reach the client before it stops waiting. */
const REPLY_MS = 250;
const MAX_PARKED = 256;
const MAX_PARKED_BYTES = 16 * 1024 * 1024;

export class ParkedRequests {
  private readonly clock: Clock;
  private readonly parked = new Map<ActorMessage, Timer>();
  private bytes = 0;
  /** The sessions with which all parked messages were found to wait. */
  private checked: Outcomes['sessions'];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get size(): number {
    return this.parked.size;
  }

  /** Returns true if it has taken the message. One that waits too long is answered with 429, and its client retries. */
  park(message: ActorMessage, table: Outcomes | undefined): boolean {
    if (!awaitsPredecessor(table, message.origin.identity)) return false;
    if (table?.sessions !== this.checked) this.checked = undefined;
    const refuse = () => {
      this.remove(message);
      const text = 'an earlier event of this client has not arrived yet';
      message.answer({
        ok: false,
        error: new TroupeError('TOO_MANY_REQUESTS', text, { details: { parked: true } }),
      });
    };
    if (this.parked.size >= MAX_PARKED || this.bytes >= MAX_PARKED_BYTES) refuse();
    else {
      const leftMs = (message.untilMs ?? Infinity) - this.clock.monotonic();
      const parkMs = Math.min(PARK_MS, Math.max(0, leftMs - REPLY_MS, leftMs / 2));
      this.parked.set(message, this.clock.after(parkMs, refuse));
      this.bytes += message.sizeBytes ?? 0;
    }
    return true;
  }

  /** Removes and returns the messages that no longer have to wait. */
  takeReady(table: Outcomes | undefined): ActorMessage[] {
    if (!this.parked.size || table?.sessions === this.checked) return [];
    this.checked = table?.sessions;
    const ready = [...this.parked.keys()].filter(({ origin }) => !awaitsPredecessor(table, origin.identity));
    for (const message of ready) this.remove(message);
    return ready;
  }

  private remove(message: ActorMessage): void {
    this.parked.get(message)?.cancel();
    if (this.parked.delete(message)) this.bytes -= message.sizeBytes ?? 0;
  }
}
