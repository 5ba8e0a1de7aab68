// The compactor's index of removable entries, in the order in which they became obsolete. It holds no values.
import { REMOVALS_PREFIX } from '../../../../messaging/buckets.ts';
import type { Clock, Entry, ObsoleteRevision } from '../../../../messaging/ports.ts';
import { CHECKPOINT_KEY } from '../index/index-checkpoint.ts';
import { MARK_KEY } from './compaction-mark.ts';
import { type CurrentValue, CurrentValues } from './current-values.ts';
import { RESERVE_KEY } from './reserve.ts';

export interface LogWrite {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a tombstone. */
  readonly sizeBytes: number | undefined;
  /** Monotonic time. */
  readonly atMs: number;
  /** See {@link Entry.replaced}. */
  readonly replaced: number | undefined;
  readonly isCopy?: boolean;
}

/** From an entry without its value. The age of a write that `isLive` does not depend on the store's clock. */
export function logWrite(entry: Entry, clock: Clock, isLive = false): LogWrite {
  const { key, revision, operation, createdAt, replaced, sizeBytes = entry.value.length } = entry;
  const atMs = clock.monotonic() - (isLive ? 0 : Math.max(0, clock.now() - createdAt));
  const isCopy = entry.origin !== undefined;
  return { key, revision, atMs, replaced, isCopy, sizeBytes: operation === 'put' ? sizeBytes : undefined };
}

export interface ObsoleteEntry extends ObsoleteRevision {
  readonly sizeBytes: number;
  readonly sinceMs: number;
}

/** Approximate size of the subject prefix, headers and framing that NATS stores with an entry. */
export const OVERHEAD_BYTES = 120;

export class HistoryIndex {
  /** Every write up to this revision is indexed. */
  revision: number;
  /** The assumed size of a value that was written before the start. */
  meanBytes = 0;
  /** Entries that wait for the retention policy. */
  readonly history: ObsoleteEntry[] = [];
  historyBytes = 0;
  /** Old secret values, marks, checkpoints and removal lists, which are removed regardless of the retention. */
  readonly urgent: ObsoleteEntry[] = [];
  /** Entries that the cleaner has copied. They are not history, and only wait until their copies are on disk. */
  originals: ObsoleteEntry[] = [];
  /** Tombstones whose values are removed, but could come back in a crash. */
  readonly unrecorded: ObsoleteEntry[] = [];
  /** Tombstones in their grace period, with its start. */
  readonly tombstones: ObsoleteEntry[] = [];
  readonly secretPrefix: string;
  readonly secretsOnly: boolean;
  private readonly start: number;
  private readonly current = new CurrentValues();
  /** The revision of each stored tombstone that is the newest entry of its key. */
  private readonly deleted = new Map<string, number>();

  /** The keys of secret values start with `secretPrefix`. The writes up to `start` are left out. */
  constructor(secretPrefix: string, secretsOnly: boolean, start = 0) {
    this.start = start;
    this.revision = start;
    this.secretPrefix = secretPrefix;
    this.secretsOnly = secretsOnly;
  }

  get originalBytes(): number {
    return this.originals.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }

  isSecret(key: string): boolean {
    return key.startsWith(this.secretPrefix);
  }

  /** 0 if it does not remember the key. */
  lastWriteOf(key: string): number {
    return this.deleted.get(key) ?? this.current.revisionOf(key);
  }

  add(write: LogWrite): void {
    const { key, revision, atMs } = write;
    if (revision <= this.revision) return;
    this.revision = revision;
    if (key === RESERVE_KEY || (this.secretsOnly && !this.isSecret(key))) return;
    const sizeBytes = (write.sizeBytes ?? 0) + key.length + OVERHEAD_BYTES;
    const isDeletion = write.sizeBytes === undefined;
    const value =
      this.current.replace(key, { revision, sizeBytes }, isDeletion) ?? this.earlierValue(write, sizeBytes);
    const deletedAt = this.deleted.get(key);
    const before = deletedAt === undefined ? value : { revision: deletedAt, sizeBytes: 0 };
    this.deleted.delete(key);
    if (before) {
      // Objects built by spreading take three times the memory.
      const obsolete = {
        key,
        revision: before.revision,
        sizeBytes: before.sizeBytes,
        obsoletedBy: revision,
        sinceMs: atMs,
      };
      if (write.isCopy) this.originals.push(obsolete);
      else if (
        this.isSecret(key) ||
        key === MARK_KEY ||
        key === CHECKPOINT_KEY ||
        key.startsWith(REMOVALS_PREFIX)
      )
        this.urgent.push(obsolete);
      else this.retain(obsolete);
    }
    if (!isDeletion || this.secretsOnly) return;
    if (!this.isSecret(key)) this.deleted.set(key, revision);
    this.retain({ key, revision, sizeBytes, obsoletedBy: revision, sinceMs: atMs });
  }

  /** Adds history that is older than all that it has. */
  prepend(entries: readonly ObsoleteEntry[]): void {
    this.history.unshift(...entries);
    for (const { sizeBytes } of entries) this.historyBytes += sizeBytes;
  }

  /** The oldest history: every entry that was obsolete at `untilMs`, and more until at most `keepBytes` remain. */
  expired(untilMs: number, keepBytes: number, maxCount: number): ObsoleteEntry[] {
    const batch: ObsoleteEntry[] = [];
    let remaining = this.historyBytes;
    for (const entry of this.history) {
      if (batch.length === maxCount || (entry.sinceMs > untilMs && remaining <= keepBytes)) break;
      batch.push(entry);
      remaining -= entry.sizeBytes;
    }
    return batch;
  }

  /** Drops the oldest `count` entries of the history. */
  compacted(count: number): void {
    for (const entry of this.history.splice(0, count)) {
      this.historyBytes -= entry.sizeBytes;
      if (entry.obsoletedBy === entry.revision) this.unrecorded.push(entry);
    }
  }

  /** Starts the grace period of the oldest `count` unrecorded tombstones. */
  recorded(count: number, sinceMs: number): void {
    for (const { key, revision, sizeBytes, obsoletedBy } of this.unrecorded.splice(0, count))
      this.tombstones.push({ key, revision, sizeBytes, obsoletedBy, sinceMs });
  }

  tombstoneRemoved({ key, revision }: ObsoleteEntry): void {
    if (this.deleted.get(key) === revision) this.deleted.delete(key);
  }

  /** The value from before the start that a write has replaced, if it may have. */
  private earlierValue({ revision, replaced }: LogWrite, sizeBytes: number): CurrentValue | undefined {
    if (this.start === 0 || replaced === 0) return undefined;
    return { revision: replaced ?? revision - 1, sizeBytes: Math.max(sizeBytes, Math.round(this.meanBytes)) };
  }

  private retain(entry: ObsoleteEntry): void {
    this.history.push(entry);
    this.historyBytes += entry.sizeBytes;
  }
}
