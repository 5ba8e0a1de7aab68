// Decides how many old entries compaction removes at once, and whether it waits for more. Pure.
//
// The cost of a batch is its number of requests: a server that syncs each write also syncs each request that removes,
// and commits wait meanwhile. A deletion removes one entry. A purge removes all of a key's entries up to a revision.
//
// Suppose that 1,000 actors are written in turn. The oldest 1,000 entries then have 1,000 keys, and cost 1,000
// deletions. The oldest 32,000 have the same keys, and cost 1,000 purges. So a large batch is 32 times cheaper for each
// entry, and is worth waiting for. If keys do not repeat, it saves nothing and only delays commits for longer.
//
// Every list of entries in this file is ordered oldest first.

import { MIN_PURGED } from '../../../../messaging/buckets.ts';
import type { ObsoleteRevision } from '../../../../messaging/ports.ts';
import { groupBy } from '../../../../schemas/group-by.ts';

/** The entries of a small batch. It also bounds the requests for which the erasure of a Secret waits. */
export const SMALL_BATCH = 1_000;
/** The entries of a large batch, at most. Only a store that can purge has them. */
export const LARGE_BATCH = 32_000;
/** How far, and for how long, the history may exceed its size while compaction waits for a larger batch. */
export const EXCESS_LIMITS = { bytes: 8 * 2 ** 20, ms: 60_000 };
/** A batch with this many entries for each key is cheap enough. */
const ENOUGH_PER_KEY = 32;
/** A larger or later batch must save this share of the requests. */
const MIN_SAVING = 0.25;

/** True if few entries of each key are due, and later ones could share their purges. The oldest `dueCount` are due. */
export function isWorthWaiting(history: readonly ObsoleteRevision[], dueCount: number): boolean {
  if (dueCount >= LARGE_BATCH) return false;
  const dueKeys = new Set(history.slice(0, dueCount).map(({ key }) => key));
  if (dueCount >= dueKeys.size * ENOUGH_PER_KEY) return false;

  const repeatedKeys = new Set<string>();
  for (const { key } of history.slice(dueCount, LARGE_BATCH)) if (dueKeys.has(key)) repeatedKeys.add(key);
  return repeatedKeys.size >= dueKeys.size * MIN_SAVING;
}

/** Chooses all that is due if purges make that cheaper for each entry, and otherwise a small batch of the oldest. */
export function batchOf<Due extends ObsoleteRevision>(due: readonly Due[]): readonly Due[] {
  if (due.length <= SMALL_BATCH) return due;
  const small = due.slice(0, SMALL_BATCH);
  const isAllCheaper = requestsPerEntry(due) <= requestsPerEntry(small) * (1 - MIN_SAVING);
  return isAllCheaper ? due : small;
}

/** The entry up to which each key is purged. Keys with too few entries are left out: those are deleted one by one. */
export function purgesOf(batch: readonly ObsoleteRevision[]): ObsoleteRevision[] {
  return entriesByKey(batch)
    .filter(({ length }) => length >= MIN_PURGED)
    .map((entries) => entries.at(-1)!);
}

function requestsPerEntry(batch: readonly ObsoleteRevision[]): number {
  let requests = 0;
  for (const { length } of entriesByKey(batch)) requests += length >= MIN_PURGED ? 1 : length;
  return requests / batch.length;
}

function entriesByKey(batch: readonly ObsoleteRevision[]): ObsoleteRevision[][] {
  return [...groupBy(batch, ({ key }) => key).values()];
}
