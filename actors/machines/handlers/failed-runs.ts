// What is kept of a handler that has stopped halfway, so that its next run has the same key and repeats no call. Pure.
//
// Kept work has its run in the dead letter. A caller that gets the error can repeat the call instead, even after this
// actor is gone. So the error carries the run in `details.run`, and the repeat hands it back.

import type { AnyEventObject } from 'xstate';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ActorRecord, FailedRun } from '../../runtime/index.ts';
import type { FailedCall } from '../failures/failed-calls.ts';
import { callsAtFailure } from '../outbox/late-calls.ts';
import { runOfInvocation } from '../outbox/runs.ts';
import { appliedCalls, namedCalls } from '../record/applied-calls.ts';
import { type CallEnd, HANDLER, handlersContextOf, type RunningCall } from '../record/stored-call.ts';
import { withoutFailedCalls, withoutPacks } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { bytesOf, MAX_REPLY_BYTES } from '../record/stored-outbox.ts';
import { readStored } from '../xstate/json.ts';
import { NEEDS_REVIEW } from './confirmations.ts';

/** For the other fields of a stored error. */
const RESERVE_BYTES = 1_024;

/** The details of a failed mutation that has created its actor. They only mark its repeat as one (`uidFrom`). */
export const EMPTY_RUN = { run: JSON.stringify({ callCount: 0 }) };

export function failedRunOf(record: ActorRecord): FailedRun {
  const { children, actors } = record.actor.machine!;
  const ref = children![HANDLER]!;
  const calls = callsAtFailure(outboxOf(record))?.[runOfInvocation(ref)];
  return {
    ref,
    uid: record.object.metadata.uid,
    hadState: handlersContextOf(record).running?.hadState,
    cause: actors![ref]!.cause,
    calls: calls && withoutFailedCalls(calls),
  };
}

/** With `retry`, the input is in the context of the retry machine. */
export function runningEvent({ actor: { machine } }: ActorRecord): AnyEventObject {
  const child = machine!.actors![machine!.children![HANDLER]!]!;
  const { input } = (child.context ?? child) as { readonly input: { readonly event: AnyEventObject } };
  return readStored(input.event);
}

/** The fields of a failure that the running call decides. */
export function sentCallOf(
  record: ActorRecord,
  running: RunningCall,
): Omit<FailedCall, 'id' | 'error' | 'release'> {
  const { request, from, isDecoded, notes, caller, sent } = running;
  return {
    from: request?.isFromOutbox ? 'actor' : from,
    isReported: isDecoded,
    notes: request && !request.isFromOutbox ? { callerLeft: true } : notes,
    caller,
    event: sent ? JSON.parse(sent) : runningEvent(record),
  };
}

export function deletedError({ type }: RunningCall, details?: object): TroupeError {
  const text = `"${type}" was started, but its actor was deleted before it returned`;
  return new TroupeError('UNREACHABLE', text, { details: { applied: true, ...details } });
}

/** What a caller may hand back. A limited service must neither read nor forge the calls of another one's handler. */
export type Repeater = 'none' | 'limited' | 'trusted';

/** What the error of a failed run says beyond its exception. A large run has only the number of its calls. */
export function detailsOfRun(
  run: FailedRun | undefined,
  { error, letter }: CallEnd,
  repeater: Repeater,
): object {
  const named = namedCalls(appliedCalls(run?.calls));
  if (repeater === 'none') return { ...named };
  if (!run) return { run: '' };
  const logs = Object.values(withoutPacks(run.calls ?? {}));
  const callCount = logs.filter(({ isQuery }) => !isQuery).length;
  if (repeater === 'limited') return { ...named, run: JSON.stringify({ callCount }) };
  const whole = { ...run, letter: letter?.endsWith(NEEDS_REVIEW) ? letter : undefined };
  const details = { ...named, run: JSON.stringify(whole) };
  if (bytesOf([error, details]) <= MAX_REPLY_BYTES - RESERVE_BYTES) return details;
  return { ...named, run: JSON.stringify({ ...whole, calls: undefined, callCount }) };
}
