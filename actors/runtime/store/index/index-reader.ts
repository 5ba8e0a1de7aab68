// Finds actors by a term. The result may have too many, so the caller checks each record.
//
// It reads the checkpoint, then the entries, and then the headers after that checkpoint. An entry that is missing at
// the second step has a write at the third, provided that no tombstone after the checkpoint was removed meanwhile.

import { asVersion } from '../../../../messaging/copies.ts';
import type { Clock, Entry } from '../../../../messaging/ports.ts';
import { Semaphore } from '../../../../messaging/semaphore.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { followEntries, headersAfter, readEntries, untilCurrent } from '../bucket-reads.ts';
import { readMark } from '../compaction/compaction-mark.ts';
import type { EpochBucket } from '../epoch.ts';
import { recordIn } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import { readCheckpoint } from './index-checkpoint.ts';
import { decodeEntry, entryFilter, entryKey, type IndexEntry, parseEntryKey } from './index-entries.ts';
import { decodeTerms, type Indexed, type IndexRules, indexedOf, isIndexed } from './index-terms.ts';
import { type ReadHeaders, RecentHeaders } from './recent-headers.ts';

/** A key that is written faster than the log is read leaves a gap in every round. */
const MAX_ROUNDS = 4;
/** With more writes that lack a header, as after a restore, a scan is cheaper than a read of each record. */
const MAX_UNKNOWN = 1_000;

/** Each holds one consumer at a time. */
const PARALLEL_READS = 4;

/** What the readers of one process share. */
const sharedParts = new WeakMap<object, SharedParts>();

interface SharedParts {
  readonly turns: Semaphore;
  readonly recent: RecentHeaders;
  /** By `<term> <plural>`, the entries that a follower has in memory. They may include other kinds. */
  readonly followed: Map<string, ReadonlyMap<string, IndexEntry>>;
}

export interface Found<T> {
  /** By actor key. */
  readonly keys: Map<string, T>;
  /** The log was read up to this revision, which is not below any write that preceded the call. */
  readonly revision: number;
}

export interface Unindexed {
  /** Of the last write to the actor or to its entry. */
  readonly revision: number;
  /** Of the actor's last commit, if that is known. */
  readonly header: Indexed | undefined;
}

export interface LookUpOptions {
  /** Finds only this kind. Required for a term that depends on the kind's schema. */
  readonly plural?: string;
  readonly signal?: AbortSignal;
}

export interface LookUpLimits {
  readonly accepts?: (actorKey: string) => boolean;
  /** With more entries than this, the look-up fails with `TOO_LARGE`. */
  readonly maxKeys?: number;
  /** Omits the actors whose term applies only after this time. */
  readonly dueBy?: number;
}

/** Errors of all methods: those of the store. */
export class IndexReader {
  readonly rules: IndexRules;
  readonly followed: SharedParts['followed'];
  private readonly bucket: EpochBucket;
  private readonly clock: Clock;
  private readonly turns: Semaphore;
  private readonly recentHeaders: RecentHeaders;

  /** Readers with the same `scope` share their turns and the headers that they have read. */
  constructor(bucket: EpochBucket, rules: IndexRules, clock: Clock, scope: object = bucket) {
    const shared = sharedParts.get(scope) ?? {
      turns: new Semaphore(PARALLEL_READS),
      recent: new RecentHeaders(),
      followed: new Map(),
    };
    sharedParts.set(scope, shared);
    this.turns = shared.turns;
    this.followed = shared.followed;
    this.recentHeaders = shared.recent;
    this.clock = clock;
    this.bucket = bucket;
    this.rules = rules;
  }

  /** 0 without a usable checkpoint. Reads are then still complete, but take the headers of the whole log. */
  async checkpoint(plural?: string): Promise<number> {
    const { checkpoint } = await readCheckpoint(this.bucket);
    if (plural && checkpoint?.schemas[plural] !== this.rules.schemas()[plural]) return 0;
    return checkpoint?.revision ?? 0;
  }

  async isBuilt(plural?: string): Promise<boolean> {
    return (await this.checkpoint(plural)) > 0;
  }

  /** Bounds the consumers of short reads, however many kinds and lists there are. `read` must not take another turn. */
  inTurn<T>(read: () => Promise<T>): Promise<T> {
    return this.turns.run(read);
  }

  /** The actors that may have the term, each with the revision of its entry, or with 0. */
  lookUp(term: string, options: LookUpOptions & LookUpLimits = {}): Promise<Found<number>> {
    return this.inTurn(() => this.find(term, options));
  }

  private async find(term: string, options: LookUpOptions & LookUpLimits): Promise<Found<number>> {
    options.signal?.throwIfAborted();
    const { plural, signal, accepts = () => true, maxKeys = Infinity, dueBy } = options;
    const isDue = (at = 0) => at <= (dueBy ?? Infinity);
    const after = await this.checkpoint(plural);
    const keys = new Map<string, number>();
    // A follower can lag, which matters little for an entry that has long been due.
    const followed = dueBy === undefined ? undefined : this.followed.get(`${term} ${plural}`);
    for (const [key, { at, revision }] of followed ?? [])
      if (isDue(at) && isOfKind(key, plural) && accepts(key)) keys.set(key, revision);
    if (after > 0 && !followed) {
      await untilCurrent(readEntries(this.bucket, { filter: entryFilter(term), signal }), (entry) => {
        const key = parseEntryKey(entry.key)?.actorKey;
        if (dueBy !== undefined && !isDue(decodeEntry(entry)?.at)) return;
        if (key && entry.operation === 'delete') keys.delete(key);
        else if (key && isOfKind(key, plural) && accepts(key)) keys.set(key, entry.revision);
        if (keys.size > maxKeys) throw new TroupeError('TOO_LARGE', `over ${maxKeys} actors have the term`);
      });
    }
    const { keys: recent, revision } = await this.unindexed(term, after, options);
    for (const [key, { header }] of recent) if (isDue(header?.terms[term]) && accepts(key)) keys.set(key, 0);
    return { keys, revision };
  }

  /** The actors that may have the term without an entry, given the checkpoint `after`. */
  async unindexed(term: string, after: number, options: LookUpOptions = {}): Promise<Found<Unindexed>> {
    const { plural } = options;
    const schema = plural && (this.rules.schemas()[plural] ?? '');
    const keys = new Map<string, Unindexed>();
    const scanned = new Set<string>();
    let unknown = 0;
    const observe = ({ key, revision, operation, terms }: Entry, mayScan = false) => {
      const ofEntry = after > 0 ? parseEntryKey(key) : undefined;
      if (ofEntry?.term === term && isOfKind(ofEntry.actorKey, plural))
        keys.set(ofEntry.actorKey, { revision, header: keys.get(ofEntry.actorKey)?.header });
      if (!isOfKind(key, plural)) return;
      const header = decodeTerms(terms);
      const isKnown = header && (!plural || header.schema === schema);
      if (operation === 'delete' || (isKnown && !Object.hasOwn(header.terms, term))) keys.delete(key);
      else if (mayScan && !isKnown && ++unknown > MAX_UNKNOWN) scanned.add(pluralOf(key));
      else keys.set(key, { revision, header: isKnown ? header : undefined });
    };
    const read: ReadHeaders = (from, onEntry) => this.readAfter(from, options, onEntry);
    // The search for timers names no kind, so it never waits for a list.
    let revision = await (plural && after > 0
      ? this.recentHeaders.read(read, after, observe)
      : read(after, (entry) => observe(entry, after === 0)));
    for (const one of scanned) await this.scan(one, term, keys, options.signal);
    // A scan may skip the keys that are written during it.
    if (scanned.size > 0) revision = await this.readAfter(revision, options, observe);
    const isCompacted = after > 0 && (await readMark(this.bucket)).tombstoneRevision > after;
    return isCompacted ? this.unindexed(term, 0, options) : { keys, revision };
  }

  /** The existing actors of a kind that were written after the checkpoint. */
  async recent(
    plural: string,
    signal?: AbortSignal,
  ): Promise<Found<{ readonly revision: number; readonly shape?: string }>> {
    const keys = new Map<string, { revision: number; shape?: string }>();
    const revision = await this.readAfter(
      await this.checkpoint(),
      { plural, signal, skipsEntries: true },
      (entry) => {
        if (entry.operation === 'delete') keys.delete(entry.key);
        else if (isOfKind(entry.key, plural))
          keys.set(entry.key, {
            revision: asVersion(entry).revision,
            shape: decodeTerms(entry.terms)?.shape,
          });
      },
    );
    return { keys, revision };
  }

  /** Reports the entries of a term, and then each change, until `signal` is aborted. A deleted one is undefined. */
  async follow(
    term: string,
    signal: AbortSignal,
    listener: (actorKey: string, entry: IndexEntry | undefined) => void,
    onCurrent?: () => void,
  ): Promise<void> {
    const { bucket } = this;
    const filter = entryFilter(term);
    const report = (entry: Entry) => {
      const key = parseEntryKey(entry.key)?.actorKey;
      if (key && isIndexed(key)) listener(key, decodeEntry(asVersion(entry)));
    };
    // nats-server 2.9 can skip writes made while it creates the consumer of a snapshot.
    const after = await bucket.lastRevision();
    await untilCurrent(readEntries(bucket, { filter, signal }), report);
    onCurrent?.();
    for await (const event of followEntries(bucket, this.clock, { filter, after, signal }))
      if (event.type === 'entry') report(event.entry);
  }

  /** Deletes an outdated entry. The indexer writes it again if the actor has the term. Never rejects. */
  async discard(term: string, actorKey: string, entryRevision: number): Promise<void> {
    if (entryRevision > 0) await this.bucket.delete(entryKey(term, actorKey), entryRevision).catch(() => {});
  }

  private async scan(
    plural: string,
    term: string,
    keys: Map<string, Unindexed>,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    await untilCurrent(readEntries(this.bucket, { filter: `${plural}.>`, signal }), (entry) => {
      const { key, revision } = entry;
      const header = indexedOf(this.rules, plural, recordIn(entry));
      if (Object.hasOwn(header.terms, term) && isIndexed(key)) keys.set(key, { revision, header });
      else keys.delete(key);
    });
  }

  /** A write that was removed during the read has a later one, so a gap is followed by another round. */
  private async readAfter(
    after: number,
    { plural, signal, skipsEntries }: LookUpOptions & { readonly skipsEntries?: boolean },
    onEntry: (entry: Entry) => void,
  ): Promise<number> {
    const { bucket } = this;
    let revision = after;
    for (let round = 0; round < MAX_ROUNDS; round += 1) {
      const [from, last] = [revision, await bucket.lastRevision()];
      if (last <= from) break;
      const filter = (from === 0 || skipsEntries) && plural ? `${plural}.>` : undefined;
      let count = 0;
      revision = await untilCurrent(headersAfter(bucket, from, { filter, signal }), (entry) => {
        count += 1;
        onEntry(entry);
      });
      if (revision >= last && count >= revision - from) break;
    }
    return revision;
  }
}

function isOfKind(key: string, plural: string | undefined): boolean {
  return (!plural || pluralOf(key) === plural) && isIndexed(key);
}
