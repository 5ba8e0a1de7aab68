// Compares the index with the records, since a store can lose an entry without leaving a tombstone.
//
// An audit walks the log up to the revision at which it began, one request at a time. It checks that each term of a
// record has its entry, and that each entry has its term. It writes no entry: a mismatch may only be the indexer's lag,
// so the index writer checks it again, in order with the commits. An actor whose versions are compacted before the
// walk reaches them has been written since, and the writer checks the first such commit.
//
// Its progress is in the bucket of the leases, which is in memory. So a restart of the store, after which damage to
// its files first shows, makes an audit due, and a restart of this process does not.
import { removedLimitIn } from '../../../messaging/buckets.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bucket, Entry, World } from '../../../messaging/ports.ts';
import { orElse } from '../../../schemas/errors.ts';
import type { EpochBucket } from './epoch.ts';
import { type EntryFault, entryKey, faultOf, parseEntryKey } from './index-entries.ts';
import { type IndexRules, indexedOf, isIndexed, type Terms } from './index-terms.ts';
import type { IndexWriter } from './index-writer.ts';
import { recordIn } from './record.ts';
import { pluralOf } from './view-entry.ts';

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
/** How often the progress is stored and repairs are logged, at most. */
const REPORT_MS = 60_000;

/** Of one process, for its metrics. */
export class AuditCounts {
  audits = 0;
  readonly repairs: Record<EntryFault, number> = { missing: 0, stale: 0, damaged: 0, orphaned: 0 };
}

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
  /** True if the indexer has just built the index from the whole log, which is as good as an audit. */
  private isRebuilt: boolean;
  private progress: Progress | undefined;
  /** True from the start of a walk until its last mismatch has been checked. */
  private isAuditing = false;
  private failures = 0;
  private readonly step = { reads: 0, bytes: 0 };
  /** Monotonic times. */
  private readonly due = { step: 0, lossCheck: 0, save: 0, log: 0 };
  private unlogged: Partial<Record<EntryFault, number>> = {};
  private lastRepaired: string | undefined;

  constructor(host: AuditHost, writer: IndexWriter, isRebuilt: boolean, signal: AbortSignal) {
    this.host = host;
    this.writer = writer;
    this.isRebuilt = isRebuilt;
    this.signal = signal;
    writer.onRepaired = (key, fault) => this.onRepaired(key, fault);
  }

  /** Call it regularly. The writer has observed the log up to `revision`. */
  check(revision: number): void {
    const { clock, trace } = this.host.world;
    const nowMs = clock.monotonic();
    if (nowMs < this.due.step || !(this.isAuditing || nowMs >= this.due.lossCheck || this.isOverdue)) return;
    this.due.step = Number.POSITIVE_INFINITY;
    this.advance(revision).then(
      () => {
        this.failures = 0;
        this.due.step = nowMs + STEP_MS;
      },
      (error: unknown) => {
        this.failures += 1;
        this.due.step = clock.monotonic() + RETRY_MS;
        // One failure is usual during a leader election.
        if (this.failures > 1 && !this.signal.aborted)
          trace.log('warn', 'the audit of the index failed', { message: String(error) });
      },
    );
  }

  private get isOverdue(): boolean {
    const startedAt = this.progress?.startedAt ?? Number.NEGATIVE_INFINITY;
    return Math.abs(this.host.world.clock.now() - startedAt) >= AUDIT_LIMITS.periodMs;
  }

  private async advance(revision: number): Promise<void> {
    const { clock, trace } = this.host.world;
    if (clock.monotonic() >= this.due.lossCheck || !this.isAuditing) await this.beginIfDue(revision);
    if (!this.isAuditing || this.signal.aborted) return;
    const isWalked = this.progress!.after >= this.progress!.until;
    // The stored progress must not pass a mismatch that only this process knows of.
    const mustSave = isWalked || clock.monotonic() >= this.due.save;
    if (this.writer.isFull || (mustSave && this.writer.hasSuspects)) return;
    if (mustSave) await this.save(this.progress!);
    if (isWalked || clock.monotonic() >= this.due.log) this.logRepairs();
    if (!isWalked) return this.walk();
    this.isAuditing = false;
    this.host.auditCounts.audits += 1;
    trace.log('debug', 'the index was audited', { revision: this.progress!.until });
  }

  /** Continues the stored audit, or begins one. Lost messages also restart one that is running. */
  private async beginIfDue(revision: number): Promise<void> {
    const { bucket, leaseBucket, world } = this.host;
    if (!this.isAuditing) this.progress = progressIn(await leaseBucket.get(AUDIT_KEY));
    let lostBytes = this.progress?.lostBytes ?? 0;
    try {
      lostBytes = (await bucket.lostBytes?.()) ?? 0;
    } catch (error) {
      if (!removedLimitIn(error)) throw error;
    }
    if (this.signal.aborted) return;
    const isLost = lostBytes > 0 && lostBytes !== this.progress?.lostBytes;
    const fresh = { startedAt: world.clock.now(), after: 0, until: revision, lostBytes };
    const isUnfinished = this.progress !== undefined && this.progress.after < this.progress.until;
    if (isLost)
      world.trace.log('warn', 'the store reports lost messages: auditing the index', { bytes: lostBytes });
    if (this.isRebuilt && !isLost) await this.save({ ...fresh, after: revision });
    else if (isLost || (this.isOverdue && !isUnfinished)) await this.save(fresh);
    this.isRebuilt = false;
    this.due.lossCheck = world.clock.monotonic() + AUDIT_LIMITS.lossCheckMs;
    if (this.progress!.after >= this.progress!.until) return;
    this.isAuditing = true;
    this.writer.distrust(this.progress!.until);
  }

  private async save(progress: Progress): Promise<void> {
    await this.host.leaseBucket.put(AUDIT_KEY, encode(progress));
    this.progress = progress;
    this.due.save = this.host.world.clock.monotonic() + REPORT_MS;
  }

  private async walk(): Promise<void> {
    const { step } = this;
    const { bucket } = this.host;
    step.reads = 0;
    step.bytes = 0;
    while (step.reads < AUDIT_LIMITS.stepReads && step.bytes < AUDIT_LIMITS.stepBytes) {
      const { after, until } = this.progress!;
      if (after >= until || this.signal.aborted) return;
      // A crash can bring back entries before the epoch, and a read from there would return the first one for ever.
      const from = Math.max(after, bucket.epoch?.revision ?? 0) + 1;
      const write = this.counted(await bucket.next?.('>', from));
      if (write?.operation === 'put' && write.revision <= until) await this.compare(write);
      this.progress = { ...this.progress!, after: Math.min(write?.revision ?? until, until) };
    }
  }

  /** The write may have been replaced since, so a mismatch is checked with the current value of its key. */
  private async compare(write: Entry): Promise<void> {
    const ofEntry = parseEntryKey(write.key);
    const key = ofEntry?.actorKey ?? write.key;
    if (!isIndexed(key)) return;
    if (ofEntry) {
      const terms = this.termsIn(key, await this.get(key));
      const isFaulty = (entry: Entry | undefined) => terms && faultOf(entry, timeOf(terms, ofEntry.term));
      if (isFaulty(write) && isFaulty(await this.get(write.key))) this.writer.suspect(key, ofEntry.term);
      return;
    }
    for (const [term, at] of Object.entries(this.termsIn(key, write) ?? {})) {
      const entry = await this.get(entryKey(term, key));
      if (!faultOf(entry, at)) continue;
      const terms = this.termsIn(key, await this.get(key));
      if (terms && faultOf(entry, timeOf(terms, term))) this.writer.suspect(key, term);
    }
  }

  /** Undefined for a record that this release cannot read, whose entries are left as they are. */
  private termsIn(key: string, version: Entry | undefined): Terms | undefined {
    const record = version && recordIn(version);
    if (!record && version?.operation === 'put') return undefined;
    return indexedOf(this.host.index.rules, pluralOf(key), record).terms;
  }

  private async get(key: string): Promise<Entry | undefined> {
    return this.counted(await this.host.bucket.get(key));
  }

  private counted(entry: Entry | undefined): Entry | undefined {
    this.step.reads += 1;
    this.step.bytes += entry?.value.length ?? 0;
    return entry;
  }

  private onRepaired(key: string, fault: EntryFault): void {
    this.host.auditCounts.repairs[fault] += 1;
    this.unlogged[fault] = (this.unlogged[fault] ?? 0) + 1;
    this.lastRepaired = key;
    if (this.host.world.clock.monotonic() >= this.due.log) this.logRepairs();
  }

  /** An orphaned entry costs only a read, and a rebuild can leave one. */
  private logRepairs(): void {
    const { unlogged, lastRepaired } = this;
    const { clock, trace } = this.host.world;
    if (lastRepaired === undefined) return;
    const level = Object.keys(unlogged).join() === 'orphaned' ? 'info' : 'warn';
    trace.log(level, 'the audit repaired entries of the index', { ...unlogged, lastKey: lastRepaired });
    this.unlogged = {};
    this.lastRepaired = undefined;
    this.due.log = clock.monotonic() + REPORT_MS;
  }
}

function timeOf(terms: Terms, term: string): number | undefined {
  return Object.hasOwn(terms, term) ? terms[term] : undefined;
}

/** Any client can write to the bucket, so a value that is not valid counts as none. */
function progressIn(entry: Entry | undefined): Progress | undefined {
  const value = entry?.operation === 'put' ? orElse(undefined, () => decode(entry.value)) : undefined;
  const { startedAt, after, until, lostBytes } = (value ?? {}) as Progress;
  const isValid = Number.isFinite(startedAt) && [after, until, lostBytes].every(Number.isSafeInteger);
  return isValid ? { startedAt, after, until, lostBytes } : undefined;
}
