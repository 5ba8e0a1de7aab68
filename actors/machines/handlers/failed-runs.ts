// What is kept of a handler that has stopped halfway, so that its next run has the same key and repeats no call. Pure.
//
// Kept work has its run in the dead letter. A caller that gets the error can repeat the call instead, even after this
// actor is gone. So the error carries the run in `details.run`, and the repeat hands it back.

import type { AnyEventObject } from 'xstate';
import { REDELIVERY_ID } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { stableText } from '../../../schemas/json.ts';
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
import { digestOf } from '../xstate/slots.ts';
import { NEEDS_REVIEW } from './confirmations.ts';

/** For the other fields of a stored error. */
const RESERVE_BYTES = 1_024;

/** The details of a failed mutation that has created its actor. They only mark its repeat as one (`uidFrom`). */
export const EMPTY_RUN = { run: JSON.stringify({ callCount: 0 }) };

export function failedRunOf(record: ActorRecord): FailedRun {
  const { children, actors } = record.actor.machine!;
  const ref = children![HANDLER]!;
  const logs = callsAtFailure(outboxOf(record))?.[runOfInvocation(ref)];
  const calls = logs && withoutFailedCalls(logs);
  const hadState = handlersContextOf(record).running?.hadState;
  return {
    ref,
    uid: record.object.metadata.uid,
    hadState,
    stateDigest: hadState || appliedCalls(calls).length === 0 ? undefined : stateDigestOf(record),
    cause: actors![ref]!.cause,
    calls,
  };
}

/** The fields of a failed run that decide which actors can continue it. */
export type RunStart = Pick<FailedRun, 'uid' | 'hadState' | 'stateDigest'>;

/** True if the run's actor is gone, and the one that has its ID now, or a new one, lacks the state of the run. */
export function hasLostState(run: RunStart, current: ActorRecord | undefined): boolean {
  const record = outboxOf(current)?.isDeleted ? undefined : current;
  if (record && record.object.metadata.uid === run.uid) return false;
  if (run.hadState) return true;
  // An actor that a redelivery has created continues the former one, so one `retry` finishes all of its work.
  if (!record || !run.stateDigest || record.actor.createdBy.startsWith(REDELIVERY_ID)) return false;
  return run.stateDigest !== stateDigestOf(record);
}

function stateDigestOf(record: ActorRecord): string {
  return digestOf(stableText(handlersContextOf(record).state ?? null));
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
