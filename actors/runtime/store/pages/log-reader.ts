// Reads a range of an actor's log from its record and its pages. The cost depends on the range, not on the log.

import {
  generationOf,
  isSameLog,
  type LogQuery,
  type LogRange,
  logGone,
  logUid,
  MAX_RANGE_ENTRIES,
  selectedPositions,
  withNext,
} from '../../../../messaging/actor-log.ts';
import { keyOf } from '../../../../messaging/identity.ts';
import type { Bucket, World } from '../../../../messaging/ports.ts';
import { firstKeptPosition } from '../../../../migrations/records/trimmed-logs.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { EpochBucket } from '../epoch.ts';
import {
  blockStart,
  blocksOf,
  type CommittedLog,
  currentLog,
  LOG_BLOCK,
  lastPaged,
  readBlock,
} from './log-pages.ts';
import { positionsOf, type Run, runAt, slotIn } from './log-runs.ts';
import { PARALLEL_PAGES } from './pages.ts';

const MAX_RANGE_BYTES = 256 * 1024;

type Entries = LogRange['entries'][number][];

interface LogSource {
  readonly bucket: EpochBucket;
  readonly view: { readonly epoch: number };
  readonly world: World;
}

class MissingSlot extends Error {
  readonly slot: number;

  constructor(slot: number) {
    super();
    this.slot = slot;
  }
}

/** Errors: `GONE` if the UID is of another log; `INTERNAL` if the store has lost a page; those of the store. */
export async function readLog(host: LogSource, of: CommittedLog, query: LogQuery): Promise<LogRange> {
  try {
    return await readRange(host, of, query);
  } catch (error) {
    if (!(error instanceof MissingSlot)) throw error;
    const current = await currentLog(host.bucket, of.id);
    if (current?.uid !== of.uid) throw logGone(of.id);
    if (current.log.first > Math.max(error.slot, of.log.first)) return readLog(host, current, query);
    throw new TroupeError(
      'INTERNAL',
      `the store has lost entry ${error.slot} of the log of "${keyOf(of.id)}"`,
    );
  }
}

async function readRange(
  { bucket, view, world }: LogSource,
  of: CommittedLog,
  query: LogQuery,
): Promise<LogRange> {
  const { last, generation } = positionsOf(of.log);
  const uid = logUid(of.uid, Math.max(view.epoch, bucket.epoch?.revision ?? 0), generation);
  const known = generationOf(query.uid ?? uid);
  if (!isSameLog(query.uid ?? uid, uid) || known > generation) throw logGone(of.id);
  const slots = new Slots(bucket, of);
  const first = of.log.positions ? await slots.firstPosition() : of.log.first;
  const kept = known < generation ? await slots.lastKeptSince(known, first) : Infinity;
  const isBackward = query.last !== undefined;
  // A reader that goes forward has no entry beyond `after`.
  const hasDropped = kept < (isBackward ? Infinity : (query.after ?? Infinity));
  const log = { uid, first, last, ...(hasDropped && { droppedAfter: kept }) };
  const { from, to } = selectedPositions(query, log);
  const maxBytes = Math.min(MAX_RANGE_BYTES, world.bus.maxPayloadBytes / 4);
  const entries = await slots.read(from, Math.min(to, from + MAX_RANGE_ENTRIES - 1), isBackward, maxBytes);
  return withNext(query, { ...log, entries });
}

/** The slots (log-runs.ts) of one commit. Errors: `MissingSlot`, and those of the store. */
class Slots {
  private readonly bucket: Bucket;
  private readonly of: CommittedLog;
  private readonly blocks = new Map<number, ReturnType<typeof readBlock>>();
  /** No later page is read. */
  private lastNeeded: number;

  constructor(bucket: Bucket, of: CommittedLog) {
    this.bucket = bucket;
    this.of = of;
    this.lastNeeded = lastPaged(of.log);
  }

  /** The oldest position that is not trimmed. */
  firstPosition(): number | Promise<number> {
    const { log } = this.of;
    const positions = positionsOf(log);
    const { first, runs } = positions;
    if (slotIn(runAt(runs, first), first) >= log.first) return first;
    return firstKeptPosition(positions, log.first, (slot) => this.valueIn(slot));
  }

  /** The last position that no drop since that generation has changed. Drops among trimmed entries are forgotten. */
  async lastKeptSince(generation: number, first: number): Promise<number> {
    let { runs } = positionsOf(this.of.log);
    for (let changed = Infinity; ; ) {
      changed = Math.min(changed, runs.find((run) => run.generation > generation)?.position ?? Infinity);
      const parts = runs.findLast((run) => run.generation <= generation)?.parts;
      if (!parts || changed <= first) return changed - 1;
      runs = (await this.valueIn(parts.slot)) as Run[];
    }
  }

  /** Copies of as many entries as fit, from one end of the positions. */
  async read(from: number, to: number, isBackward: boolean, maxBytes: number): Promise<Entries> {
    if (!this.of.log.positions) this.lastNeeded = Math.min(this.lastNeeded, to);
    const directed = <T>(items: T[]) => (isBackward ? items.reverse() : items);
    const starts = directed(blocksOf(from, to));
    const entries: Entries = [];
    let bytes = 0;
    // The size of the entries is not known yet, so the first reads are few.
    for (let width = 1; starts.length > 0; width = Math.min(2 * width, PARALLEL_PAGES)) {
      const reads = starts
        .splice(0, width)
        .map((start) => this.entriesAt(Math.max(from, start), Math.min(to, start + LOG_BLOCK - 1)));
      for (const entry of (await Promise.all(reads)).flatMap(directed)) {
        const text = JSON.stringify(entry);
        bytes += Buffer.byteLength(text);
        if (bytes > maxBytes && entries.length > 0) return directed(entries);
        entries.push(JSON.parse(text));
      }
      // Dropped entries do not count towards `maxBytes`, so their blocks must not add up.
      if (this.blocks.size > LOG_BLOCK) this.blocks.clear();
    }
    return directed(entries);
  }

  private async entriesAt(from: number, to: number): Promise<Entries> {
    const { runs } = positionsOf(this.of.log);
    const entries: Entries = [];
    for (let position = from; position <= to; position++) {
      let run = runAt(runs, position);
      while (run.parts) run = runAt((await this.valueIn(run.parts.slot)) as Run[], position);
      entries.push({ position, value: await this.valueIn(slotIn(run, position)) });
    }
    return entries;
  }

  private async valueIn(slot: number): Promise<unknown> {
    const { log } = this.of;
    const pages = slot > lastPaged(log) ? log.tail : await this.blockAt(blockStart(slot));
    const page = pages.findLast(({ first }) => first <= slot);
    const value = page?.entries[slot - page.first];
    if (value === undefined) throw new MissingSlot(slot);
    return value;
  }

  private blockAt(start: number): ReturnType<typeof readBlock> {
    if (!this.blocks.has(start))
      this.blocks.set(start, readBlock(this.bucket, this.of, start, this.lastNeeded));
    return this.blocks.get(start)!;
  }
}
