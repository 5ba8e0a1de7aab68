// One entry of a view, and a change to it.
import type { Entry } from '../../../messaging/ports.ts';
import { type ActorRecord, decodeRecord } from './record.ts';

/** One key as the view knows it. Values are decoded when somebody looks. */
export class ViewEntry {
  readonly key: string;
  readonly revision: number;
  readonly createdAt: number;
  /** Set by the view while it counts the decoded form against its budget. */
  isCached = false;
  private readonly value: Uint8Array;
  private decoded: ActorRecord | undefined;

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
