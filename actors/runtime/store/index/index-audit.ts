// Decides when the index is compared with the records, and paces that work.
//
// The index has an entry for each term of a record: a name under which it is looked up, such as for its next timer. A
// store can lose an entry without leaving a tombstone, and that timer would then never fire. An audit finds that.
//
// When. An audit begins once a day, when the server reports lost messages, and when no progress is stored. The progress
// is in the bucket of the leases, which is in memory. So a restart of the store, after which damage to its files first
// shows, makes an audit due. A restart of this process does not: the next indexer continues from the stored progress.
//
// How. An audit reads the log up to the revision at which it began, in one short step a second (index-comparison.ts).
// It writes no entry, since a mismatch may only be the indexer's lag. It hands the mismatch to the index writer as a
// suspect, which the writer checks again in order with the commits, and repairs. If a record is compacted before the
// audit reaches it, the actor has been written since, and the writer checks the first such commit (`distrust`).
import { removedLimitIn } from '../../../../messaging/buckets.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Bucket, Entry, World } from '../../../../messaging/ports.ts';
import { orElse } from '../../../../schemas/errors.ts';
import type { EpochBucket } from '../epoch.ts';
import { IndexComparison } from './index-comparison.ts';
import { type AuditCounts, RepairLog } from './index-repairs.ts';
import type { IndexRules } from './index-terms.ts';
import type { IndexWriter } from './index-writer.ts';

export const AUDIT_LIMITS = {
  /** From the start of one audit to that of the next. */
  periodMs: 24 * 3_600_000,
  /** How often the server is asked for lost messages. */
  lossCheckMs: 300_000,
  /** A step follows the previous one by a second, and ends at either limit. */
  stepReads: 500,
  stepBytes: 2 * 2 ** 20,
};
export const AUDIT_KEY = 'audit.index';
const STEP_MS = 1_000;
const RETRY_MS = 8_000;
const SAVE_MS = 60_000;

/** Of the latest audit, which may have ended. */
interface Progress {
  /** In epoch milliseconds. */
  readonly startedAt: number;
  /** The log is checked up to `after`, and the audit ends at `until`. */
  readonly after: number;
  readonly until: number;
  /** What the server reported as lost when the audit began. */
  readonly lostBytes: number;
}

export interface AuditHost {
  readonly world: Pick<World, 'clock' | 'trace'>;
  readonly bucket: EpochBucket;
  readonly leaseBucket: Bucket;
  readonly auditCounts: AuditCounts;
  readonly index: { readonly rules: IndexRules };
}

export class IndexAudit {
  private readonly host: AuditHost;
  private readonly writer: IndexWriter;
  private readonly signal: AbortSignal;
  private readonly repairs: RepairLog;
  /** True if the indexer has just built the index from the whole log, which is as good as an audit. */
  private isRebuilt: boolean;
  private progress: Progress | undefined;
  /** True from the start of an audit until the writer has checked its last suspect. */
  private isAuditing = false;
  private isInStep = false;
  private failedSteps = 0;
  /** The monotonic time from which each is due. */
  private readonly nextMs = { step: 0, lossCheck: 0, save: 0 };

  constructor(host: AuditHost, writer: IndexWriter, isRebuilt: boolean, signal: AbortSignal) {
    this.host = host;
    this.writer = writer;
    this.isRebuilt = isRebuilt;
    this.signal = signal;
    this.repairs = new RepairLog(host.world, host.auditCounts);
    writer.onRepaired = (key, fault) => this.repairs.add(key, fault);
  }

  /** Starts a step if one is due. Call it regularly. The writer has observed the log up to `revision`. */
  check(revision: number): void {
    const nowMs = this.host.world.clock.monotonic();
    if (this.isInStep || nowMs < this.nextMs.step) return;
    if (this.isAuditing || nowMs >= this.nextMs.lossCheck || this.isPeriodOver)
      void this.step(revision, nowMs);
  }

  private async step(revision: number, nowMs: number): Promise<void> {
    const { clock, trace } = this.host.world;
    this.isInStep = true;
    try {
      if (!this.isAuditing || nowMs >= this.nextMs.lossCheck) await this.beginIfDue(revision);
      if (this.isAuditing && !this.signal.aborted && !this.writer.isFull) {
        const progress = this.progress!;
        await (hasUnread(progress) ? this.advance(progress) : this.finish(progress));
      }
      this.failedSteps = 0;
      this.nextMs.step = nowMs + STEP_MS;
    } catch (error) {
      this.failedSteps += 1;
      this.nextMs.step = clock.monotonic() + RETRY_MS;
      // One failure is usual during a leader election.
      if (this.failedSteps > 1 && !this.signal.aborted)
        trace.log('warn', 'the audit of the index failed', { message: String(error) });
    } finally {
      this.isInStep = false;
    }
  }

  /** Begins an audit, or takes over a stored one that has not ended. A new loss also restarts one that is running. */
  private async beginIfDue(revision: number): Promise<void> {
    const { clock, trace } = this.host.world;
    if (!this.isAuditing) this.progress = progressIn(await this.host.leaseBucket.get(AUDIT_KEY));
    const lostBytes = await this.readLostBytes();
    if (this.signal.aborted) return;

    const start = { startedAt: clock.now(), after: 0, until: revision, lostBytes };
    if (lostBytes > 0 && lostBytes !== this.progress?.lostBytes) {
      trace.log('warn', 'the store reports lost messages: auditing the index', { bytes: lostBytes });
      await this.save(start);
    } else if (this.isRebuilt) {
      await this.save({ ...start, after: revision });
    } else if (this.isPeriodOver && !hasUnread(this.progress)) {
      await this.save(start);
    }
    this.isRebuilt = false;
    this.nextMs.lossCheck = clock.monotonic() + AUDIT_LIMITS.lossCheckMs;

    if (!hasUnread(this.progress)) return;
    this.isAuditing = true;
    this.writer.distrust(this.progress!.until);
  }

  /** Checks the next part of the log. */
  private async advance(progress: Progress): Promise<void> {
    const { bucket, index, world } = this.host;
    if (world.clock.monotonic() >= this.nextMs.save) {
      // Suspects are in memory, so the stored progress must not pass one.
      if (this.writer.hasSuspects) return;
      await this.save(progress);
    }
    this.repairs.flushIfDue();

    const comparison = new IndexComparison(bucket, index.rules, this.writer);
    const { cost } = comparison;
    let { after } = progress;
    while (after < progress.until && !this.signal.aborted) {
      after = await comparison.checkNext(after, progress.until);
      this.progress = { ...progress, after };
      if (cost.reads >= AUDIT_LIMITS.stepReads || cost.bytes >= AUDIT_LIMITS.stepBytes) return;
    }
  }

  private async finish(progress: Progress): Promise<void> {
    if (this.writer.hasSuspects) return;
    await this.save(progress);
    this.repairs.flush();
    this.isAuditing = false;
    this.host.auditCounts.audits += 1;
    this.host.world.trace.log('debug', 'the index was audited', { revision: progress.until });
  }

  /** Also true if no audit is known, or if the clock has been set back by a period. */
  private get isPeriodOver(): boolean {
    if (!this.progress) return true;
    return Math.abs(this.host.world.clock.now() - this.progress.startedAt) >= AUDIT_LIMITS.periodMs;
  }

  /** A store with too many removed messages is not asked, and the last answer then stands. */
  private async readLostBytes(): Promise<number> {
    try {
      return (await this.host.bucket.lostBytes?.()) ?? 0;
    } catch (error) {
      if (!removedLimitIn(error)) throw error;
      return this.progress?.lostBytes ?? 0;
    }
  }

  private async save(progress: Progress): Promise<void> {
    await this.host.leaseBucket.put(AUDIT_KEY, encode(progress));
    this.progress = progress;
    this.nextMs.save = this.host.world.clock.monotonic() + SAVE_MS;
  }
}

function hasUnread(progress: Progress | undefined): boolean {
  return progress !== undefined && progress.after < progress.until;
}

/** Any client can write to the bucket, so a value that is not valid counts as none. */
function progressIn(entry: Entry | undefined): Progress | undefined {
  const value = entry?.operation === 'put' ? orElse(undefined, () => decode(entry.value)) : undefined;
  const { startedAt, after, until, lostBytes } = (value ?? {}) as Progress;
  const isValid = Number.isFinite(startedAt) && [after, until, lostBytes].every(Number.isSafeInteger);
  return isValid ? { startedAt, after, until, lostBytes } : undefined;
}
