// Holds the pipelined requests that have overtaken their predecessor (client/send-order.ts).
import type { Clock } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { HeldMessages, REPLY_MS } from '../held-messages.ts';
import type { ActorMessage } from '../message.ts';
import { awaitsPredecessor, type Outcomes } from './outcomes.ts';

/** Long enough for the client to send a lost predecessor again, and shorter than one of its attempts. */
const PARK_MS = 4_000;
const LIMITS = { messages: 256 };

export class ParkedRequests {
  private readonly clock: Clock;
  private readonly parked: HeldMessages;
  /** The sessions with which all parked messages were found to wait. */
  private checked: Outcomes['sessions'];

  constructor(clock: Clock) {
    this.clock = clock;
    this.parked = new HeldMessages({ clock, limits: LIMITS, onTimeout: refuse });
  }

  get size(): number {
    return this.parked.size;
  }

  /** Returns true if it has taken the message. One that waits too long is answered with 429, and its client retries. */
  park(message: ActorMessage, table: Outcomes | undefined): boolean {
    if (!awaitsPredecessor(table, message.origin.identity)) return false;
    if (table?.sessions !== this.checked) this.checked = undefined;
    const leftMs = (message.untilMs ?? Infinity) - this.clock.monotonic();
    const parkMs = Math.min(PARK_MS, Math.max(0, leftMs - REPLY_MS, leftMs / 2));
    if (this.parked.hasRoomFor(message)) this.parked.hold(message, undefined, parkMs);
    else refuse(message);
    return true;
  }

  /** Removes and returns the messages that no longer have to wait. */
  takeReady(table: Outcomes | undefined): ActorMessage[] {
    if (!this.parked.size || table?.sessions === this.checked) return [];
    this.checked = table?.sessions;
    const ready: ActorMessage[] = [];
    for (const message of this.parked.messages()) {
      if (awaitsPredecessor(table, message.origin.identity)) continue;
      this.parked.take(message);
      ready.push(message);
    }
    return ready;
  }
}

function refuse(message: ActorMessage): void {
  const text = 'an earlier event of this client has not arrived yet';
  const error = new TroupeError('TOO_MANY_REQUESTS', text, { details: { parked: true } });
  message.answer({ ok: false, error });
}
