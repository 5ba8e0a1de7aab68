// One entry of a view, and a change to it.

import { idOfKey } from '../../../../messaging/identity.ts';
import type { Entry } from '../../../../messaging/ports.ts';
import { type ActorRecord, type AnyObject, decodeRecord, type ObjectIn } from '../record/record.ts';

/**
 * Limits the cached summaries of one entry, because each update of a custom kind adds new summary functions and leaves
 * the old ones unused.
 */
const MAX_SUMMARIES = 64;

/** One key of the view. Its value is decoded on first access. */
export class ViewEntry<T = AnyObject> {
  readonly key: string;
  readonly revision: number;
  readonly createdAt: number;
  /** @internal See {@link Entry.copiedTo}. The view updates it. */
  copiedTo: number | undefined;
  /** Set by the view while it counts the decoded form against its budget. */
  isCached = false;
  /** Set by the view: equal for the versions of an idle actor that differ only in what its readers see. */
  idleTag: string | undefined;
  /** The record as stored. */
  readonly value: Uint8Array;
  private decoded: ActorRecord | undefined;
  /** Outlives the decoded form. 0 before the first decoding. */
  private knownObjectRevision = 0;
  /** Readers and their results, alternating. Cheaper in time and memory than a WeakMap for each reader. */
  private summaries: unknown[] | undefined;

  constructor(entry: Entry, decoded?: ActorRecord) {
    this.decoded = decoded;
    this.key = entry.key;
    this.revision = (entry.origin ?? entry).revision;
    this.createdAt = (entry.origin ?? entry).createdAt;
    this.copiedTo = entry.origin ? entry.revision : entry.copiedTo;
    this.value = entry.value;
  }

  /** Bytes as stored; the object alone is smaller. */
  get sizeBytes(): number {
    return this.value.length;
  }

  get record(): ActorRecord<T> {
    this.decoded ??= decodeRecord(this.value, this.key);
    return this.decoded as ActorRecord<T>;
  }

  /** The revision of the object's last change. */
  get objectRevision(): number {
    this.knownObjectRevision ||= this.record.actor.objectRevision ?? this.revision;
    return this.knownObjectRevision;
  }

  /** The result of `read`, computed once for this entry. */
  summary<Summary>(read: (entry: ViewEntry<T>) => Summary): Summary {
    const known = this.summaries?.indexOf(read) ?? -1;
    if (known >= 0) return this.summaries![known + 1] as Summary;
    const summary = read(this);
    if (!this.summaries || this.summaries.length >= 2 * MAX_SUMMARIES) this.summaries = [];
    this.summaries.push(read, summary);
    return summary;
  }

  /**
   * Frees the decoded form, unless the view caches it. Do not call it in a change listener: later listeners read it.
   */
  compact(): void {
    if (this.isCached || !this.decoded) return;
    this.knownObjectRevision = this.decoded.actor.objectRevision ?? this.revision;
    this.decoded = undefined;
  }
}

/** Any client can write to the bucket, so the result is undefined for an invalid key or record. */
export function readEntry(entry: Entry): ViewEntry | undefined {
  try {
    idOfKey(entry.key);
    const record = decodeRecord(entry.value, entry.key);
    const isValid = typeof record.object.metadata === 'object' && typeof record.actor === 'object';
    return isValid ? new ViewEntry(entry, record) : undefined;
  } catch {
    return undefined;
  }
}

export function pluralOf(key: string): string {
  return key.slice(0, key.indexOf('.'));
}

/** An entry of the kind with this plural name. Only objects that passed their kind's codec are stored. */
export type EntryOf<Plural extends string> = ViewEntry<ObjectIn<Plural>>;

export interface Change<T = AnyObject> {
  readonly key: string;
  readonly revision: number;
  /** Undefined when the key was deleted. */
  readonly now: ViewEntry<T> | undefined;
  /** Undefined when the key did not exist, or when the view had omitted it. */
  readonly before: ViewEntry<T> | undefined;
  /** @internal The key's previous revision, if the log names it; 0 if it had none. */
  readonly replaced?: number;
  /**
   * The actor was idle and without deadlines, and still is, and nothing keeps its kind. Such a change gives no host any
   * work, so a listener that is not a reader of the object should not decode it.
   */
  readonly isQuiet?: boolean;
  /** @internal The object was erased, so its earlier changes must not be kept. */
  readonly isErased?: boolean;
}

/** Narrows a change to one kind. */
export function isChangeOf<Plural extends string>(
  change: Change<unknown>,
  plural: Plural,
): change is Change<ObjectIn<Plural>> & { readonly key: `${Plural}.${string}` } {
  return change.key.startsWith(`${plural}.`);
}
