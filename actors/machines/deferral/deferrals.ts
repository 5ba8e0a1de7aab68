// The part of an activation that deals with deferred events, beyond the pure decisions.

import { keyOf } from '../../../messaging/identity.ts';
import type { TroupeError } from '../../../schemas/errors.ts';
import type { ActorMessage, ActorRecord, DeferredEvent } from '../../runtime/index.ts';
import { nextRecalled, outlastingEvents } from '../decisions/decide-deferred.ts';
import type { DurableTurn } from '../decisions/turn.ts';
import type { DurableOwner } from '../definition/definition.ts';
import {
  callsOfRun,
  type FailedMessage,
  limitsRefusals,
  originOfSender,
  partiesOf,
  storeDeadLetter,
  storeUntilStopped,
} from '../failures/dead-letters.ts';
import { refusalMessage } from '../outbox/refusals.ts';
import { CREATE_ONLY, deferralError, droppedError } from '../record/stored-deferred.ts';
import { checkStoredEvent } from '../releases/mixed-steps.ts';
import { HeldAsks } from './held-asks.ts';

export class Deferrals {
  readonly asks: HeldAsks;
  private readonly owner: DurableOwner;

  constructor(owner: DurableOwner) {
    this.owner = owner;
    this.asks = new HeldAsks(owner.actor, owner.host.world.clock, owner.definition.handlers);
  }

  /** A new `ask` does not overtake those that wait. */
  checkTurn(message: ActorMessage): void {
    const { mustHandle, wants } = message.options ?? {};
    if (mustHandle && wants !== 'nothing' && this.asks.isBehind(message))
      throw deferralError(message.event.type);
  }

  /** An `ask` that the initial state defers still creates its actor. */
  hold(message: ActorMessage): boolean {
    const { actor, host } = this.owner;
    if (!this.asks.hold(message)) return false;
    if (actor.current) return true;
    const { event, from, user } = message;
    const options = { [CREATE_ONLY]: true };
    actor.deliver({
      origin: { type: 'actor' },
      id: host.nextId(),
      event,
      from,
      user,
      options,
      answer: () => {},
    });
    return true;
  }

  /** Stores the next event as a dead letter if the machine does not take it, before the commit that removes it. */
  beforeRecall(turn: DurableTurn): Promise<ActorMessage> | undefined {
    const { message, before } = turn;
    const next = before && nextRecalled(turn, before);
    if (!next?.error) return undefined;
    if (refusalMessage(turn.actor.key, { ...next.entry, error: next.error }, false)) return undefined;
    checkStoredEvent(this.owner, next.entry.event.type);
    const event = { ...message.event, dropped: next.entry.id };
    return storeDeadLetter(this.owner.host, this.dropped(before!, next.entry, next.error)).then(() => ({
      ...message,
      event,
    }));
  }

  /** Stores the events that the deletion has not moved to the outbox. A crash can skip their dead letters. */
  async onRemoved(record: ActorRecord): Promise<void> {
    const { host, actor } = this.owner;
    for (const entry of outlastingEvents(actor.key, record))
      await storeUntilStopped(host, this.dropped(record, entry, droppedError()));
  }

  /** Publishes the event, and returns its dead letter. */
  private dropped(
    { object }: ActorRecord,
    { id, from, caller, event, run, notes }: DeferredEvent,
    error: TroupeError,
  ): FailedMessage {
    const { actor, definition } = this.owner;
    actor.deadLetter(actor.id, { event, id, from }, error);
    const to = actor.id;
    const release = definition.announced().id;
    return {
      id: `${keyOf(to)} ${id}`,
      origin: originOfSender(from),
      ...partiesOf(actor.key, object.metadata.uid, { from, notes }),
      owner: to,
      to,
      event,
      error,
      run,
      ...callsOfRun(run),
      notes,
      caller,
      release,
      isLimited: error.details.refused === true && limitsRefusals(definition, from),
    };
  }
}
