// COMPAT(0.6.0): it would run some stored work wrongly. A record has format 7, whose version that release refuses, only
// while it has such work. `decodeRecord` restores the version of the kind. Pure.

import { type ActorRecord, type ActorState, type CallNotes, FORMAT_7_OFFSET, KEPT_KEY } from './record.ts';

type StoredCall = { readonly notes?: CallNotes } | undefined;

/** The record to encode. */
export function inStoredFormat(record: ActorRecord): ActorRecord {
  const { object, actor } = record;
  // Only a user's actor has a `release`.
  if (!actor.release || !needsFormat7(actor)) return record;
  return { object, actor: { ...actor, version: (actor.version ?? 1) + FORMAT_7_OFFSET } };
}

/** 0.6.0 would skip an `onRefused`, change a kept key, or retry a call with an input that is decoded already. */
function needsFormat7({ context, deferred, machine, outgoing }: ActorState): boolean {
  if (hasOnRefused(context?.running as StoredCall) || deferred?.some(hasOnRefused)) return true;
  for (const message of outgoing?.messages ?? []) {
    if (!('to' in message)) continue;
    const { onRefused, failure } = message;
    if (onRefused || hasOnRefused(failure) || (failure?.isAwaited && failure.isReported)) return true;
  }
  for (const { to } of Object.values(machine?.timers ?? {}))
    if (typeof to === 'object' && Object(to?.address).onRefused) return true;
  return Object.values(machine?.actors ?? {}).some(({ cause }) => cause?.startsWith(KEPT_KEY));
}

function hasOnRefused(call: StoredCall): boolean {
  return call?.notes?.onRefused !== undefined;
}
