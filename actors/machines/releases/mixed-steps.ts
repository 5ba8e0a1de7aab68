// Finds out whether a message that this release has refused or ignored belongs to another release.

import { isRefusal } from '../../../messaging/outcome.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { type ActorMessage, type ActorRecord, DELETE, verbOf } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { isOutdated } from '../lifecycle/release.ts';
import { timerEventType } from '../record/stored-machine.ts';
import { handlerOf, WRITES } from '../xstate/handlers.ts';
import { passOnActor, passOnEvent } from './kind-releases.ts';

/** For a message whose step has thrown `error`, or has changed nothing. Errors: `UNAVAILABLE`. */
export function checkUnhandled(
  { host, definition, actor }: DurableOwner,
  { event: { type }, origin }: ActorMessage,
  record: ActorRecord | undefined,
  error?: unknown,
): void {
  // An upgrade precedes each message, so a record is only still outdated if that has failed.
  if (error && record && isOutdated(record, definition))
    passOnActor({ host, definition, actor }, record.actor.release?.digest);
  if (RESERVED_EVENT.test(type) || (error && !isRefusal(error))) return;
  const canWait = origin.type === 'outbox' || origin.type === 'stream';
  passOnEvent(host, definition, {
    actor: actor.id,
    type,
    isInvalid: hasCode(error, 'BAD_REQUEST', 'INVALID'),
    canWait,
  });
}

/** An older schema would drop the fields of a write that it does not know. Errors: `UNAVAILABLE`. */
export function checkWrite({ host, definition, actor }: DurableOwner, { event }: ActorMessage): void {
  if (verbOf(event) && event.type !== DELETE)
    passOnEvent(host, definition, { actor: actor.id, type: WRITES, canWait: false });
}

/** Another release may have scheduled or stored an event that this one would ignore. Errors: `UNAVAILABLE`. */
export function checkStoredEvent({ host, definition, actor }: DurableOwner, type: string): void {
  if (!type.startsWith('xstate.') && handlerOf(definition.announced().handlers, type) === '')
    passOnEvent(host, definition, { actor: actor.id, type, canWait: true });
}

export function checkTimer(actor: DurableOwner, deadline: string, { actor: { machine } }: ActorRecord): void {
  if (machine?.timers?.[deadline]) checkStoredEvent(actor, timerEventType(machine, deadline));
}
