// Reports a handler's call that has failed while no caller waited for it: in the log, as an Event and as a dead letter.
// The report follows the commit, because a call whose failure is not stored runs again, and may then succeed. That
// commit puts the dead letter in the outbox, so that a crash cannot skip it.
// A refusal is no fault of the handler, so it becomes only a dead letter, with the code CONFLICT.

import type { AnyEventObject } from 'xstate';
import { failureTitle } from '../../../messaging/history.ts';
import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorHandle, EventMessage, LoadedRecord, StoredFailure } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { logFieldsOf, reportError, runSpan, shortMessageOf } from '../effects/user-code.ts';
import { fateOf, marksOf } from '../record/fate.ts';
import { Refusal } from '../record/stored-call.ts';
import type { Effect } from '../xstate/step.ts';
import { limitsRefusals, originOfSender, partiesOf, storeDeadLetter } from './dead-letters.ts';

/** The effect whose parameters are a {@link FailedCall}. */
export const CALL_FAILED = 'troupe.callFailed';

/** The effect whose parameter is the name of a mutation, and whose `thrown` is its exception. */
export const MUTATION_THREW = 'troupe.mutationThrew';

export interface FailedCall extends Pick<StoredFailure, 'isAwaited' | 'isReported' | 'notes'> {
  readonly id: string;
  readonly from: string | undefined;
  readonly caller: string | undefined;
  readonly event: AnyEventObject;
  readonly error: TroupeError;
  readonly stack?: string;
  readonly release: string;
  /** See `Cause.run`. */
  readonly run?: string;
}

export function reportFailedCall(
  { actor, host, definition }: DurableOwner,
  call: Pick<FailedCall, 'id' | 'from' | 'event' | 'error'>,
  { record }: LoadedRecord,
): void {
  const { id, from, event, error } = call;
  const details = { reason: 'ActionFailed', message: `the handler "${event.type}" failed: ${error.message}` };
  if (!error.details.refused) {
    host.world.trace.log('warn', 'machine error', {
      ...logFieldsOf({ actor, definition }, event.type),
      ...details,
    });
    host.recordEvent(record.object, { type: 'Warning', ...details });
  }
  actor.deadLetter(actor.id, { event, id, from }, error);
}

/** Reports it as the exception of a handler, whether or not a caller waits. */
export function reportMutationError(
  owner: DurableOwner,
  { params, thrown, traceparent }: Effect,
  { record }: LoadedRecord,
): void {
  const source = { type: 'handler', name: String(params) } as const;
  // The span of its message has ended with the commit.
  const span = runSpan(owner, source, traceparent);
  span?.fail(thrown);
  reportError(owner, thrown, source, span);
  span?.end();
  const message = `${failureTitle(source)}: ${shortMessageOf(thrown)}`;
  owner.host.recordEvent(record.object, { type: 'Warning', reason: 'AttemptFailed', message });
}

/** The outbox does not send this message, but stores it as a dead letter. */
export function failureMessage({ key }: ActorHandle, { event, error, ...fields }: FailedCall): EventMessage {
  const { code, message, details } = error;
  return {
    to: key,
    event: taggedJson({ type: CALL_FAILED, call: event }),
    failure: { ...fields, code, message, isRefusal: details.refused ? true : undefined },
  };
}

/** Stores the dead letter of a {@link failureMessage}. Errors: those of `storeDeadLetter`. */
export function storeFailedCall(
  { host, actor: { id: to, key }, definition }: DurableOwner,
  { event, failure }: EventMessage,
  uid: string,
): Promise<void> {
  const { id, from, caller, stack, release, run, notes, code } = failure!;
  const fate = fateOf(failure!, 'callerLeft');
  const hasNoMethod = definition.handlers && fate === 'reported' && code === 'CONFLICT';
  const error = errorOfFailure(failure!);
  const content = {
    origin: originOfSender(from),
    caller,
    event: event.call,
    error,
    stack,
    release,
    run,
    notes,
    ...marksOf(fate),
    isLimited: (fate === 'refused' || hasNoMethod) && limitsRefusals(definition, from),
    ...partiesOf(key, uid, { from, notes }),
  };
  return storeDeadLetter(host, { ...content, id: `${key} ${id}`, owner: to, to });
}

export function errorOfFailure({ code = 'STEP_FAILED', message, isRefusal }: StoredFailure): TroupeError {
  return isRefusal ? new Refusal(message) : new TroupeError(code, message);
}
