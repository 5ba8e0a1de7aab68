// The wire format of a wait for a state. An `ask` with the option `until` is answered with a ticket, and the verb
// `wait` exchanges the ticket for the reply. The actor's record has all that a wait needs, so it can be repeated.
import { TroupeError } from '../schemas/errors.ts';
import { isPlainObject } from '../schemas/json.ts';

export interface WaitTicket {
  readonly uid: string;
  /** By state, the number of the visit that ends the wait. */
  readonly visits: Readonly<Record<string, number>>;
  /** The reply of a handler that has returned already, so that no `wait` is needed. */
  readonly result?: unknown;
  /** The request ID of the `send` that the ask has repeated. The end of that call ends the wait, not a visit. */
  readonly sendId?: string;
  /** Added by a caller that confirms the error of a failed call. */
  readonly confirms?: true;
  /** The wait is such a confirmation, and this is the error's `details.letter`. */
  readonly letter?: string;
  /** How long the handler had run when the ticket was issued. */
  readonly heldMs?: number;
  /** Only if the ask has a request ID: the digest of the event that was applied. A repeat can have another. */
  readonly body?: string;
  /** Troupe has generated that request ID, so the reply to the wait is kept only briefly. */
  readonly isIdGenerated?: true;
  /** That event, if it has a declared reply and is small enough to store. */
  readonly event?: { readonly type: string };
}

export interface WaitRequest {
  readonly ticket: WaitTicket;
  /** The event that was asked, from which a declared reply is computed unless the ticket has an event. */
  readonly event: { readonly type: string };
}

/** The event that carries a {@link WaitRequest} to its actor, in the field `wait`. */
export const WAIT = 'actor.wait';

/** How long an actor holds a `wait`. It is shorter than a host's attempt, which would be sent again. */
export const HOLD_MS = 3_000;

/** The `Troupe-Result` of a `wait` that must be repeated. The value of its reply is the actor's state. */
export const PENDING = 'pending';

/** Errors: `BAD_REQUEST`. */
export function checkedWait(body: unknown): WaitRequest {
  const { ticket, event } = (body ?? {}) as Partial<WaitRequest>;
  const visits = isPlainObject(ticket?.visits) ? Object.values(ticket.visits) : [];
  const hasVisits = visits.length > 0 && visits.every(Number.isInteger);
  const hasEvent = typeof event?.type === 'string' && typeof (ticket?.event ?? event).type === 'string';
  if (hasVisits && typeof ticket?.uid === 'string' && hasEvent) return { ticket, event };
  throw new TroupeError('BAD_REQUEST', 'wait needs the "event" of an ask with until, and its "ticket"');
}
