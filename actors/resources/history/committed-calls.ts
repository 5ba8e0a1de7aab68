// What two successive records of an actor from `defineHandlers` show of a call: its sender, and what it caused.

import type { ActorId } from '../../../messaging/identity.ts';
import type { CausedWork, CommittedCall } from '../../../messaging/recorded-call.ts';
import { outboxOf, purposeOfTimer, runningCallOf } from '../../machines/index.ts';
import type { ActorRecord } from '../../runtime/index.ts';

/** A host without the kind's code recognises its actors by their context. */
function hasHandlers({ actor: { context } }: ActorRecord): boolean {
  return Array.isArray(context?.results) && Array.isArray(context.fields) && 'state' in context;
}

/** `before` is undefined for a creation. `maxBytes` limits the caused work. */
export function committedCall(
  id: ActorId,
  before: ActorRecord | undefined,
  after: ActorRecord,
  maxBytes: number,
): CommittedCall | undefined {
  if (!hasHandlers(after)) return undefined;
  const all = [...causedWork(id, before, after)];
  let freeBytes = maxBytes;
  const caused = all.filter((work) => {
    if (freeBytes >= 0) freeBytes -= Buffer.byteLength(JSON.stringify(work));
    return freeBytes >= 0;
  });
  const from = senderOf(before, after);
  return from || all.length > 0
    ? { from, caused, moreCaused: all.length - caused.length || undefined }
    : undefined;
}

function senderOf(before: ActorRecord | undefined, after: ActorRecord): string | undefined {
  const { outcomes, deferred = [], applied } = after.actor;
  // A deletion drops the deferred events, and recalls none.
  const waiting = outboxOf(after)?.isDeleted ? undefined : before?.actor.deferred?.[0];
  if (waiting && waiting.id !== deferred[0]?.id && !runningCallOf(before)) return waiting.from;
  const { current } = outcomes ?? {};
  const delivery = current?.delivery ?? current?.others?.find(({ id }) => id === applied)?.delivery;
  return delivery?.[1][2] ?? (runningCallOf(before) ? undefined : runningCallOf(after)?.from);
}

function* causedWork(id: ActorId, before: ActorRecord | undefined, after: ActorRecord): Iterable<CausedWork> {
  const sent = outboxOf(before)?.sequence ?? 0;
  for (const message of outboxOf(after)?.messages ?? []) {
    if (message.sequence <= sent || !('to' in message) || message.failure) continue;
    yield { type: message.call ? 'call' : 'send', to: message.to, method: message.event.type };
  }
  for (const [deadline, dueMs] of Object.entries(after.actor.deadlines)) {
    if (before && deadline in before.actor.deadlines) continue;
    const { label, method, to } = purposeOfTimer(after, deadline, id) ?? {};
    if (method)
      yield to ? { type: 'send', to, method, dueMs } : { type: 'timer', name: label, method, dueMs };
  }
}

/** `shown` hides the keys of the actors that the user may not get. */
export function withVisibleParties<Call extends CommittedCall>(
  call: Call,
  shown: (key: string) => string,
): Call {
  const caused = call.caused.map((work) => ({ ...work, to: work.to && shown(work.to) }));
  return { ...call, from: call.from && shown(call.from), caused };
}
