// Reports a handler's call that has failed while no caller waited for it: in the log, as an Event and as a dead letter.
// The report follows the commit, because a call whose failure is not stored runs again, and may then succeed. That
// commit puts the dead letter in the outbox, so that a crash cannot skip it.
// A refusal is no fault of the handler, so it becomes only a dead letter, with the code CONFLICT.

import type { AnyEventObject } from 'xstate';
import { failureTitle } from '../../../messaging/history.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { taggedJson } from '../../../schemas/custom/tagged-values.ts';
import type { NamedCalls, ReviewReason } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorHandle, EventMessage, LoadedRecord, StoredFailure } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { logFieldsOf, reportError, runSpan, shortMessageOf } from '../effects/user-code.ts';
import { type FateEvent, fateAfter, fateOf, marksOf } from '../record/fate.ts';
import { Refusal } from '../record/stored-call.ts';
import type { Effect } from '../xstate/step.ts';
import {
  callsOfRun,
  type FailedMessage,
  limitsRefusals,
  originOfSender,
  partiesOf,
  storeDeadLetter,
} from './dead-letters.ts';

/** The effect whose parameters are a {@link FailedCall}. */
export const CALL_FAILED = 'troupe.callFailed';

/** The effect whose parameter is the name of a mutation, and whose `thrown` is its exception. */
export const MUTATION_THREW = 'troupe.mutationThrew';

export interface FailedCall
  extends Pick<StoredFailure, 'isAwaited' | 'mayRerun' | 'isReported' | 'notes' | 'review' | 'release'> {
  readonly id: string;
  readonly from: string | undefined;
  readonly caller: string | undefined;
  readonly event: AnyEventObject;
  readonly error: TroupeError;
  readonly stack?: string;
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
export function failureMessage(
  { key }: Pick<ActorHandle, 'key'>,
  { event, error, ...fields }: FailedCall,
): EventMessage {
  const { code, message, details } = error;
  return {
    to: key,
    event: taggedJson({ type: CALL_FAILED, call: event }),
    failure: { ...fields, code, message, isRefusal: details.refused ? true : undefined },
  };
}

/** Stores the dead letter of a {@link failureMessage}, if it needs one after `event`. Errors: of `storeDeadLetter`. */
export function storeFailedCall(
  { host, actor, definition }: DurableOwner,
  message: EventMessage,
  uid: string,
  event?: FateEvent,
): Promise<void> {
  const letter = letterOfFailure(actor.id, message, uid, event);
  if (letter.final === 'Answered') return Promise.resolve();
  const { from, code, isRefusal } = message.failure!;
  const hasNoMethod = definition.handlers && letter.final === 'Reported' && code === 'CONFLICT';
  return storeDeadLetter(host, {
    ...letter,
    isLimited: (isRefusal || hasNoMethod) && limitsRefusals(definition, from),
  });
}

export function letterOfFailure(
  to: ActorId,
  message: EventMessage,
  uid: string,
  event: FateEvent = 'callerLeft',
): FailedMessage {
  const failure = message.failure!;
  const { id, from, caller, stack, release, run, notes, review, code, isRefusal } = failure;
  const key = keyOf(to);
  // A run that has refused accounts for its own calls.
  const named = (review as NamedCalls | undefined) ?? (isRefusal ? undefined : callsOfRun(run));
  const fate = fateAfter(
    fateOf(failure, event),
    named && 'leftCalls',
    code === 'UNREACHABLE' && 'interrupted',
  );
  return {
    id: `${key} ${id}`,
    owner: to,
    to,
    origin: originOfSender(from),
    caller,
    event: message.event.call,
    error: errorOfFailure(failure),
    stack,
    release,
    run: fate === 'listed' ? undefined : run,
    notes,
    calls: named?.calls,
    moreCalls: named?.moreCalls,
    review: fate === 'listed' ? ((review?.reason ?? 'PartlyApplied') as ReviewReason) : undefined,
    ...marksOf(fate),
    ...partiesOf(key, uid, { from, notes }),
  };
}

export function errorOfFailure({ code = 'STEP_FAILED', message, isRefusal }: StoredFailure): TroupeError {
  return isRefusal ? new Refusal(message) : new TroupeError(code, message);
}
