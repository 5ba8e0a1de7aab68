// Reports a handler's call that has failed while no caller waited for it: in the log, as an Event and as a dead letter.
// The report follows the commit, because a call whose failure is not stored runs again, and may then succeed. That
// commit puts the dead letter in the outbox, if there is room, so that a crash cannot skip it.
// A refusal is no fault of the handler, so it becomes only a dead letter, with the code CONFLICT.

import type { AnyEventObject } from 'xstate';
import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorHandle, EventMessage, LoadedRecord } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { Refusal } from '../record/stored-call.ts';
import {
  type DeadLetterHost,
  type FailedMessage,
  originOfSender,
  storeDeadLetter,
  storeInBackground,
} from './dead-letters.ts';

/** The effect whose parameters are a {@link FailedCall}. */
export const CALL_FAILED = 'troupe.callFailed';

export interface FailedCall {
  readonly id: string;
  readonly from: string | undefined;
  readonly event: AnyEventObject;
  readonly error: TroupeError;
  readonly isInOutbox?: boolean;
}

export function reportFailedCall(
  { actor, host }: DurableOwner,
  call: FailedCall,
  { record }: LoadedRecord,
): void {
  const { id, from, event, error } = call;
  const details = { reason: 'ActionFailed', message: `the handler "${event.type}" failed: ${error.message}` };
  if (!error.details.refused) {
    host.world.trace.log('warn', 'machine error', { key: actor.key, ...details });
    host.recordEvent(record.object, { type: 'Warning', ...details });
  }
  actor.deadLetter(actor.id, { event, id, from }, error);
  if (!call.isInOutbox) void storeInBackground(host, letterOf(actor, call)).finally(actor.begin());
}

/** A replica of 0.4.0 sends the message to the actor. No handler has its type, so the call does not run again. */
export function failureMessage({ key }: ActorHandle, { id, from, event, error }: FailedCall): EventMessage {
  return {
    to: key,
    event: taggedJson({ type: CALL_FAILED, call: event }),
    failure: { id, from, message: error.message, isRefusal: error.details.refused ? true : undefined },
  };
}

/** Stores the dead letter of a {@link failureMessage}. Errors: those of `storeDeadLetter`. */
export function storeFailedCall(
  host: DeadLetterHost,
  actor: ActorHandle,
  { event, failure }: EventMessage,
): Promise<void> {
  const { id, from, message, isRefusal } = failure!;
  const error = isRefusal ? new Refusal(message) : new TroupeError('STEP_FAILED', message);
  return storeDeadLetter(host, letterOf(actor, { id, from, event: event.call, error }));
}

function letterOf(actor: ActorHandle, { id, from, event, error }: FailedCall): FailedMessage {
  return {
    id: `${actor.key} ${id}`,
    origin: originOfSender(from),
    event,
    error,
    owner: actor.id,
    to: actor.id,
  };
}
