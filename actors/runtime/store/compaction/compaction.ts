// Compacts the store while this host is the compactor: indexes the log and removes obsolete entries in bounded batches.
//
// A deleted object is removed in three steps. Its values go first. The store then records that they are gone, because
// nats-server can bring them back in a crash. The tombstone hides them until that record is synced and every reader has
// it, and goes last. Every step is idempotent and none removes a current value, so two concurrent compactors are safe.

import { isStoreFull } from '../../../../messaging/buckets.ts';
import { isCustomPlural } from '../../../../messaging/identity.ts';
import { jetStreamOf } from '../../../../messaging/jetstream.ts';
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Clock, Entry, Store, World } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import { type Outcomes, outcomesAtRevision } from '../../ledger/outcomes.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { headersAfter, untilCurrent } from '../bucket-reads.ts';
import type { Checkpoint, CompactionCursor } from '../index/index-checkpoint.ts';
import { pageKindOf } from '../pages/pages.ts';
import { ackInTombstone } from '../record/lost-acks.ts';
import { decodeTombstone, encodeTombstone } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import { advanceMark, readMark } from './compaction-mark.ts';
import { EarlierHistory } from './earlier-history.ts';
import { expireMarks } from './expired-marks.ts';
import { HistoryIndex, logWrite, type ObsoleteEntry } from './history-index.ts';
import {
  batchOf,
  EXCESS_LIMITS,
  isWorthWaiting,
  LARGE_BATCH,
  purgesOf,
  SMALL_BATCH,
} from './removal-batch.ts';
import { DEFAULT_RETENTION, type Retention } from './retention.ts';
import { CLEANER_LIMITS } from './store-age.ts';

const PARALLEL_KEYS = 16;
/** A watch reads tombstones more cheaply than requests, if they are this many and at most this far apart on average. */
const DENSE_TOMBSTONES = { count: 64, revisions: 32 };
/** The old entries that a store may have beyond its known history, such as the padding of the reserve. */
const UNTRACKED_ENTRIES = 32;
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
  private earlier: EarlierHistory | undefined;
  /** True until the old secret values from before the checkpoint are found. */
  private lacksSecrets: boolean;
  /** True if it continues from a cursor, and has not yet compared that with the store. */
  private isUnverified: boolean;
  /** The newest write whose obsolete entry it has removed, of the values and of the tombstones. */
  private readonly removed = { values: 0, tombstones: 0 };
  /** The newest write that it has observed. */
  private witness: Entry | undefined;
  /** Since when the history has exceeded its size. */
  private overSinceMs: number | undefined;
  private recentBytes = 0;
  private quota = { bytes: Number.POSITIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY };
  private readonly recording = { isRunning: false, entries: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(
    bucket: Bucket,
    { world: { clock, store }, limits, secretPlural }: CompactionOptions,
    secretsOnly: boolean,
    checkpoint?: Checkpoint,
  ) {
    this.bucket = bucket;
    this.clock = clock;
    this.store = store;
    this.limits = limits;
    const cursor = secretsOnly ? undefined : checkpoint?.compaction;
    const start = (secretsOnly ? checkpoint?.revision : cursor?.readTo) ?? 0;
    this.index = new HistoryIndex(`${secretPlural}.`, secretsOnly, start);
    this.lacksSecrets = start > 0;
    this.isUnverified = cursor !== undefined;
    if (cursor && cursor.after < start) this.earlier = new EarlierHistory(cursor, this.index.secretPrefix);
  }

  get hasQuota(): boolean {
    return Number.isFinite(this.quota.bytes);
  }

  get stopped(): AbortSignal {
    return this.stopping.signal;
  }

  stop(): void {
    this.stopping.abort();
  }

  /** Takes each header in order. Returns true if writes fill the quota so fast that the next pass should start now. */
  observe(entry: Entry, isLive: boolean): boolean {
    this.index.add(logWrite(entry, this.clock, isLive));
    this.witness = entry;
    this.recentBytes += entry.sizeBytes ?? entry.value.length;
    return this.recentBytes > this.quota.bytes / 4;
  }

  /** Where the next compactor continues. Undefined without a retention policy. */
  cursor(): CompactionCursor | undefined {
    const { clock, index } = this;
    if (index.secretsOnly) return undefined;
    const { revision: readTo, history, originals, tombstones, unrecorded } = index;
    const rest = this.earlier?.rest;
    const before = ([oldest]: readonly ObsoleteEntry[]) => (oldest ? oldest.obsoletedBy - 1 : readTo);
    const valuesAfter = Math.min(before(history), before(originals), rest?.after ?? readTo);
    const ageMs = history[0] ? clock.monotonic() - history[0].sinceMs : 0;
    return {
      after: Math.min(valuesAfter, before(tombstones), before(unrecorded)),
      readTo,
      removedTo: Math.max(valuesAfter, rest?.removedTo ?? 0),
      entries: history.length + originals.length + (rest?.entries ?? 0),
      bytes: this.historyBytes,
      since: Math.ceil(Math.min(clock.now() - ageMs, rest?.since ?? Number.POSITIVE_INFINITY)),
    };
  }

  /** True if a compactor that continued from `cursor` would repeat work. */
  hasPassed(cursor: CompactionCursor | undefined): boolean {
    if (!cursor) return !this.index.secretsOnly;
    // No cursor passes an original that still waits.
    const limit = this.index.originals[0]?.obsoletedBy ?? Number.POSITIVE_INFINITY;
    const { values, tombstones } = this.removed;
    return Math.min(values, limit) > cursor.removedTo + 1 || Math.min(tombstones, limit) > cursor.after + 1;
  }

  /**
   * True if the store has more old entries than the cursor accounts for, as after a crash that undid removals. Only
   * a compaction from the start of the log finds them. It checks once.
   */
  async hasUntrackedHistory(): Promise<boolean> {
    const { bucket, index } = this;
    if (!this.isUnverified) return false;
    const { entries, keys } = await bucket.usage();
    const unread = (await bucket.lastRevision()) - index.revision;
    this.isUnverified = false;
    return entries - keys > this.cursor()!.entries + index.urgent.length + unread + UNTRACKED_ENTRIES;
  }

  private get historyBytes(): number {
    return this.index.historyBytes + (this.earlier?.rest.bytes ?? 0);
  }

  /**
   * Indexes the log up to `revision` and removes one batch from each queue. Resolves to true if more may be due. The
   * `urgent` queue has the entries that are removed regardless of retention. Tombstones after `tombstoneLimit` stay.
   */
  async pass(
    revision: number,
    retention: Retention | undefined,
    tombstoneLimit = Number.POSITIVE_INFINITY,
  ): Promise<boolean> {
    const { index } = this;
    this.recentBytes = 0;
    if (this.lacksSecrets) await this.findSecrets();
    if (index.revision < revision) await this.scan(index);
    const urgent = index.urgent.length > 0 ? await this.removeUrgent() : 0;
    const originals = index.originals.length > 0 ? await this.removeDueOriginals() : 0;
    const removed = retention
      ? (await this.removeValues(retention)) + (await this.removeTombstones(tombstoneLimit))
      : 0;
    return urgent + originals + removed > 0;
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

  private async scan(index: HistoryIndex): Promise<void> {
    const filter = index.secretsOnly ? `${index.secretPrefix}>` : undefined;
    const headers = headersAfter(this.bucket, index.revision, { filter, signal: this.stopping.signal });
    const revision = await untilCurrent(headers, (entry) => index.add(logWrite(entry, this.clock)));
    index.revision = Math.max(index.revision, revision);
  }

  private async findSecrets(): Promise<void> {
    const secrets = new HistoryIndex(this.index.secretPrefix, true);
    await this.scan(secrets);
    for (const entry of secrets.urgent) this.index.urgent.push(entry);
    this.index.urgent.sort((left, right) => left.obsoletedBy - right.obsoletedBy);
    this.lacksSecrets = false;
  }

  /** Resolves to false if no earlier history is due. */
  private async readEarlier(earlier: EarlierHistory, isOver: boolean, maxAgeMs: number): Promise<boolean> {
    const { bucket, clock } = this;
    const { after, removedTo, since } = earlier.rest;
    if (!isOver && after >= removedTo && clock.now() - since <= maxAgeMs) return false;
    await earlier.readPage({ bucket, clock, signal: this.stopping.signal }, (page, originals) => {
      this.index.originals = [...originals, ...this.index.originals].sort(
        (left, right) => left.obsoletedBy - right.obsoletedBy,
      );
      const tombstones = page.filter(({ obsoletedBy }) => obsoletedBy <= removedTo).length;
      this.index.prepend(page);
      this.index.compacted(tombstones);
      if (!bucket.recordRemovals) this.index.recorded(tombstones, clock.monotonic());
      if (earlier.rest.after >= earlier.rest.readTo) this.earlier = undefined;
    });
    return true;
  }

  private async removeValues(retention: Retention): Promise<number> {
    const { maxAgeMs = Number.POSITIVE_INFINITY, maxBytes = DEFAULT_RETENTION.maxBytes } = retention;
    const { bucket, clock, index } = this;
    const quotaBytes = await this.quotaBytes();
    const budget = Math.min(maxBytes, quotaBytes);
    const isOver = this.historyBytes > budget;
    this.overSinceMs = isOver ? (this.overSinceMs ?? clock.monotonic()) : undefined;
    const { earlier } = this;
    const isNext = ({ obsoletedBy }: ObsoleteEntry) => !earlier || obsoletedBy <= earlier.rest.after;
    if (earlier && !(index.history[0] && isNext(index.history[0])))
      return Number(await this.readEarlier(earlier, isOver, maxAgeMs));
    const isOverdue = this.isOverdue(index.history, maxAgeMs);
    if (!isOver && !isOverdue) return 0;
    const keepBytes = (isOver ? budget * 0.75 : budget) - (earlier?.rest.bytes ?? 0);
    const { canPurge } = this;
    const maxCount = canPurge ? LARGE_BATCH : SMALL_BATCH;
    const due = index.expired(clock.monotonic() - maxAgeMs, keepBytes, maxCount).filter(isNext);
    if (canPurge && !isOverdue && this.mayExceed(maxBytes) && isWorthWaiting(index.history, due.length))
      return 0;
    const batch = batchOf(due);
    const values = batch.filter(({ obsoletedBy, revision }) => obsoletedBy !== revision);
    const last = batch.at(-1)!;
    const compactedAt = Math.ceil(clock.now() - (clock.monotonic() - last.sinceMs));
    const mark = { compactedRevision: last.obsoletedBy, compactedAt };
    try {
      await advanceMark(bucket, mark);
    } catch (error) {
      if (!isStoreFull(error) && this.historyBytes <= quotaBytes) throw error;
      // An account that is over its quota rejects the mark too. Views stay correct, since no tombstone is removed here.
      await this.remove(values);
      await advanceMark(bucket, mark);
    }
    await (canPurge ? this.purge(values) : this.remove(values));
    index.compacted(batch.length);
    if (batch === due) this.overSinceMs = undefined;
    this.removed.values = last.obsoletedBy;
    if (!bucket.recordRemovals) index.recorded(index.unrecorded.length, clock.monotonic());
    return batch.length;
  }

  private get canPurge(): boolean {
    return this.witness?.revision === this.index.revision && this.bucket.canPurge?.() === true;
  }

  /** True while a history that is over its size may stay so. It never exceeds its share of a quota. */
  private mayExceed(maxBytes: number): boolean {
    return (
      !this.earlier &&
      this.historyBytes <= Math.min(maxBytes + EXCESS_LIMITS.bytes, this.quota.bytes) &&
      this.clock.monotonic() - this.overSinceMs! < EXCESS_LIMITS.ms
    );
  }

  /** Purges the keys that have many of these values, and removes the others one by one. */
  private async purge(values: readonly ObsoleteEntry[]): Promise<void> {
    const purged = new Set<string>();
    await this.inBatches(purgesOf(values), async (batch) => {
      if (await this.bucket.purgeAll!(batch, this.witness!)) for (const { key } of batch) purged.add(key);
    });
    const others = values.filter(({ key }) => !purged.has(key));
    await this.inBatches(others, (batch) => this.remove(batch));
  }

  /** Urgent entries wait for at most one batch. */
  private async inBatches<T>(all: readonly T[], remove: (batch: T[]) => Promise<void>): Promise<void> {
    for (let at = 0; at < all.length; at += SMALL_BATCH) {
      await this.removeUrgent();
      this.stopping.signal.throwIfAborted();
      await remove(all.slice(at, at + SMALL_BATCH));
    }
  }

  private async removeUrgent(): Promise<number> {
    const { urgent } = this.index;
    const due = this.olderThan(urgent, this.limits.secretHistoryMs);
    if (due.length > 0) await this.trimEach(due);
    return urgent.splice(0, due.length).length;
  }

  private async removeDueOriginals(): Promise<number> {
    const due = this.olderThan(this.index.originals, CLEANER_LIMITS.originalMs);
    if (due.length === 0) return 0;
    const isSecret = ({ key }: ObsoleteEntry) => this.index.isSecret(key);
    await this.trimEach(due.filter(isSecret));
    await this.trimAll(due.filter((entry) => !isSecret(entry)));
    return this.index.originals.splice(0, due.length).length;
  }

  private async removeTombstones(limit: number): Promise<number> {
    const { tombstones } = this.index;
    if (!this.isOverdue(tombstones, this.limits.tombstoneGraceMs)) return 0;
    const batch = this.olderThan(tombstones, this.limits.tombstoneGraceMs).filter(
      ({ revision }) => revision <= limit,
    );
    if (batch.length === 0) return 0;
    await advanceMark(this.bucket, { tombstoneRevision: batch.at(-1)!.revision });
    const unneeded = new Set(batch);
    const ofActors = batch.filter(({ key }) => !pageKindOf(pluralOf(key)));
    const read = await this.readIfDense(ofActors);
    await inParallel(ofActors, PARALLEL_KEYS, async (entry) => {
      this.stopping.signal.throwIfAborted();
      const stored = read.get(entry.revision) ?? (await this.bucket.getRevision(entry.key, entry.revision));
      if (stored && (await this.isTombstoneNeeded(stored))) unneeded.delete(entry);
    });
    await this.remove([...unneeded]);
    for (const entry of unneeded) this.index.tombstoneRemoved(entry);
    this.removed.tombstones = batch.at(-1)!.revision;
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
    if (isCustomPlural(pluralOf(key))) {
      if (table?.marks) await expireMarks(this.bucket, jetStreamOf(this.store), { key, revision }, table);
      else if (table?.deliveries) await ackInTombstone(this.bucket, { key, revision }, table);
      if (table?.marks ?? table?.deliveries?.senders) return true;
    }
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
      const { freeBytes = Number.POSITIVE_INFINITY, sizeBytes, entries } = await this.bucket.usage();
      this.index.meanBytes = sizeBytes / Math.max(1, entries);
      // Originals count as free space, so that the cleaner does not shorten the history.
      this.quota = { bytes: (freeBytes + this.index.originalBytes + this.historyBytes) * QUOTA_SHARE, atMs };
    }
    return this.quota.bytes;
  }

  private isOverdue([oldest]: readonly ObsoleteEntry[], ageMs: number): boolean {
    const slackMs = Math.min(ageMs / 10, MAX_SLACK_MS);
    return oldest !== undefined && this.clock.monotonic() - oldest.sinceMs > ageMs + slackMs;
  }

  private olderThan(queue: readonly ObsoleteEntry[], ageMs: number): ObsoleteEntry[] {
    const untilMs = this.clock.monotonic() - ageMs;
    const end = queue.findIndex(({ sinceMs }, at) => sinceMs > untilMs || at === SMALL_BATCH);
    return queue.slice(0, end < 0 ? undefined : end);
  }

  /** The entries of a key are removed oldest first, so an original that still waits goes before a later entry. */
  private remove(batch: readonly ObsoleteEntry[]): Promise<void> {
    const { originals } = this.index;
    if (originals.length === 0) return this.trimAll(batch);
    const newest = new Map(batch.map(({ key, revision }) => [key, revision]));
    const older = originals.filter(({ key, revision }) => revision < (newest.get(key) ?? 0));
    return this.trimEach(older).then(() => this.trimAll(batch));
  }

  private trimAll(batch: readonly ObsoleteEntry[]): Promise<void> {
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
