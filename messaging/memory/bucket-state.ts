// The contents of an in-memory bucket: entries by key and by revision, bounded by history and age. It is synchronous
// and injects no faults. Clients access it through `bucket.ts`.
import { type BucketSettings, canTrim, NO_ENTRY, staleRevision } from '../buckets.ts';
import { copyBytes } from '../bytes.ts';
import type { BucketUsage, Entry, Origin } from '../ports.ts';
import { matchesAny, SubjectTree, subjectMatches } from './subject-tree.ts';

const EMPTY = new Uint8Array(0);

/** A live watch. It is notified of each new entry, and when the bucket is closed. */
export interface Observer {
  onEntry(entry: Entry): void;
  onBucketClosed(): void;
}

export class BucketState {
  readonly name: string;
  readonly settings: BucketSettings;
  readonly createdAt: number;
  /** False after the bucket is destroyed, or lost in a server restart. */
  open = true;
  lastRevision = 0;
  /** @internal */
  lostBytes = 0;
  readonly observers = new SubjectTree<Observer>();
  /** The revision that each entry has replaced, if any. */
  readonly replaced = new WeakMap<Entry, number>();
  readonly #allObservers = new Set<Observer>();
  readonly #byKey = new Map<string, Entry[]>();
  /** In revision order, because a Map keeps insertion order. */
  readonly #byRevision = new Map<number, Entry>();

  constructor(name: string, settings: BucketSettings, createdAt: number) {
    this.createdAt = createdAt;
    this.name = name;
    this.settings = settings;
  }

  newest(key: string, nowMs: number): Entry | undefined {
    this.#expire(nowMs);
    return this.#byKey.get(key)?.at(-1);
  }

  at(key: string, revision: number, nowMs: number): Entry | undefined {
    this.#expire(nowMs);
    const entry = this.#byRevision.get(revision);
    return entry?.key === key ? entry : undefined;
  }

  history(key: string, nowMs: number): readonly Entry[] {
    this.#expire(nowMs);
    return this.#byKey.get(key) ?? [];
  }

  next(filter: string, fromRevision: number, nowMs: number): Entry | undefined {
    for (let at = Math.max(fromRevision, this.firstRevision(nowMs)); at <= this.lastRevision; at += 1) {
      const entry = this.#byRevision.get(at);
      if (entry && subjectMatches(filter, entry.key)) return entry;
    }
    return undefined;
  }

  /** @internal The entry as a watch with `headersOnly` yields it. */
  headerOf(entry: Entry): Entry {
    const { key, revision, operation, createdAt, terms, origin } = entry;
    const sizeBytes = operation === 'put' ? entry.value.length : 0;
    const replaced = this.replaced.get(entry) ?? 0;
    return {
      key,
      value: EMPTY,
      revision,
      operation,
      createdAt,
      terms,
      sizeBytes,
      replaced,
      ...(origin && { origin }),
    };
  }

  /** The oldest retained revision, or the last revision plus one if the bucket is empty. */
  firstRevision(nowMs: number): number {
    this.#expire(nowMs);
    for (const revision of this.#byRevision.keys()) return revision;
    return this.lastRevision + 1;
  }

  /** Throws STALE_REVISION unless `expected` is the key's newest revision. */
  compare(key: string, expected: number, nowMs: number): void {
    const newest = this.newest(key, nowMs);
    const revision = newest?.revision ?? NO_ENTRY;
    if (revision === expected) return;
    if (expected === 0 && newest?.operation !== 'put') return;
    throw staleRevision(this.name, key, expected, newest?.revision ?? 0);
  }

  append(
    key: string,
    value: Uint8Array,
    operation: Entry['operation'],
    nowMs: number,
    deletedBy?: string,
    terms?: string,
    origin?: Origin,
  ): number {
    this.lastRevision += 1;
    const revision = this.lastRevision;
    const entry: Entry = {
      key,
      value: copyBytes(value),
      revision,
      operation,
      createdAt: nowMs,
      ...(deletedBy && { deletedBy }),
      ...(terms && { terms }),
      ...(origin && { origin }),
    };
    this.#byRevision.set(revision, entry);
    const entriesOfKey = this.#byKey.get(key);
    if (!entriesOfKey) this.#byKey.set(key, [entry]);
    else {
      this.replaced.set(entry, entriesOfKey.at(-1)!.revision);
      entriesOfKey.push(entry);
      if (entriesOfKey.length > this.settings.history)
        this.#byRevision.delete(entriesOfKey.shift()!.revision);
    }
    for (const observer of this.observers.match(key)) observer.onEntry(entry);
    return revision;
  }

  trim(key: string, revision: number, nowMs: number): void {
    if (!canTrim(this.newest(key, nowMs), revision)) return;
    const entriesOfKey = this.#byKey.get(key)!;
    while (entriesOfKey[0] && entriesOfKey[0].revision <= revision)
      this.#byRevision.delete(entriesOfKey.shift()!.revision);
    if (entriesOfKey.length === 0) this.#byKey.delete(key);
  }

  /** @internal Drops the newest entry of a key without a tombstone, as a server does with a damaged message. */
  lose(key: string, isReported = false): void {
    const entriesOfKey = this.#byKey.get(key) ?? [];
    const entry = entriesOfKey.pop();
    if (!entry) return;
    this.#byRevision.delete(entry.revision);
    if (entriesOfKey.length === 0) this.#byKey.delete(key);
    if (isReported) this.lostBytes += key.length + entry.value.length;
  }

  usage(nowMs: number): BucketUsage {
    const firstRevision = this.firstRevision(nowMs);
    let sizeBytes = 0;
    for (const { key, value } of this.#byRevision.values()) sizeBytes += key.length + value.length;
    const counts = { entries: this.#byRevision.size, keys: this.#byKey.size };
    const removed = this.lastRevision - firstRevision + 1 - counts.entries;
    return { ...counts, sizeBytes, firstRevision, removed, freeBytes: undefined, canErase: true };
  }

  /** The newest entry of each key, without deletions, in revision order. */
  snapshot(filter: string | readonly string[], nowMs: number): Entry[] {
    this.#expire(nowMs);
    const filters = [filter].flat();
    const found: Entry[] = [];
    for (const [key, entriesOfKey] of this.#byKey) {
      const newest = entriesOfKey.at(-1)!;
      if (newest.operation === 'put' && matchesAny(filters, key)) found.push(newest);
    }
    return found.sort((a, b) => a.revision - b.revision);
  }

  /** All retained entries starting at a revision. */
  since(revision: number, filter: string | readonly string[], nowMs: number): Entry[] {
    this.#expire(nowMs);
    const filters = [filter].flat();
    const found: Entry[] = [];
    if (revision > this.lastRevision) return found;
    for (const entry of this.#byRevision.values()) {
      if (entry.revision >= revision && matchesAny(filters, entry.key)) found.push(entry);
    }
    return found;
  }

  /** Returns a function that rolls the bucket back to its current entries and revisions, without notifying watches. */
  mark(): () => void {
    const { lastRevision } = this;
    const entries = [...this.#byRevision.values()];
    return () => {
      this.lastRevision = lastRevision;
      this.#byRevision.clear();
      this.#byKey.clear();
      for (const entry of entries) {
        this.#byRevision.set(entry.revision, entry);
        this.#byKey.set(entry.key, [...(this.#byKey.get(entry.key) ?? []), entry]);
      }
    };
  }

  observe(filter: string, observer: Observer): () => void {
    const remove = this.observers.add(filter, observer);
    this.#allObservers.add(observer);
    return () => {
      remove();
      this.#allObservers.delete(observer);
    };
  }

  close(): void {
    this.open = false;
    for (const observer of [...this.#allObservers]) observer.onBucketClosed();
  }

  #expire(nowMs: number): void {
    const { maxAgeMs } = this.settings;
    if (maxAgeMs <= 0) return;
    for (const entry of this.#byRevision.values()) {
      if (entry.createdAt + maxAgeMs > nowMs) return;
      this.#byRevision.delete(entry.revision);
      const entriesOfKey = this.#byKey.get(entry.key)!;
      entriesOfKey.shift();
      if (entriesOfKey.length === 0) this.#byKey.delete(entry.key);
    }
  }
}

/** Drops the buckets with memory storage, as a server restart does. */
export function dropVolatile(buckets: Map<string, BucketState>): void {
  for (const [name, bucket] of buckets) {
    if (bucket.settings.storage !== 'memory') continue;
    buckets.delete(name);
    bucket.close();
  }
}
