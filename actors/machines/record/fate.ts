// The lifecycle of a call or a message that has failed. Its **fate** says who has the failure, and whether `retry`
// applies the work. A record stores a fate as flags, and a dead letter as `final` and `handled`. Pure.

import type { DeadLetterSpec } from '../../../schemas/dead-letter.ts';
import type { StoredFailure } from '../../runtime/index.ts';

export type Fate =
  /** A caller may be waiting for the error, and has not confirmed it yet. */
  | 'awaited'
  /** A caller has got the error, so the work is never applied. */
  | 'answered'
  /** It is listed, and `retry` applies it. */
  | 'kept'
  /** It is listed, and `retry` skips it, because its sender may have compensated, sent it again or cancelled it. */
  | 'reported'
  /** It is listed, and `retry` skips it, because its receiver has refused it. */
  | 'refused'
  /** It has ended, and is listed for review with its calls. Nothing applies it again. */
  | 'listed'
  /** An operator has sent it again, so no caller may get the first error. */
  | 'redelivered'
  /** Its sender has handled the refusal, so nothing is left to do. */
  | 'ended';

export type FateEvent =
  /** The caller has confirmed that it has the error. */
  | 'confirmed'
  /** No confirmation has arrived in time, or the work that made the call has ended. */
  | 'callerLeft'
  /** The failure is a deliberate refusal. */
  | 'refused'
  /** A sender that does not wait has learned of the failure. */
  | 'senderTold'
  /** The work has made calls that stay applied. */
  | 'leftCalls'
  /** A deletion has stopped the work. Its error says that it was accepted, so a caller may not compensate. */
  | 'interrupted'
  | 'retried';

/** An event that a row lacks leaves the fate as it is. */
const TRANSITIONS: Readonly<Record<Fate, Partial<Record<FateEvent, Fate>>>> = {
  awaited: { confirmed: 'answered', callerLeft: 'kept' },
  kept: { confirmed: 'answered', refused: 'refused', senderTold: 'reported', retried: 'redelivered' },
  refused: { confirmed: 'answered', senderTold: 'ended' },
  reported: { confirmed: 'answered' },
  answered: { leftCalls: 'listed', interrupted: 'listed' },
  redelivered: {},
  listed: {},
  ended: {},
};

const MARKS: Readonly<Partial<Record<Fate, Pick<DeadLetterSpec, 'final' | 'handled'>>>> = {
  answered: { final: 'Answered' },
  reported: { final: 'Reported' },
  refused: { final: 'Refused' },
  listed: { final: 'Reported' },
  ended: { final: 'Refused', handled: true },
};

type Flags = Pick<StoredFailure, 'isAwaited' | 'isReported' | 'isRefusal' | 'review'>;

/** Applies the events in order, and skips those that are false. */
export function fateAfter(first: Fate, ...events: readonly (FateEvent | false | undefined)[]): Fate {
  let fate = first;
  for (const event of events) if (event) fate = TRANSITIONS[fate][event] ?? fate;
  return fate;
}

/** The fate of a failure in an outbox, after `event` if there is one. */
export function fateOf({ isAwaited, isReported, isRefusal, review }: Flags, event?: FateEvent): Fate {
  if (review) return 'listed';
  return fateAfter(isAwaited ? 'awaited' : 'kept', event, isReported && 'senderTold', isRefusal && 'refused');
}

/** The fields in which a dead letter stores the fate. */
export function marksOf(fate: Fate) {
  return MARKS[fate];
}
