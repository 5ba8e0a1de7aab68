// Entries for review: dead letters that only name the calls of work that has ended.
//
// Troupe knows which calls were applied, but not which of them cancel each other. So when work ends, each applied call
// belongs to a run that returned or refused, or else the list of failures names it.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { callText } from '../../../schemas/custom/failure-text.ts';
import type { ReviewReason } from '../../../schemas/dead-letter.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { DELETE } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import { type ListedCall, namedCalls } from '../record/applied-calls.ts';
import { textIfJson } from '../xstate/json.ts';
import { SEND } from '../xstate/protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { type DeadLetterHost, deadLetterIdOf, type FailedMessage } from './dead-letters.ts';
import { type FailedCall, failureMessage } from './failed-calls.ts';

/** The entry shares the outbox with the sends of its work. */
const MAX_EVENT_BYTES = 16 * 1024;

const TEXTS: Readonly<Record<ReviewReason, string>> = {
  SkippedCall: 'its last run did not repeat a call of an earlier run',
  UnawaitedCall: 'a call has failed, and no code awaited it',
  PartlyApplied: 'it stopped after it had made a call',
};

export interface EndedWork {
  /** The same whenever this end is decided again. */
  readonly id: string;
  readonly event: AnyEventObject;
  readonly from?: string;
  readonly caller?: string;
}

/** `calls` may not be empty. */
export function reviewOf(
  { definition }: Pick<DurableOwner, 'definition'>,
  { id, event, from, caller }: EndedWork,
  reason: ReviewReason,
  calls: readonly ListedCall[],
): FailedCall {
  const named = namedCalls(calls)!;
  const text = [TEXTS[reason], ...named.calls!.slice(0, 1).map(callText)].join(': ');
  const fits = Buffer.byteLength(textIfJson(event) ?? '') <= MAX_EVENT_BYTES;
  return {
    id: reviewIdOf(id, reason),
    from,
    caller,
    event: fits ? event : { type: event.type },
    error: new TroupeError('STEP_FAILED', text),
    release: definition.announced().id,
    isReported: true,
    review: { reason, ...named },
  };
}

export function reviewIdOf(work: string, reason: ReviewReason): string {
  return `${reason} of ${work}`;
}

/** The effect that puts the entry in the outbox, so that a crash cannot skip it. */
export function listing(
  owner: DurableOwner,
  work: EndedWork,
  reason: ReviewReason,
  calls: readonly ListedCall[],
): Effect {
  return { type: SEND, params: { built: failureMessage(owner.actor, reviewOf(owner, work, reason, calls)) } };
}

/** Deletes the entry of work that goes on. It never rejects, since an entry that stays hides nothing. */
export function withdrawReview({ actor, host }: DurableOwner, id: string): Promise<void> {
  return withdrawEntry(host, { owner: actor.id, id: `${actor.key} ${id}` });
}

export async function withdrawEntry(
  host: DeadLetterHost,
  entry: Pick<FailedMessage, 'owner' | 'id'>,
): Promise<void> {
  const letter = deadLetterIdOf(entry);
  const key = keyOf(entry.owner);
  try {
    await host.router.ask(letter, { type: DELETE, body: {}, isWithdrawal: true }, { from: key });
  } catch (error) {
    const fields = { key, name: letter.name, message: asTroupeError(error).message };
    if (!hasCode(error, 'NOT_FOUND')) host.world.trace.log('warn', 'failed to delete a dead letter', fields);
  }
}
