// Copies the oldest entries to the end of the log, so that its start can advance (docs/decisions/0099-cleaner.md).
//
// nats-server tracks every removed message between a stream's first and last sequence, and one old record holds the
// first sequence. The cleaner walks the part of the log that compaction has finished. Each entry there is one of these:
//
//   The newest of its key              It is copied with a compare-and-set, so a concurrent write or deletion wins.
//   Replaced after that part           It is history or an original, which compaction removes when it is due.
//   Replaced within that part          Its removal has failed or was undone by a crash, so it is removed again.
//
// The cleaner never removes a current value, and stores no progress. So it can stop at any point, and two are safe.
import { isStoreFull } from '../../../../messaging/buckets.ts';
import { positionOf } from '../../../../messaging/copies.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { BucketUsage, Entry, World } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import { headersAfter } from '../bucket-reads.ts';
import { type Room, roomForOriginals } from './cleaner-room.ts';
import type { Compaction } from './compaction.ts';
import { readMark } from './compaction-mark.ts';
import { OVERHEAD_BYTES } from './history-index.ts';
import type { Losses } from './losses.ts';
import { type ManagedBucket, RESERVE_KEY } from './reserve.ts';
import { CLEANER_LIMITS, isAged } from './store-age.ts';

const STEP_MS = 1_000;
/** The pause after a step that found nothing to do, unless there are `BUSY_WRITES` meanwhile, and after a failure. */
const IDLE_MS = 10_000;
const BUSY_WRITES = 1_000;
/** A step takes a tenth as many entries as were written since the last one, within these limits. */
const STEP = { minEntries: 200, maxEntries: 2_000, bytes: 4 * 2 ** 20 };
/** The originals that may wait for their removal. cleaner-room.ts limits their size. */
const MAX_ORIGINALS = 100_000;
/** A refused copy shows how much space was free. That limits the room for this long. */
const REFUSAL_MS = 3_600_000;
const PARALLEL_KEYS = 32;
/** The longest pause before it walks again over entries that have stayed. */
const REWALK_MS = 60_000;
const REPORT_MS = 3_600_000;

export interface CleanerHost {
  readonly world: Pick<World, 'bus' | 'clock' | 'trace'>;
  readonly bucket: ManagedBucket;
  readonly losses: Pick<Losses, 'bytes' | 'needsCleaning'>;
}

export class Cleaner {
  private readonly host: CleanerHost;
  private readonly compaction: Compaction;
  /** The log starts at this revision or later. */
  private firstRevision: number;
  private walk = { after: 0, startedAt: 0 };
  private lastStep = { atMs: Number.NEGATIVE_INFINITY, revision: 0, isIdle: false };
  /** While the check for losses waits: the revision at which it began to, so that it gets one copy of each key. */
  private demandedUpTo = 0;
  private lastCopy = 0;
  private refusal = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  private isRunning = false;
  private failures = 0;
  private readonly reportedAt = new Map<string, number>();

  /** It stops with `compaction`. */
  constructor(host: CleanerHost, compaction: Compaction) {
    this.host = host;
    this.compaction = compaction;
    this.firstRevision = host.bucket.epoch?.revision ?? 0;
  }

  /** Call it regularly. It sends no request while the log is short. Never rejects. */
  async stepIfDue(): Promise<void> {
    const { bucket, world } = this.host;
    const { revision } = this.compaction.index;
    if (this.isRunning || !bucket.copy || revision - this.firstRevision <= CLEANER_LIMITS.removed) return;
    // The originals of the last step count against the room only once the index has their copies.
    if (revision < this.lastCopy) return;
    const atMs = world.clock.monotonic();
    const writes = revision - (this.lastStep.revision || revision);
    const mayRest = this.failures > 0 || (this.lastStep.isIdle && writes < BUSY_WRITES);
    if (atMs - this.lastStep.atMs < (mayRest ? IDLE_MS : STEP_MS)) return;
    this.isRunning = true;
    this.lastStep = { atMs, revision, isIdle: true };
    try {
      this.lastStep.isIdle = !(await this.step(writes));
      this.failures = 0;
    } catch (error) {
      if (isStoreFull(error)) this.refusal = { bytes: this.compaction.index.originalBytes, atMs };
      // One failure is usual during a leader election.
      if (++this.failures > 1 || isStoreFull(error))
        this.report('cleaning the store failed', { message: String(error) });
    }
    this.isRunning = false;
  }

  private shouldClean(usage: BucketUsage): boolean {
    const { bytes, needsCleaning } = this.host.losses;
    if (!isAged(usage) && !needsCleaning) return false;
    // A copy of an outdated value would replace the newer one on the intact replicas.
    if (bytes > 0 && !needsCleaning && (usage.replicas ?? 1) > 1) {
      this.report('the store is not cleaned while its server reports lost messages');
      return false;
    }
    return true;
  }

  /** Resolves to false if there was nothing to do. */
  private async step(writes: number): Promise<boolean> {
    const { bucket, world } = this.host;
    const { compaction } = this;
    const usage = await bucket.usage();
    this.firstRevision = usage.firstRevision;
    this.demandedUpTo = this.host.losses.needsCleaning ? this.demandedUpTo || compaction.index.revision : 0;
    if (!this.shouldClean(usage)) return false;
    const { compactedRevision } = await readMark(bucket);
    const finished = Math.min(compactedRevision, compaction.cursor()?.after ?? 0);
    // A key is copied at most once in this many writes, also if the history alone exceeds the limits.
    const dueUpTo = compaction.index.revision - CLEANER_LIMITS.perKept * usage.keys;
    const upTo = Math.min(finished, Math.max(dueUpTo, this.demandedUpTo));
    const maxEntries = Math.min(STEP.maxEntries, Math.max(STEP.minEntries, writes / 10));
    const room = this.roomOfStep(usage);
    if (!room) return false;
    const { headers, end } = await this.readOldest(upTo, maxEntries, room);
    const keys = [...new Set(headers.map(({ key }) => key))];
    const oldest = new Map(headers.toReversed().map((header) => [header.key, header.revision]));
    await inParallel(keys, PARALLEL_KEYS, (key) => this.clean(key, oldest.get(key)!, end, finished));
    this.walk.after = end;
    const nowMs = world.clock.monotonic();
    if (end >= upTo && compaction.index.originals.length === 0 && nowMs - this.walk.startedAt > REWALK_MS)
      this.walk = { after: 0, startedAt: nowMs };
    return headers.length > 0;
  }

  /** Undefined until some originals are removed. */
  private roomOfStep(usage: BucketUsage): Room | undefined {
    const { bucket, world } = this.host;
    const { originals, originalBytes } = this.compaction.index;
    const wasRefused = world.clock.monotonic() - this.refusal.atMs < REFUSAL_MS;
    const room = roomForOriginals({
      usage,
      freeDiskBytes: bucket.freeDiskBytes(),
      refusedAtBytes: wasRefused ? this.refusal.bytes : Number.POSITIVE_INFINITY,
      maxPayloadBytes: world.bus.maxPayloadBytes,
    });
    const leftBytes = room.bytes - originalBytes;
    if (leftBytes < 0 || originals.length >= MAX_ORIGINALS) return undefined;
    const singleBytes = originals.length > 0 ? leftBytes : room.singleBytes;
    return { bytes: Math.min(STEP.bytes, leftBytes), singleBytes };
  }

  /** The next headers of the walk, which are all up to `end`. */
  private async readOldest(upTo: number, maxEntries: number, room: Room) {
    const after = Math.max(this.walk.after, this.firstRevision - 1);
    const headers: Entry[] = [];
    if (after >= upTo) return { headers, end: after };
    let bytes = 0;
    for await (const event of headersAfter(this.host.bucket, after, { signal: this.compaction.stopped })) {
      if (event.type === 'current' || event.entry.revision > upTo) break;
      const { key, revision, value, sizeBytes = value.length } = event.entry;
      bytes += sizeBytes + key.length + OVERHEAD_BYTES;
      if (bytes > (headers.length > 0 ? room.bytes : room.singleBytes)) {
        if (headers.length === 0 && this.compaction.index.originals.length === 0)
          this.report('the store is not cleaned while it is nearly full: free space, or raise its limit');
        return { headers, end: revision - 1 };
      }
      if (headers.push(event.entry) >= maxEntries) return { headers, end: revision };
    }
    return { headers, end: upTo };
  }

  /** The key has an entry at `position`. */
  private async clean(key: string, position: number, upTo: number, finished: number): Promise<void> {
    const { bucket } = this.host;
    const { index, stopped } = this.compaction;
    stopped.throwIfAborted();
    if (key === RESERVE_KEY) return bucket.renewReserve(position);
    const newest = await bucket.get(key);
    if (!newest) return;
    if (positionOf(newest) > position) await this.removeLeftovers(key, position, finished);
    // A leader that has lost the key's last write would pass the compare-and-set.
    if (positionOf(newest) > upTo || index.lastWriteOf(key) > positionOf(newest)) return;
    stopped.throwIfAborted();
    await this.copy(newest);
  }

  /** A record near the payload limit has no room for another header. Without terms, the indexer reads the record. */
  private async copy(entry: Entry): Promise<void> {
    try {
      const position = await this.host.bucket.copy!(entry);
      this.lastCopy = Math.max(this.lastCopy, position);
    } catch (error) {
      if (hasCode(error, 'STALE_REVISION')) return;
      if (!hasCode(error, 'TOO_LARGE')) throw error;
      if (entry.terms) return this.copy({ ...entry, terms: undefined });
      this.report('a record is too large for the cleaner to copy', {
        key: entry.key,
        message: error.message,
      });
    }
  }

  private async removeLeftovers(key: string, position: number, finished: number): Promise<void> {
    const { bucket } = this.host;
    let kept = position;
    for (let next = await bucket.next!(key, kept + 1); next && next.revision <= finished; ) {
      kept = next.revision;
      next = await bucket.next!(key, kept + 1);
    }
    if (kept > position) await bucket.trim(key, kept - 1, { erase: this.compaction.index.isSecret(key) });
  }

  private report(text: string, fields?: Record<string, unknown>): void {
    const { clock, trace } = this.host.world;
    const sinceMs = clock.monotonic() - (this.reportedAt.get(text) ?? Number.NEGATIVE_INFINITY);
    if (this.compaction.stopped.aborted || sinceMs < REPORT_MS) return;
    this.reportedAt.set(text, clock.monotonic());
    trace.log('warn', text, fields);
  }
}
