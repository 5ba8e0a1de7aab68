// Removes the entries of an erased actor from the store, without waiting for compaction.
//
// An erasure begins with a tombstone that has `isErased`, and readers ignore what precedes it. Every other key of the
// actor also gets a tombstone, which refuses a write that is still on its way, and then loses its earlier entries. The
// actor's own versions name those keys, so they go last. Each step can be repeated.

import { isStoreFull, MAX_HISTORY } from '../../../../messaging/buckets.ts';
import { type ActorId, idOfKey, keyOf } from '../../../../messaging/identity.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { updateWithRetry } from '../../../../messaging/retry.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import { headersAfter, untilCurrent } from '../bucket-reads.ts';
import { entryKey } from '../index/index-entries.ts';
import { type IndexRules, indexedOf, isIndexed } from '../index/index-terms.ts';
import type { KeySearch } from '../index/key-search.ts';
import { inputKeysOf } from '../pages/input-pages.ts';
import { committedLog, currentLog, headId, pagesPlural, writePages } from '../pages/log-pages.ts';
import { groupPlural, PAGE_GROUPS, PAGES } from '../pages/pages.ts';
import { pageId } from '../pages/request-pages.ts';
import { type ActorRecord, decodeTombstone, isErasure, recordIn, type Tombstone } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import { readMark } from './compaction-mark.ts';

const PARALLEL_KEYS = 16;
const CONFLICTS = { maxAttempts: 5, conflicts: ['STALE_REVISION'] } as const;

export interface Erasure {
  readonly bucket: Bucket;
  readonly rules: IndexRules;
  readonly search: KeySearch;
  /** A value with a later revision belongs to the next actor of the name. */
  readonly upTo: number;
}

/** Call it after the tombstone at `erasedAt`. Errors: those of the store. */
export async function eraseEntries(erasure: Erasure, key: string, erasedAt: number): Promise<void> {
  const { bucket } = erasure;
  const id = idOfKey(key);
  const history = await bucket.history(key);
  const earlier = history.filter(({ revision }) => revision < erasedAt);
  const versions = earlier.flatMap((entry) => recordIn(entry) ?? []);
  // The store has dropped the oldest versions, but may still have the pages that they named.
  const isCut =
    history.length >= MAX_HISTORY || (earlier[0]?.operation === 'delete' && !isErasure(earlier[0]));
  const unnamed = isCut ? await unnamedPages(erasure, id) : { heads: [], others: [] };
  const logs = new Map(versions.map((record) => [record.object.metadata.uid, committedLog(id, record)]));
  const heads = new Set(unnamed.heads);
  for (const of of logs.values()) {
    if (of.log.last === 0) continue;
    heads.add(keyOf(headId(of)));
    // Only a key that was written gets a tombstone.
    const full = of.log.tail.filter(({ isFull }) => isFull);
    await writePages(bucket, of, full).catch((error: unknown) => {
      if (!isStoreFull(error) && !hasCode(error, 'CONFLICT')) throw error;
    });
  }
  for (const head of heads) await eraseLog(erasure, head);
  // No later actor can name them, and their former owner may still be writing them again in order to delete them.
  await eraseKeys(
    { ...erasure, upTo: Infinity },
    versions.flatMap((record) => inputKeysOf(key, record)),
  );
  const tombstones = earlier
    .filter((one) => one.operation === 'delete')
    .map((one) => decodeTombstone(one.value));
  await eraseKeys(erasure, [
    ...unnamed.others,
    ...(await requestPages(bucket, id, [...versions.map(({ actor }) => actor), ...tombstones])),
    ...indexEntries(erasure.rules, key, versions),
  ]);
  await bucket.trim(key, erasedAt - 1, { erase: true });
}

function eraseKeys({ bucket, upTo }: Erasure, keys: Iterable<string>): Promise<void> {
  return inParallel([...new Set(keys)], PARALLEL_KEYS, (key) =>
    updateWithRetry(CONFLICTS, async () => {
      const entry = await bucket.get(key, { confirmed: true });
      if (!entry) return;
      const isCurrent = entry.operation === 'put' && entry.revision <= upTo;
      const kept = isCurrent ? await bucket.delete(key, entry.revision) : entry.revision;
      // A version up to `upTo` can have been copied to a later position.
      const versions = isCurrent || kept <= upTo ? [entry] : await bucket.history(key);
      const copiedTo = versions.findLast(({ revision }) => revision <= upTo)?.copiedTo ?? 0;
      await bucket.trim(key, Math.min(kept - 1, Math.max(upTo, copiedTo)), { erase: true });
    }),
  );
}

/** No other actor has the UID of a log, so it also loses what was written later. */
async function eraseLog(erasure: Erasure, head: string): Promise<void> {
  const all = { ...erasure, upTo: Infinity };
  const pages = new Set<string>();
  const filter = `${pagesPlural(idOfKey(head))}._.*`;
  if (!(await erasure.bucket.get(head, { confirmed: true }))) return;
  await untilCurrent(headersAfter(erasure.bucket, 0, { filter }), ({ key }) => void pages.add(key));
  await eraseKeys(all, pages);
  await eraseKeys(all, [head]);
}

/** A page outside the stored ranges is next to one, or in the recent log. Numbers start again when all have expired. */
async function requestPages(bucket: Bucket, id: ActorId, holders: readonly Tombstone[]): Promise<string[]> {
  const keyAt = (page: number) => keyOf(pageId(id, page));
  const found = new Set<number>();
  const extend = async (from: number, step: number) => {
    for (let page = from; page >= 0 && !found.has(page) && (await bucket.get(keyAt(page))); page += step)
      found.add(page);
  };
  const ranges = holders.flatMap(({ outcomes }) => outcomes?.receipts?.pages ?? []);
  for (const { first, last } of ranges) for (let page = first; page <= last; page += 1) found.add(page);
  for (const first of new Set(ranges.map((range) => range.first))) await extend(first - 1, -1);
  for (const last of new Set([-1, ...ranges.map((range) => range.last)])) await extend(last + 1, 1);
  return [...found].map(keyAt);
}

function indexEntries(rules: IndexRules, key: string, versions: readonly ActorRecord[]): string[] {
  if (!isIndexed(key)) return [];
  const terms = versions.flatMap((record) => Object.keys(indexedOf(rules, pluralOf(key), record).terms));
  return terms.map((term) => entryKey(term, key));
}

/** A page is written once more before its deletion, so those that compaction has not reached are in the recent log. */
async function unnamedPages({ bucket, search }: Erasure, id: ActorId) {
  const after = (await readMark(bucket)).compactedRevision;
  const ofGroups = async (of: 'heads' | 'inputs') => {
    const keys: string[] = [];
    for (let group = 0; group < PAGE_GROUPS; group += 1) {
      const range = { filter: `${groupPlural(of, group)}._.*`, after, ownersOf: ownerOfLogKey };
      keys.push(...(await search.find(range, keyOf(id))));
    }
    return keys;
  };
  const withoutNumber = (key: string) => idOfKey(key).name.replace(/\d+$/, '');
  const requests = {
    filter: `${PAGES}._.*`,
    after,
    headersOnly: true,
    ownersOf: ({ key }: Entry) => [withoutNumber(key)],
  };
  const ofRequests = await search.find(requests, withoutNumber(keyOf(pageId(id, 0))));
  const heads = await ofGroups('heads');
  const next = await currentLog(bucket, id);
  const spared = next && keyOf(headId(next));
  return {
    heads: heads.filter((head) => head !== spared),
    others: [...ofRequests, ...(await ofGroups('inputs'))],
  };
}

function ownerOfLogKey(entry: Entry): string[] {
  const [plural = '', namespace = ''] = idOfKey(entry.key).name.split('/');
  const name = recordIn(entry)?.object.spec?.actor;
  return typeof name === 'string' ? [keyOf({ plural, namespace, name })] : [];
}
