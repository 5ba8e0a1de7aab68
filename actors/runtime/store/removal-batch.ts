// Sizes the batches of compaction. Pure.
//
// A server that syncs each write also syncs each removal, and commits wait meanwhile. One purge removes any number of a
// key's entries. So in a store that can purge, a batch is cheap if it has many entries of few keys.

import { MIN_PURGED } from '../../../messaging/buckets.ts';
import type { ObsoleteRevision } from '../../../messaging/ports.ts';
import { groupBy } from '../../../schemas/group-by.ts';

/** Secrets are erased between batches, so a batch has at most this many removals. */
export const BATCH_ENTRIES = 1_000;
/** The entries among which those of one key are purged together. */
export const PURGED_ENTRIES = 32_000;
/** How far, and for how long, the history may exceed its size while a batch fills. */
export const EXCESS_LIMITS = { bytes: 8 * 2 ** 20, ms: 60_000 };
/** A batch with this many entries for each key is full. */
const ENTRIES_PER_KEY = 32;
/** A larger or later batch must save this share of the removals. */
const MIN_SAVING = 0.25;

/** The newest entry of each key that has enough of them for a purge. */
export function purgesOf(entries: readonly ObsoleteRevision[]): ObsoleteRevision[] {
  const byKey = [...groupBy(entries, ({ key }) => key).values()];
  return byKey.filter(({ length }) => length >= MIN_PURGED).map((ofKey) => ofKey.at(-1)!);
}

/** All that is due if purges make that cheaper, and otherwise its oldest part, so that commits are delayed briefly. */
export function batchOf<Due extends ObsoleteRevision>(due: readonly Due[]): readonly Due[] {
  if (due.length <= BATCH_ENTRIES) return due;
  const oldest = due.slice(0, BATCH_ENTRIES);
  return removalsPerEntry(due) <= removalsPerEntry(oldest) * (1 - MIN_SAVING) ? due : oldest;
}

/** True if the oldest `dueCount` entries are few for each key, and those keys are about to have more. */
export function isWorthWaiting(history: readonly ObsoleteRevision[], dueCount: number): boolean {
  if (dueCount >= PURGED_ENTRIES) return false;
  const keys = new Set(history.slice(0, dueCount).map(({ key }) => key));
  const { size } = keys;
  if (dueCount >= size * ENTRIES_PER_KEY) return false;
  for (const { key } of history.slice(dueCount, PURGED_ENTRIES)) keys.delete(key);
  return keys.size <= size * (1 - MIN_SAVING);
}

function removalsPerEntry(entries: readonly ObsoleteRevision[]): number {
  let removals = 0;
  for (const { length } of groupBy(entries, ({ key }) => key).values())
    removals += length >= MIN_PURGED ? 1 : length;
  return removals / entries.length;
}
