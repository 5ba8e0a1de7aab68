// One entry of a view, and a change to it.
import type { Entry } from '../../../messaging/ports.ts';
import { type ActorRecord, decodeRecord } from './record.ts';

/** Each update of a custom kind brings new readers, and those of the old definition are never asked again. */
const MAX_SUMMARIES = 64;

/** One key as the view knows it. Values are decoded when somebody looks. */
export class ViewEntry {
  readonly key: string;
  readonly revision: number;
  readonly createdAt: number;
  /** Set by the view while it counts the decoded form against its budget. */
  isCached = false;
  private readonly value: Uint8Array;
  private decoded: ActorRecord | undefined;
  /** Readers and their results, alternating. Cheaper in time and memory than a WeakMap for each reader. */
  private summaries: unknown[] | undefined;

  constructor(entry: Entry, decoded?: ActorRecord) {
    this.decoded = decoded;
    this.key = entry.key;
    this.revision = entry.revision;
    this.createdAt = entry.createdAt;
    this.value = entry.value;
  }

  /** Bytes as stored; the object alone is smaller. */
  get sizeBytes(): number {
    return this.value.length;
  }

  get record(): ActorRecord {
    this.decoded ??= decodeRecord(this.value, this.key);
    return this.decoded;
  }

  /** The result of `read`, computed once for this entry. */
  summary<T>(read: (entry: ViewEntry) => T): T {
    const known = this.summaries?.indexOf(read) ?? -1;
    if (known >= 0) return this.summaries![known + 1] as T;
    const summary = read(this);
    if (!this.summaries || this.summaries.length >= 2 * MAX_SUMMARIES) this.summaries = [];
    this.summaries.push(read, summary);
    return summary;
  }

  /** Frees the decoded form, unless the view caches it. A change listener must not call it: others read it next. */
  compact(): void {
    if (!this.isCached) this.decoded = undefined;
  }
}

export interface Change {
  readonly key: string;
  readonly revision: number;
  /** Undefined when the key was deleted. */
  readonly now: ViewEntry | undefined;
  /** Undefined when the key was not there. */
  readonly before: ViewEntry | undefined;
}
