// Follows the headers of all writes from the checkpoint, passes them to the index writer and to compaction, and stores
// the next checkpoint. Without a usable checkpoint it starts at the beginning of the log, which rebuilds the index.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { isStoreFull } from '../../../../messaging/buckets.ts';
import { asVersion } from '../../../../messaging/copies.ts';
import type { Entry, World } from '../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../messaging/retry.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { sameJson } from '../../../../schemas/json.ts';
import { followEntries, headersAfter, untilCurrent } from '../bucket-reads.ts';
import type { Compaction } from '../compaction/compaction.ts';
import { readMark } from '../compaction/compaction-mark.ts';
import type { EpochBucket } from '../epoch.ts';
import { pluralOf } from '../view/view-entry.ts';
import { type AuditHost, IndexAudit } from './index-audit.ts';
import { CHECKPOINT_KEY, type StoredCheckpoint, writeCheckpoint } from './index-checkpoint.ts';
import { parseEntryKey } from './index-entries.ts';
import { decodeTerms, type IndexRules, isIndexed } from './index-terms.ts';
import { IndexWriter } from './index-writer.ts';
import { MissingHeaders } from './missing-headers.ts';
import { ShapeSampler } from './shape-sampler.ts';

const INTERVAL_MS = 1_000;
const MAX_RETRY_MS = 8_000;
const FULL_WAIT_MS = 20;
/** Readers take this many headers cheaply, so fewer writes get no checkpoint. */
export const CHECKPOINT_LIMITS = { writes: 128 };
/** The same while no write concerns the index, and only the next compactor reads them. */
const UNINDEXED_CHECKPOINT_WRITES = 4_096;

export interface IndexerOptions {
  readonly world: Pick<World, 'clock' | 'trace'>;
  readonly bucket: EpochBucket;
  readonly rules: IndexRules;
  readonly stored: StoredCheckpoint;
  /** Read after `stored`. */
  readonly lastRevision: number;
  readonly compaction: Compaction;
  /** Without it, the index is not audited. */
  readonly auditHost?: AuditHost;
  /** Called when the next pass of compaction should start now. */
  onCompactionDue(): void;
}

export class Indexer {
  /** True once it has read the writes that preceded its start. */
  isCurrent = false;
  private readonly options: IndexerOptions;
  private readonly writer: IndexWriter;
  private readonly sampler: ShapeSampler;
  private readonly audit: IndexAudit | undefined;
  private readonly epoch: number;
  private readonly stopping = new AbortController();
  private pause = new AbortController();
  private stored: StoredCheckpoint;
  /** Every retained write up to this revision was observed. */
  private revision: number;
  /** A rebuild checks every entry, so it does not need the tombstones up to this revision. */
  private readonly rebuiltTo: number;
  /** The revision before the first gap that has not been compared with the compaction mark. */
  private gapAfter: number | undefined;
  private hasIndexedKeys = false;
  private failure: unknown;
  /** Set while it has nothing to do, and then needs no timer. */
  private resume: (() => void) | undefined;

  constructor(options: IndexerOptions) {
    const { world, bucket, rules, stored, lastRevision, auditHost } = options;
    this.options = options;
    this.stored = stored;
    this.epoch = bucket.epoch?.revision ?? 0;
    this.revision = stored.checkpoint?.revision ?? 0;
    this.rebuiltTo = stored.checkpoint ? 0 : lastRevision;
    this.writer = new IndexWriter(bucket, world.clock, rules);
    this.sampler = new ShapeSampler(bucket, rules);
    this.audit =
      auditHost && new IndexAudit(auditHost, this.writer, !stored.checkpoint, this.stopping.signal);
    this.writer.distrust(lastRevision);
    const clock = backgroundOf(world.clock);
    const onError = (error: unknown) => this.fail(error, true);
    const policy = { clock, delayMs: exponential(INTERVAL_MS, MAX_RETRY_MS), onError };
    void keepRunning(policy, this.stopping.signal, () => this.follow());
    void this.run();
  }

  /** It also stops by itself when it cannot continue. The next one starts from the stored checkpoint. */
  get isStopped(): boolean {
    return this.stopping.signal.aborted;
  }

  /** True while it reads no headers because it cannot write. */
  get isStalled(): boolean {
    return this.failure !== undefined && this.isFull;
  }

  /** The removal of a later tombstone would force a rebuild. A full store accepts that, in order to recover. */
  get tombstoneLimit(): number {
    if (isStoreFull(this.failure)) return Number.POSITIVE_INFINITY;
    return this.stored.checkpoint?.revision ?? this.indexedRevision();
  }

  stop(): void {
    this.stopping.abort();
    this.pause.abort();
    this.resume?.();
  }

  /** Call it regularly, since schemas, compaction and the audit can give it work without a write. */
  check(): void {
    // Readers do not rely on the entries until there is a checkpoint.
    if (this.isCurrent && this.stored.checkpoint) this.audit?.check(this.revision);
    if (this.resume && this.hasWork()) this.resume();
  }

  private hasWork(): boolean {
    if (this.gapAfter !== undefined || this.hasNewSchemas() || Number.isFinite(this.writer.oldestDirty))
      return true;
    return this.sampler.isFull || this.isCheckpointDue(this.revision);
  }

  private hasNewSchemas(): boolean {
    return !sameJson(this.options.rules.schemas(), this.writer.schemas);
  }

  private get isFull(): boolean {
    return this.writer.isFull || this.sampler.isFull;
  }

  private indexedRevision(): number {
    return Math.min(this.revision, this.writer.oldestDirty - 1);
  }

  private fail(error: unknown, isReported: boolean): void {
    if (hasCode(error, 'GONE')) this.stop();
    if (isReported && !this.isStopped)
      this.options.world.trace.log('warn', 'indexing failed', { message: String(error) });
  }

  private async follow(): Promise<void> {
    const { world, bucket, rules, lastRevision, compaction, onCompactionDue } = this.options;
    const { signal } = this.stopping;
    if (this.revision === this.options.stored.checkpoint?.revision) await this.reindexChangedKinds();
    const after = Math.min(this.revision, compaction.index.revision);
    await using missing = new MissingHeaders(bucket, rules, { signal });
    for await (const event of followEntries(bucket, world.clock, { after, headersOnly: true, signal })) {
      if (event.type === 'current') {
        await missing[Symbol.asyncDispose]();
        this.skipTo(event.revision);
        this.isCurrent = true;
        onCompactionDue();
        continue;
      }
      let { entry } = event;
      if (entry.revision > this.revision && entry.revision <= lastRevision)
        entry = await missing.complete(entry);
      if (compaction.observe(entry, this.isCurrent)) onCompactionDue();
      if (entry.revision <= this.revision) continue;
      if (entry.revision > this.revision + 1) this.skipTo(entry.revision - 1);
      this.revision = entry.revision;
      this.observe(entry);
      if (this.isFull) await this.untilWriterHasRoom();
    }
  }

  private observe(entry: Entry): void {
    if (isIndexed(entry.key)) {
      const header = decodeTerms(entry.terms);
      if (entry.origin) this.writer.observeCopy(entry, header);
      else this.writer.observeCommit(entry, header);
      this.sampler.observe(entry.origin ? asVersion(entry) : entry, header?.shape);
      this.hasIndexedKeys = true;
    } else if (this.writer.observeOther(entry)) this.hasIndexedKeys = true;
    this.resume?.();
  }

  /** NATS skips removed writes without notice. */
  private skipTo(revision: number): void {
    if (revision <= this.revision) return;
    this.gapAfter ??= this.revision;
    this.revision = revision;
    this.writer.distrust(revision);
  }

  private async untilWriterHasRoom(): Promise<void> {
    while (this.isFull && !this.isStopped) {
      if (this.failure === undefined) this.pause.abort();
      await this.options.world.clock.sleep(FULL_WAIT_MS, this.stopping.signal);
    }
  }

  /** Observes the writes before the checkpoint again, for each kind whose schema has changed since. */
  private async reindexChangedKinds(): Promise<void> {
    const { bucket, rules, stored } = this.options;
    const { revision, schemas: before } = stored.checkpoint!;
    const { schemas } = this.writer;
    for (const plural of Object.keys({ ...before, ...schemas })) {
      if (before[plural] === schemas[plural]) continue;
      // No filter selects the entries of a former schema.
      const options = { filter: before[plural] ? undefined : `${plural}.>`, signal: this.stopping.signal };
      await using missing = new MissingHeaders(bucket, rules, { ...options, filter: `${plural}.>` });
      await untilCurrent(headersAfter(bucket, 0, options), async (entry) => {
        const key = parseEntryKey(entry.key)?.actorKey ?? entry.key;
        if (entry.revision <= revision && pluralOf(key) === plural)
          this.observe(await missing.complete(entry));
        return this.isFull && this.untilWriterHasRoom();
      });
    }
  }

  private async run(): Promise<void> {
    const clock = backgroundOf(this.options.world.clock);
    // Not retry(): it runs until it is stopped, and each pass resets the back-off.
    for (let failures = 0; !this.isStopped; ) {
      if (!this.hasWork()) {
        await new Promise<void>((resolve) => {
          this.resume = resolve;
        });
        this.resume = undefined;
      }
      await clock.sleep(backOff(failures, INTERVAL_MS, MAX_RETRY_MS), this.pause.signal);
      if (this.isStopped) return;
      if (this.pause.signal.aborted) this.pause = new AbortController();
      try {
        await this.pass();
        [failures, this.failure] = [0, undefined];
      } catch (error) {
        [failures, this.failure] = [failures + 1, error];
        // One failure is usual during a leader election.
        this.fail(error, failures > 1);
      }
    }
  }

  private async pass(): Promise<void> {
    if (this.hasNewSchemas()) return this.stop();
    await this.writer.flush(this.stopping.signal);
    if (this.sampler.isFull) await this.sampler.flush(this.stopping.signal);
    const revision = this.isCurrent ? this.indexedRevision() : 0;
    await this.checkGap();
    if (revision > 0 && this.isCheckpointDue(revision) && !this.isStopped) await this.store(revision);
  }

  /** Errors: `GONE` if another compactor may have removed the tombstone of an entry before it was observed. */
  private async checkGap(): Promise<void> {
    const { gapAfter } = this;
    if (gapAfter === undefined) return;
    this.gapAfter = undefined;
    const { tombstoneRevision } = await readMark(this.options.bucket).catch((error: unknown) => {
      this.gapAfter = gapAfter;
      throw error;
    });
    if (tombstoneRevision > Math.max(gapAfter, this.rebuiltTo))
      throw new TroupeError('GONE', `changes after revision ${gapAfter} were compacted`);
  }

  private isCheckpointDue(revision: number): boolean {
    const { checkpoint, revision: storedAt } = this.stored;
    const { compaction } = this.options;
    const writes = revision - (checkpoint?.revision ?? this.epoch);
    if (revision < this.rebuiltTo || writes < 0) return false;
    if (writes >= (this.hasIndexedKeys ? CHECKPOINT_LIMITS.writes : UNINDEXED_CHECKPOINT_WRITES)) return true;
    if (!checkpoint) return storedAt > 0;
    const isHoldingBack = (compaction.index.tombstones.at(-1)?.revision ?? 0) > checkpoint.revision;
    return (
      (isHoldingBack && writes > 0) ||
      compaction.hasPassed(checkpoint.compaction) ||
      !sameJson(checkpoint.schemas, this.writer.schemas)
    );
  }

  private async store(revision: number): Promise<void> {
    const { bucket, compaction } = this.options;
    const { epoch, writer } = this;
    const checkpoint = { revision, epoch, schemas: writer.schemas, compaction: compaction.cursor() };
    await this.sampler.flush(this.stopping.signal);
    try {
      this.stored = { checkpoint, revision: await writeCheckpoint(bucket, checkpoint, this.stored.revision) };
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
      // Each indexer's checkpoint is true by itself, so the next pass replaces the other one.
      this.stored = { ...this.stored, revision: (await bucket.get(CHECKPOINT_KEY))?.revision ?? 0 };
    }
  }
}
