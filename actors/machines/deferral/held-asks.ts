// Keeps the `ask`s whose event is deferred, until their turn. They need no storing, since their callers still wait, and
// repeat them after a crash. Those of one type are offered to the machine one at a time, in order of arrival.
// The calls of all handlers and mutations count as one type. A mutation leaves its actor idle, so the call after it is
// offered with it, and they can share a commit.

import type { Clock, Timer } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ActorHandle, type ActorMessage, DELETE, HeldMessages, REPLY_MS } from '../../runtime/index.ts';
import { type HandlersDefinition, runningCallOf } from '../record/stored-call.ts';
import { deferralError, IS_OLDEST } from '../record/stored-deferred.ts';

/** Shorter than one attempt of a caller, who then sends it again. */
const HOLD_MS = 4_000;
/** How long a request keeps its place for its next attempt. */
const PLACE_MS = 10_000;
const LIMITS = { messages: 1_024 };
/** No event has this type, since it is reserved. */
const ANY_CALL = 'kernel.call';

interface Place {
  readonly type: string;
  /** The ID of the newest stored event when the request arrived. */
  readonly after: string | undefined;
  /** The copies of the request that are held. */
  readonly copies: Set<ActorMessage>;
  expiry?: Timer;
}

/** A message that is in the mailbox, and the one that it copies. A mutation that has had its turn holds up no call. */
type Offer = [offer: ActorMessage, held: ActorMessage, hadTurn?: boolean];

export class HeldAsks {
  private readonly actor: ActorHandle;
  private readonly clock: Clock;
  private readonly handlers: HandlersDefinition | undefined;
  /** By request ID, in order of arrival. */
  private readonly places = new Map<string, Place>();
  /** By event type, and then by request ID. Only a type with offers has an entry. */
  private readonly offered = new Map<string, Map<string, Offer>>();
  private readonly held: HeldMessages<ActorMessage, Place>;

  constructor(actor: ActorHandle, clock: Clock, handlers?: HandlersDefinition) {
    this.handlers = handlers;
    this.actor = actor;
    this.clock = clock;
    const onTimeout = (message: ActorMessage, place: Place) => {
      this.take(place, message);
      message.answer({ ok: false, error: deferralError(message.event.type) });
    };
    this.held = new HeldMessages({ clock, limits: LIMITS, onTimeout });
  }

  get isEmpty(): boolean {
    return this.held.size === 0;
  }

  /** Also counts a request between two of its attempts. */
  get requests(): number {
    return this.places.size;
  }

  /** The deletion of a bulk operation can wait among the calls. */
  private typeOf({ type }: ActorMessage['event']): string {
    return this.handlers && (type === DELETE || this.handlers.names.has(type)) ? ANY_CALL : type;
  }

  /** True if an earlier request with this type of event waits. Call it in the turn of the message. */
  isBehind({ id, event, options }: ActorMessage): boolean {
    const type = this.typeOf(event);
    const offers = this.offered.get(type);
    const own = offers?.get(id);
    if (own && own[0].options === options) own[2] = this.handlers?.mutations.has(event.type);
    for (const [other, place] of this.places) {
      if (other === id) return false;
      const offer = offers?.get(other);
      if (place.type === type && (offer ? !offer[2] : place.copies.size > 0)) return true;
    }
    return false;
  }

  /** Returns false if there is no room or no time left. */
  hold(given: ActorMessage): boolean {
    const { id, event, untilMs = Infinity } = given;
    const type = this.typeOf(event);
    const [offer, held] = this.offered.get(type)?.get(id) ?? [];
    // The activation can wrap the `answer` of an offer, but keeps its options.
    const message = offer && given.options === offer.options ? held! : given;
    const holdMs = Math.min(HOLD_MS, untilMs - REPLY_MS - this.clock.monotonic());
    const isFull = this.places.size >= LIMITS.messages || !this.held.hasRoomFor(given);
    if (holdMs <= 0 || this.actor.closed || (isFull && message === given)) return false;
    if (message !== given) this.withdraw(type, id);
    const after = this.actor.current?.record.actor.deferred?.at(-1)?.id;
    const place: Place = this.places.get(id) ?? { type, after, copies: new Set() };
    this.places.set(id, place);
    place.expiry?.cancel();
    place.copies.add(message);
    this.held.hold(message, place, holdMs);
    return true;
  }

  /** Delivers the first request of each type again. Call it after each commit. */
  offer(): void {
    if (!this.handlers || !runningCallOf(this.actor.current?.record)) this.offerFirst(false);
  }

  /** With `isNext`, it follows the message that is being decided, and can share its commit. */
  offerFirst(isNext: boolean): void {
    const calls: ActorMessage[] = [];
    for (const [id, place] of this.places) {
      const [held] = place.copies;
      if (!held || (calls.length > 0 ? place.type !== ANY_CALL : this.offered.has(place.type))) continue;
      const offer = this.offerOf(id, place, held);
      const isMutation = this.handlers?.mutations.has(held.event.type);
      if (!isNext && !isMutation && calls.length === 0) {
        this.actor.deliver(offer);
        continue;
      }
      calls.push(offer);
      if (!isMutation) break;
    }
    if (calls.length > 0) this.actor.deliverNext(...calls);
  }

  private offerOf(id: string, place: Place, held: ActorMessage): ActorMessage {
    this.take(place, held);
    const isOldest = !this.actor.current?.record.actor.deferred?.some((one) => one.id === place.after);
    const answer: ActorMessage['answer'] = (reply) => {
      held.answer(reply);
      if (this.offered.get(place.type)?.get(id)?.[1] !== held) return;
      this.withdraw(place.type, id);
      if (reply.ok || reply.error.code !== 'TOO_MANY_REQUESTS') this.finish(id, place);
      if (!this.offered.has(place.type)) void Promise.resolve().then(() => this.offer());
    };
    const offer = { ...held, options: { ...held.options, [IS_OLDEST]: isOldest }, answer };
    const offers = this.offered.get(place.type) ?? new Map<string, Offer>();
    this.offered.set(place.type, offers.set(id, [offer, held]));
    return offer;
  }

  private withdraw(type: string, id: string): void {
    const offers = this.offered.get(type);
    if (offers?.delete(id) && offers.size === 0) this.offered.delete(type);
  }

  /** The call with this request ID runs, so it gives up its place before it is answered. */
  started(id: string): void {
    this.withdraw(ANY_CALL, id);
    const place = this.places.get(id);
    if (place) this.finish(id, place);
  }

  close(): void {
    this.held.close(() => new TroupeError('UNAVAILABLE', `"${this.actor.key}" has moved to another host`));
    for (const place of this.places.values()) place.expiry?.cancel();
    this.places.clear();
  }

  /** The other copies of a request that has its outcome get the same reply. */
  private finish(id: string, place: Place): void {
    for (const message of place.copies) {
      this.take(place, message);
      this.actor.deliver(message);
    }
    place.expiry?.cancel();
    this.places.delete(id);
  }

  private take(place: Place, message: ActorMessage): void {
    this.held.take(message);
    place.copies.delete(message);
    if (place.copies.size === 0)
      place.expiry = this.clock.after(PLACE_MS, () => this.places.delete(message.id));
  }
}
