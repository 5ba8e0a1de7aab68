// Marks a record as the commit of one message. Only the runtime sets these fields, so all commits have the same ones.

import { usernameOf } from '../../../messaging/user-header.ts';
import type { ActorMessage } from '../message.ts';
import type { ActorRecord, ActorState } from '../store/record/record.ts';

/** The maximum number of fences in a record. The lowest are dropped first. */
const MAX_FENCES = 32;

/** For a commit that does not apply its message, such as that of a refusal, pass only the message's `id`. */
export function stamped(
  { object, actor }: ActorRecord,
  message: Pick<ActorMessage, 'id' | 'user' | 'from' | 'fence'>,
  before: ActorState = actor,
): ActorRecord {
  const { id, from, fence } = message;
  const fences = from === undefined || fence === undefined ? before.fences : fencesAfter(before, from, fence);
  const stamp = { applied: id, user: usernameOf(message), fences, traceparent: undefined };
  return { object, actor: Object.assign({}, actor, stamp) };
}

function fencesAfter(before: ActorState, from: string, fence: number): ActorState['fences'] {
  const fences = Object.entries({ ...before.fences, [from]: fence });
  if (fences.length > MAX_FENCES) fences.sort(([, left], [, right]) => right - left);
  return Object.fromEntries(fences.slice(0, MAX_FENCES));
}
