// The pages of actors' logs. Each is a plain record in the object bucket, so it is replicated and backed up with its
// actor. Its key has a digest of the actor's UID, and the position of its first entry.
//
// A page is committed in the actor's record before it is written to its key, and never changes. So a former owner can
// only write the same bytes, and none over a tombstone. No page crosses the end of a block of positions, so a reader
// needs no index: it follows the pages from the start of a block.
//
// A log's head names its actor. It is written before the first page and removed after the last, so that the sweep
// (log-removal.ts) finds the pages of a deleted actor.

import { NO_ENTRY } from '../../../messaging/buckets.ts';
import { type ActorId, hashOf, keyOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import { plainRecord, readPlainRecord } from './plain-records.ts';
import { type ActorRecord, encodeRecord, type LogPage, recordIn, type StoredLog } from './record.ts';

/** A filter needs the log in the first token of a key, since hosts take every second token for a namespace. */
const PREFIX = 'logpages-';
export const LOG_PAGE_KIND = 'LogPage';
/** Part of the stored format, like the number of groups. */
export const LOG_BLOCK = 16;
export const PAGE_GROUPS = 16;
export const PARALLEL_PAGES = 8;
/** Each commit writes the waiting pages again, so their writes must keep up with a burst of appends. */
const PARALLEL_WRITES = 32;
export const EMPTY_LOG: StoredLog = { first: 1, last: 0, tail: [] };

/** The log of one actor, as one of its commits has it. */
export interface CommittedLog {
  readonly id: ActorId;
  readonly uid: string;
  readonly log: StoredLog;
}

type StoredPage = Pick<LogPage, 'first' | 'entries'> & { readonly entry: Entry };

export function committedLog(id: ActorId, { object, actor }: ActorRecord): CommittedLog {
  return { id, uid: object.metadata.uid ?? '', log: actor.outgoing?.log ?? EMPTY_LOG };
}

/** Reads the actor's record with a quorum. Undefined if the actor does not exist. */
export async function currentLog(bucket: Bucket, id: ActorId): Promise<CommittedLog | undefined> {
  const stored = await readPlainRecord(bucket, id, { confirmed: true });
  return stored && committedLog(id, stored.record);
}

/** True for the key or the plural of a page or a head. */
export function isLogKey(key: string): boolean {
  return key.startsWith(PREFIX) && /^logpages-[a-z0-9]+(\.|$)/.test(key);
}

/** The sweep checks one group at a time. */
export function groupPlural(of: 'heads' | 'inputs', group: number): string {
  return `${PREFIX}${of}${group % PAGE_GROUPS}`;
}

export function pagesPlural(head: ActorId): string {
  return `${PREFIX}${sha256(head.name).slice(0, 24)}`;
}

/** `ownerOfPage` reads the names of heads and pages. */
export function headId({ id, uid }: CommittedLog): ActorId {
  return {
    plural: groupPlural('heads', hashOf(uid)),
    namespace: '',
    name: [id.plural, id.namespace, uid].join('/'),
  };
}

function pageId(of: CommittedLog, first: number): ActorId {
  return {
    plural: pagesPlural(headId(of)),
    namespace: '',
    name: [of.id.plural, of.id.namespace, first].join('/'),
  };
}

export function blockStart(position: number): number {
  return position - ((position - 1) % LOG_BLOCK);
}

/** The starts of the blocks that have the positions from `from` to `to`. */
export function blocksOf(from: number, to: number): number[] {
  const length = to < from ? 0 : (blockStart(to) - blockStart(from)) / LOG_BLOCK + 1;
  return Array.from({ length }, (_, index) => blockStart(from) + index * LOG_BLOCK);
}

export function lastOfPage({ first, entries }: Pick<LogPage, 'first' | 'entries'>): number {
  return first + entries.length - 1;
}

/** The last position that has left the record. */
export function lastPaged({ tail, last }: StoredLog): number {
  return tail[0] ? tail[0].first - 1 : last;
}

/** The pages of the block at `start`, up to the position `to` or the first one that is missing. */
export async function readBlock(
  bucket: Bucket,
  of: CommittedLog,
  start: number,
  to: number,
): Promise<StoredPage[]> {
  const pages: StoredPage[] = [];
  for (let first = start; first <= to && first < start + LOG_BLOCK; ) {
    const key = keyOf(pageId(of, first));
    const entry = (await bucket.get(key)) ?? (await bucket.get(key, { confirmed: true }));
    const entries = entry && recordIn(entry)?.object.spec?.entries;
    if (!entry || !Array.isArray(entries) || entries.length === 0) break;
    pages.push({ first, entries, entry });
    first += entries.length;
  }
  return pages;
}

/** Writes full pages of the record to their keys. It can be repeated. */
export async function writePages(bucket: Bucket, of: CommittedLog, pages: readonly LogPage[]): Promise<void> {
  if (pages[0]?.first === 1) await create(bucket, headId(of), { actor: of.id.name });
  await inParallel(pages, PARALLEL_WRITES, async (page) => {
    const overwrite = await create(bucket, pageId(of, page.first), { entries: page.entries });
    if (!overwrite) return;
    // After the store went back, a late write can have left a page of commits that were lost.
    const current = await currentLog(bucket, of.id);
    if (current?.uid !== of.uid || !current.log.tail.some((one) => sameJson(one, page)))
      throw new TroupeError('CONFLICT', `the log has other entries at position ${page.first}`);
    await overwrite();
  });
}

export function pageValue({ name }: ActorId, spec: object): Uint8Array {
  return encodeRecord(
    plainRecord({ apiVersion: 'troupe.dev/v1', kind: LOG_PAGE_KIND, metadata: { name }, spec: { ...spec } }),
  );
}

/** If the key has another value, resolves to a function that replaces it. */
async function create(
  bucket: Bucket,
  id: ActorId,
  spec: object,
): Promise<(() => Promise<number>) | undefined> {
  const write = (expected: number) => bucket.update(keyOf(id), pageValue(id, spec), expected);
  try {
    await write(NO_ENTRY);
    return undefined;
  } catch (error) {
    const entry = hasCode(error, 'STALE_REVISION') && (await bucket.get(keyOf(id), { confirmed: true }));
    if (!entry) throw error;
    if (entry.operation !== 'put' || sameJson(recordIn(entry)?.object.spec, spec)) return undefined;
    return () => write(entry.revision);
  }
}
