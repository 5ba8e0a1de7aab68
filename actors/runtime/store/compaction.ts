// Compacts the store while this host is the compactor: indexes the log and removes obsolete entries in bounded batches.
//
// A deleted object is removed in three steps. Its values go first. The store then records that they are gone, because
// nats-server can bring them back in a crash. The tombstone hides them until that record is synced and every reader has
// it, and goes last. Every step is idempotent and none removes a current value, so two concurrent compactors are safe.

import { isStoreFull } from '../../../messaging/buckets.ts';
import { isCustomPlural } from '../../../messaging/identity.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Clock, Entry, Store, World } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { type Outcomes, outcomesAtRevision } from '../ledger/outcomes.ts';
import type { RuntimeLimits } from '../limits.ts';
import { advanceMark, readMark } from './compaction-mark.ts';
import { expireMarks } from './expired-marks.ts';
import { HistoryIndex, type LogWrite, type ObsoleteEntry } from './history-index.ts';
import { ackInTombstone } from './lost-acks.ts';
import { decodeTombstone, encodeTombstone } from './record.ts';
import { DEFAULT_RETENTION, type Retention } from './retention.ts';
import { pluralOf } from './view-entry.ts';

const BATCH_ENTRIES = 1_000;
const PARALLEL_KEYS = 16;
/** A watch reads tombstones more cheaply than requests, if they are this many and at most this far apart on average. */
const DENSE_TOMBSTONES = { count: 64, revisions: 32 };
/** Writes buffered between passes. Any more are read from the store. */
const MAX_RECENT = 100_000;
/** The fraction of the quota that history may use, after subtracting current objects and other streams. */
const QUOTA_SHARE = 0.25;
const QUOTA_CHECK_MS = 10_000;
/**
 * Expiry is delayed by a tenth of the maximum age, up to this limit, so that one compaction mark covers many entries.
 */
const MAX_SLACK_MS = 60_000;
/** Recording removals reads every older entry. So it waits for as many tombstones, or for this long per entry. */
const RECORD_MS_PER_ENTRY = 10;

export interface CompactionOptions {
  readonly world: Pick<World, 'clock' | 'store'>;
  readonly limits: RuntimeLimits;
  /** The kind whose old values are secret. They are erased at once, whatever the retention policy. */
  readonly secretPlural: string;
}

export class Compaction {
  readonly index: HistoryIndex;
  private readonly bucket: Bucket;
  private readonly clock: Clock;
  private readonly store: Store;
  private readonly limits: RuntimeLimits;
  private readonly stopping = new AbortController();
  private readonly recent: LogWrite[] = [];
  private recentBytes = 0;
  private quota = { bytes: Number.POSITIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY };
  private readonly recording = { isRunning: false, entries: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(
    bucket: Bucket,
    { world: { clock, store }, limits, secretPlural }: CompactionOptions,
    secretsOnly: boolean,
  ) {
    this.bucket = bucket;
    this.clock = clock;
    this.store = store;
    this.limits = limits;
    this.index = new HistoryIndex(`${secretPlural}.`, secretsOnly);
  }

  get hasQuota(): boolean {
    return Number.isFinite(this.quota.bytes);
  }

  stop(): void {
    this.stopping.abort();
  }

  /** Returns true if writes fill the quota so fast that the next pass should start now. */
  observe(write: LogWrite): boolean {
    if (this.recent.length < MAX_RECENT) this.recent.push(write);
    this.recentBytes += write.sizeBytes ?? 0;
    return this.recentBytes > this.quota.bytes / 4;
  }

  /**
   * Indexes the log up to `revision` and removes one batch from each queue. Resolves to true if more may be due. The
   * `urgent` queue has the entries that are removed regardless of retention.
   */
  async pass(revision: number, retention: Retention | undefined): Promise<boolean> {
    const { index, limits } = this;
    this.recentBytes = 0;
    for (const write of this.recent.splice(0)) if (write.revision === index.revision + 1) index.add(write);
    if (index.revision < revision) await this.scan();
    const urgent = this.olderThan(index.urgent, limits.secretHistoryMs);
    if (urgent.length > 0) await this.trimEach(urgent);
    index.urgent.splice(0, urgent.length);
    const removed = retention ? (await this.removeValues(retention)) + (await this.removeTombstones()) : 0;
    return urgent.length + removed > 0;
  }

  /** Runs beside the passes, since it takes long in a large store. The first run also removes revived entries. */
  async recordRemovals(): Promise<void> {
    const { bucket, clock, index, recording } = this;
    const { length: count } = index.unrecorded;
    const waitedMs = clock.monotonic() - recording.atMs;
    const isWorthwhile = count >= recording.entries || waitedMs >= recording.entries * RECORD_MS_PER_ENTRY;
    const isDue = count > 0 && isWorthwhile && waitedMs >= this.limits.tombstoneGraceMs / 10;
    if (!bucket.recordRemovals || recording.isRunning || (!isDue && Number.isFinite(waitedMs))) return;
    recording.isRunning = true;
    try {
      const revision = index.unrecorded.at(-1)?.revision ?? (await readMark(bucket)).tombstoneRevision;
      const keys = new Set(index.unrecorded.slice(0, count).map(({ key }) => key));
      recording.entries = (await bucket.recordRemovals(revision, keys)) - count;
      index.recorded(count, clock.monotonic());
    } finally {
      recording.isRunning = false;
      recording.atMs = clock.monotonic();
    }
  }

  private async scan(): Promise<void> {
    const { bucket, clock, index } = this;
    const fromRevision = Math.max(index.revision + 1, (await bucket.usage()).firstRevision);
    const filter = index.secretsOnly ? `${index.secretPrefix}>` : undefined;
    for await (const event of bucket.watch({ fromRevision, filter, signal: this.stopping.signal })) {
      if (event.type === 'current') {
        index.revision = Math.max(index.revision, event.revision);
        return;
      }
      const { key, revision, operation, value, createdAt } = event.entry;
      const atMs = clock.monotonic() - Math.max(0, clock.now() - createdAt);
      index.add({ key, revision, atMs, sizeBytes: operation === 'put' ? value.length : undefined });
    }
  }

  private async removeValues(retention: Retention): Promise<number> {
    const { maxAgeMs = Number.POSITIVE_INFINITY, maxBytes = DEFAULT_RETENTION.maxBytes } = retention;
    const { bucket, clock, index } = this;
    const quotaBytes = await this.quotaBytes();
    const budget = Math.min(maxBytes, quotaBytes);
    const isOver = index.historyBytes > budget;
    if (!isOver && !this.isOverdue(index.history, maxAgeMs)) return 0;
    const batch = index.expired(clock.monotonic() - maxAgeMs, isOver ? budget * 0.75 : budget, BATCH_ENTRIES);
    const values = batch.filter(({ obsoletedBy, revision }) => obsoletedBy !== revision);
    const last = batch.at(-1)!;
    const compactedAt = Math.ceil(clock.now() - (clock.monotonic() - last.sinceMs));
    const mark = { compactedRevision: last.obsoletedBy, compactedAt };
    try {
      await advanceMark(bucket, mark);
    } catch (error) {
      if (!isStoreFull(error) && index.historyBytes <= quotaBytes) throw error;
      // An account that is over its quota rejects the mark too. Views stay correct, since no tombstone is removed here.
      await this.remove(values);
      await advanceMark(bucket, mark);
    }
    await this.remove(values);
    index.compacted(batch.length);
    if (!bucket.recordRemovals) index.recorded(index.unrecorded.length, clock.monotonic());
    return batch.length;
  }

  private async removeTombstones(): Promise<number> {
    const { tombstones } = this.index;
    if (!this.isOverdue(tombstones, this.limits.tombstoneGraceMs)) return 0;
    const batch = this.olderThan(tombstones, this.limits.tombstoneGraceMs);
    await advanceMark(this.bucket, { tombstoneRevision: batch.at(-1)!.revision });
    const unneeded = new Set(batch);
    const custom = batch.filter(({ key }) => isCustomPlural(pluralOf(key)));
    const read = await this.readIfDense(custom);
    await inParallel(custom, PARALLEL_KEYS, async (entry) => {
      this.stopping.signal.throwIfAborted();
      const stored = read.get(entry.revision) ?? (await this.bucket.getRevision(entry.key, entry.revision));
      if (stored && (await this.isTombstoneNeeded(stored))) unneeded.delete(entry);
    });
    await this.remove([...unneeded]);
    for (const entry of unneeded) this.index.tombstoneRemoved(entry);
    return tombstones.splice(0, batch.length).length;
  }

  private async readIfDense(tombstones: readonly ObsoleteEntry[]): Promise<Map<number, Entry>> {
    const read = new Map<number, Entry>();
    const { length } = tombstones;
    const [from, to] = [tombstones[0]?.revision ?? 0, tombstones.at(-1)?.revision ?? 0];
    if (length < DENSE_TOMBSTONES.count || to - from > length * DENSE_TOMBSTONES.revisions) return read;
    const fromRevision = Math.max(from, (await this.bucket.usage()).firstRevision);
    for await (const event of this.bucket.watch({ fromRevision, signal: this.stopping.signal })) {
      if (event.type === 'current' || event.entry.revision > to) break;
      if (event.entry.operation === 'delete') read.set(event.entry.revision, event.entry);
    }
    return read;
  }

  /** A tombstone with outcomes stays until a newer one drops them. */
  private async isTombstoneNeeded({ key, revision, value }: Entry): Promise<boolean> {
    const table = outcomesAtRevision(decodeTombstone(value).outcomes, revision);
    if (table?.marks) await expireMarks(this.bucket, jetStreamOf(this.store), { key, revision }, table);
    else if (table?.deliveries) await ackInTombstone(this.bucket, { key, revision }, table);
    if (table?.marks ?? table?.deliveries?.senders) return true;
    const hasReceipts = (table?.receipts?.until ?? 0) > this.clock.now();
    if (hasReceipts) await this.renewTombstone(key, revision, table!);
    return hasReceipts;
  }

  /** The newer tombstone is checked again after its grace period. */
  private async renewTombstone(key: string, revision: number, table: Outcomes): Promise<void> {
    const value = encodeTombstone({ outcomes: { ...table, current: { isOutcomeOnly: true } } });
    await this.bucket.delete(key, revision, undefined, value).catch((error: unknown) => {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    });
  }

  private async quotaBytes(): Promise<number> {
    const atMs = this.clock.monotonic();
    if (atMs - this.quota.atMs >= QUOTA_CHECK_MS) {
      const { freeBytes = Number.POSITIVE_INFINITY } = await this.bucket.usage();
      this.quota = { bytes: (freeBytes + this.index.historyBytes) * QUOTA_SHARE, atMs };
    }
    return this.quota.bytes;
  }

  private isOverdue([oldest]: readonly ObsoleteEntry[], ageMs: number): boolean {
    const slackMs = Math.min(ageMs / 10, MAX_SLACK_MS);
    return oldest !== undefined && this.clock.monotonic() - oldest.sinceMs > ageMs + slackMs;
  }

  private olderThan(queue: readonly ObsoleteEntry[], ageMs: number): ObsoleteEntry[] {
    const untilMs = this.clock.monotonic() - ageMs;
    const end = queue.findIndex(({ sinceMs }, at) => sinceMs > untilMs || at === BATCH_ENTRIES);
    return queue.slice(0, end < 0 ? undefined : end);
  }

  private remove(batch: readonly ObsoleteEntry[]): Promise<void> {
    this.stopping.signal.throwIfAborted();
    return this.bucket.trimAll?.(batch) ?? this.trimEach(batch);
  }

  private trimEach(batch: readonly ObsoleteEntry[]): Promise<void> {
    const newest = new Map(batch.map(({ key, revision }) => [key, revision]));
    return inParallel([...newest], PARALLEL_KEYS, ([key, revision]) => {
      this.stopping.signal.throwIfAborted();
      return this.bucket.trim(key, revision, { erase: this.index.isSecret(key) });
    });
  }
}
