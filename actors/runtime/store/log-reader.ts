// Reads a range of an actor's log from its record and its pages. The cost depends on the range, not on the log.

import { type LogQuery, type LogRange, logGone, MAX_RANGE_ENTRIES } from '../../../messaging/actor-log.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { EpochBucket } from './epoch.ts';
import { blocksOf, type CommittedLog, currentLog, LOG_BLOCK, lastPaged, readBlock } from './log-pages.ts';
import { PARALLEL_PAGES } from './pages.ts';

const MAX_RANGE_BYTES = 256 * 1024;

type Entries = LogRange['entries'][number][];

interface LogSource {
  readonly bucket: EpochBucket;
  readonly view: { readonly epoch: number };
  readonly world: World;
}

/** A store that has gone back gives the positions of lost entries to others, so a log has a new UID in each epoch. */
function logUid({ bucket, view }: LogSource, actorUid: string): string {
  const epoch = Math.max(view.epoch, bucket.epoch?.revision ?? 0);
  return epoch === 0 ? actorUid : `${actorUid}_${epoch}`;
}

export function actorUidOf({ uid }: LogQuery): string | undefined {
  return uid?.split('_')[0];
}

/** Errors: `GONE` if the log has another UID; `INTERNAL` if the store has lost a page; those of the store. */
export async function readLog(host: LogSource, of: CommittedLog, query: LogQuery): Promise<LogRange> {
  const { id, log } = of;
  const uid = logUid(host, of.uid);
  if ((query.uid ?? uid) !== uid) throw logGone(id);
  const maxBytes = Math.min(MAX_RANGE_BYTES, host.world.bus.maxPayloadBytes / 4);
  const found = await readEntries(host.bucket, of, query, maxBytes);
  if (typeof found !== 'number') return { uid, first: log.first, last: log.last, entries: found };
  const current = await currentLog(host.bucket, id);
  if (current?.uid !== of.uid) throw logGone(id);
  if (current.log.first > found) return readLog(host, current, query);
  throw new TroupeError('INTERNAL', `the store has lost entry ${found} of the log of "${keyOf(id)}"`);
}

/** Resolves to copies of the entries, or to a position whose page is missing. */
async function readEntries(
  bucket: Bucket,
  of: CommittedLog,
  { after = 0, before = Infinity, limit = MAX_RANGE_ENTRIES, last }: LogQuery,
  maxBytes: number,
): Promise<Entries | number> {
  let [from, to] = [Math.max(of.log.first, after + 1), Math.min(of.log.last, before - 1)];
  if (last === undefined) to = Math.min(to, from + limit - 1);
  else from = Math.max(from, to - last + 1);
  const directed = <T>(items: T[]) => (last === undefined ? items : items.reverse());
  const blocks = directed(blocksOf(from, to));
  const entries: Entries = [];
  let bytes = 0;
  // The size of the entries is not known yet, so the first reads are few.
  for (let width = 1; blocks.length > 0; width = Math.min(2 * width, PARALLEL_PAGES)) {
    const reads = blocks.splice(0, width).map((start) => entriesOfBlock(bucket, of, start, from, to));
    for (const { position, value } of (await Promise.all(reads)).flatMap(directed)) {
      if (value === undefined) return position;
      const text = JSON.stringify({ position, value });
      bytes += Buffer.byteLength(text);
      if (bytes > maxBytes && entries.length > 0) return directed(entries);
      entries.push(JSON.parse(text));
    }
  }
  return directed(entries);
}

async function entriesOfBlock(
  bucket: Bucket,
  of: CommittedLog,
  start: number,
  from: number,
  to: number,
): Promise<Entries> {
  const paged = Math.min(to, lastPaged(of.log));
  const pages = [...(from <= paged ? await readBlock(bucket, of, start, paged) : []), ...of.log.tail];
  const entries: Entries = [];
  for (let position = Math.max(from, start); position <= to && position < start + LOG_BLOCK; position++) {
    const page = pages.findLast(({ first }) => first <= position);
    entries.push({ position, value: page?.entries[position - page.first] });
  }
  return entries;
}
