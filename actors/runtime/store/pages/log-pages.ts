// The pages (pages.ts) of actors' logs. A key has a digest of the actor's UID, and the position of the first entry.
// Pages, their writer and their removal count dropped entries too: their positions are slots (log-runs.ts).
//
// A page is committed in the actor's record before it is written to its key, and never changes. So a former owner can
// only write the same bytes, and none over a tombstone. No page crosses the end of a block of positions, so a reader
// needs no index: it follows the pages from the start of a block.
//
// A log's head names its actor. It is written before the first page and removed after the last, so that the sweep
// (log-removal.ts) finds the pages of a deleted actor.

import { type ActorId, hashOf } from '../../../../messaging/identity.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../../messaging/ports.ts';
import { sha256 } from '../../../../messaging/system/digest.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { sameJson } from '../../../../schemas/json.ts';
import { readPlainRecord, writePlainRecord } from '../record/plain-records.ts';
import { type ActorRecord, recordIn } from '../record/record.ts';
import type { LogPage, StoredLog } from './log-runs.ts';
import { createPage, groupPlural, LOG_PREFIX, pageIn, pageRecord, readPage } from './pages.ts';

/** Part of the stored format. */
export const LOG_BLOCK = 16;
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

export function pagesPlural(head: ActorId): string {
  return `${LOG_PREFIX}${sha256(head.name).slice(0, 24)}`;
}

export function headId({ id, uid }: CommittedLog): ActorId {
  return pageIn(groupPlural('heads', hashOf(uid)), id, uid);
}

function pageId(of: CommittedLog, first: number): ActorId {
  return pageIn(pagesPlural(headId(of)), of.id, first);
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
    const entry = await readPage(bucket, pageId(of, first));
    const entries = entry && recordIn(entry)?.object.spec?.entries;
    if (!entry || !Array.isArray(entries) || entries.length === 0) break;
    pages.push({ first, entries, entry });
    first += entries.length;
  }
  return pages;
}

/** Writes full pages of the record to their keys. It can be repeated. */
export async function writePages(bucket: Bucket, of: CommittedLog, pages: readonly LogPage[]): Promise<void> {
  if (pages[0]?.first === 1) await createPage(bucket, headId(of), { actor: of.id.name });
  await inParallel(pages, PARALLEL_WRITES, async (page) => {
    const id = pageId(of, page.first);
    const spec = { entries: page.entries };
    const found = await createPage(bucket, id, spec);
    if (found?.operation !== 'put' || sameJson(recordIn(found)?.object.spec, spec)) return;
    // After the store went back, a late write can have left a page of commits that were lost.
    const current = await currentLog(bucket, of.id);
    if (current?.uid !== of.uid || !current.log.tail.some((one) => sameJson(one, page)))
      throw new TroupeError('CONFLICT', `the log has other entries at position ${page.first}`);
    await writePlainRecord(bucket, id, pageRecord(id, spec), found.revision);
  });
}
