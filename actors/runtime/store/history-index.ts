// The compactor's index of removable entries, in the order in which they became obsolete. It holds no values.
import { MARK_KEY } from './compaction-mark.ts';
import { CurrentValues } from './current-values.ts';
import { RESERVE_KEY } from './reserve.ts';

export interface LogWrite {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a tombstone. */
  readonly sizeBytes: number | undefined;
  /** Monotonic time. */
  readonly atMs: number;
}

export interface ObsoleteEntry {
  readonly key: string;
  readonly revision: number;
  readonly sizeBytes: number;
  /** The revision that made this entry obsolete. For a tombstone, its own revision. */
  readonly obsoletedBy: number;
  readonly sinceMs: number;
}

/** Approximate size of the subject prefix, headers and framing that NATS stores with an entry. */
const OVERHEAD_BYTES = 120;

export class HistoryIndex {
  /** Every write up to this revision is indexed. */
  revision = 0;
  /** Entries that wait for the retention policy. */
  readonly history: ObsoleteEntry[] = [];
  historyBytes = 0;
  /** Old secret values and old compaction marks, which are removed regardless of the retention policy. */
  readonly urgent: ObsoleteEntry[] = [];
  /** Tombstones whose values are removed, with the time of that removal. */
  readonly tombstones: ObsoleteEntry[] = [];
  readonly secretPrefix: string;
  readonly secretsOnly: boolean;
  private readonly current = new CurrentValues();

  /** The keys of secret values start with `secretPrefix`. */
  constructor(secretPrefix: string, secretsOnly: boolean) {
    this.secretPrefix = secretPrefix;
    this.secretsOnly = secretsOnly;
  }

  isSecret(key: string): boolean {
    return key.startsWith(this.secretPrefix);
  }

  add(write: LogWrite): void {
    const { key, revision, atMs } = write;
    if (revision <= this.revision) return;
    this.revision = revision;
    if (key === RESERVE_KEY || (this.secretsOnly && !this.isSecret(key))) return;
    const sizeBytes = (write.sizeBytes ?? 0) + key.length + OVERHEAD_BYTES;
    const isDeletion = write.sizeBytes === undefined;
    const before = this.current.replace(key, { revision, sizeBytes }, isDeletion);
    if (before) {
      // Objects built by spreading take three times the memory.
      const obsolete = {
        key,
        revision: before.revision,
        sizeBytes: before.sizeBytes,
        obsoletedBy: revision,
        sinceMs: atMs,
      };
      if (this.isSecret(key) || key === MARK_KEY) this.urgent.push(obsolete);
      else this.retain(obsolete);
    }
    if (isDeletion && !this.secretsOnly)
      this.retain({ key, revision, sizeBytes, obsoletedBy: revision, sinceMs: atMs });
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

  /** Drops the oldest `count` entries of the history and starts the grace period of the tombstones among them. */
  compacted(count: number, nowMs: number): void {
    for (const entry of this.history.splice(0, count)) {
      this.historyBytes -= entry.sizeBytes;
      if (entry.obsoletedBy === entry.revision) this.tombstones.push({ ...entry, sinceMs: nowMs });
    }
  }

  private retain(entry: ObsoleteEntry): void {
    this.history.push(entry);
    this.historyBytes += entry.sizeBytes;
  }
}
