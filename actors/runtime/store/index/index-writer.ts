// Keeps the entries of the index equal to the terms of the actors (docs/decisions/0083-index.md).
//
// A **term** is a reason to find an actor, such as `wake`, with the time from which it applies. An **entry** is the key
// that stores one term of one actor. The indexer passes on every write in the order of the log, and the writer then
// works in three steps:
//
// 1. Observe. A commit that changes an actor's terms makes the actor **dirty**. Its header usually has the terms before
//    and after, so the record is not read. A write to an entry by another process also makes the actor dirty, which is
//    why a former indexer needs no fence. So does a mismatch that the audit has found.
// 2. Wait for `DELAY_MS`. Work that ends within that time needs no entry.
// 3. Repair. The entries of the terms that may differ are compared with the actor's latest terms, and written.
//
// An actor's entries match the version that a commit replaces, provided that the actor is not dirty and this writer has
// observed every write since that version. Only then is a version **trusted**, and an unchanged term skipped.

import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket, Clock, Entry } from '../../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import { recordIn } from '../record/record.ts';
import { pluralOf } from '../view/view-entry.ts';
import {
  decodeEntry,
  type EntryFault,
  encodeEntry,
  entryKey,
  faultOf,
  POSTPONED_MS,
  parseEntryKey,
} from './index-entries.ts';
import {
  type Indexed,
  type IndexRules,
  indexedOf,
  isIndexed,
  NO_TERMS,
  type Terms,
  type TermsHeader,
} from './index-terms.ts';

const DELAY_MS = 2_000;
const PARALLEL_ACTORS = 64;
const MAX_DIRTY = 10_000;

interface DirtyActor {
  /** The oldest write that has made it dirty. The checkpoint stays before it. */
  revision: number;
  readonly sinceMs: number;
  /** The version for which its entries were written. Undefined if no commit has made it dirty. */
  clean?: CleanVersion;
  /** The terms of its last observed commit. Undefined if the record must be read. */
  latest?: Indexed;
  /** The terms whose entries another process has written. */
  foreignTerms?: Set<string>;
  /** The terms whose entries did not match when the audit read them. */
  auditedTerms?: Set<string>;
}

interface CleanVersion {
  /** 0 if the actor did not exist. */
  readonly revision: number;
  /** Undefined if the version must be read. */
  readonly terms: Terms | undefined;
}

interface EntryWrite {
  readonly term: string;
  readonly actorKey: string;
  readonly revision: number;
}

export class IndexWriter {
  /** By plural, which fields are indexed. A header that names another schema is ignored. */
  readonly schemas: Readonly<Record<string, string>>;
  /** Called for an entry of {@link suspect} whose fault no recent write explains. */
  onRepaired: ((entryKey: string, fault: EntryFault) => void) | undefined;
  private readonly bucket: Bucket;
  private readonly clock: Clock;
  private readonly rules: IndexRules;
  /** The revision of the last observed write. */
  private observed = 0;
  /** Only later versions are trusted. */
  private trustedAfter = 0;
  /** By key, the actors that wait, oldest first. */
  private readonly dirty = new Map<string, DirtyActor>();
  /** The actors that are being repaired. A new commit puts one into `dirty` as well. */
  private readonly batch = new Map<string, DirtyActor>();
  /** The batch covers the writes up to this revision. */
  private batchRevision = 0;
  /** The observed writes to entries, whose author is not known yet. */
  private readonly entryWrites: EntryWrite[] = [];
  /** The revisions of this writer's own writes to entries. */
  private readonly ownWrites = new Set<number>();

  constructor(bucket: Bucket, clock: Clock, rules: IndexRules) {
    this.bucket = bucket;
    this.clock = clock;
    this.rules = rules;
    this.schemas = { ...rules.schemas() };
  }

  get isFull(): boolean {
    return this.dirty.size + this.entryWrites.length >= MAX_DIRTY;
  }

  /** The oldest observed write whose entries may be missing. Infinite if there is none. */
  get oldestDirty(): number {
    let oldest = this.entryWrites[0]?.revision ?? Number.POSITIVE_INFINITY;
    for (const actors of [this.dirty, this.batch])
      for (const { revision } of actors.values()) oldest = Math.min(oldest, revision);
    return oldest;
  }

  get hasSuspects(): boolean {
    return [...this.dirty.values(), ...this.batch.values()].some(({ auditedTerms }) => auditedTerms);
  }

  /** Makes it compare this entry with the actor's latest terms. */
  suspect(key: string, term: string): void {
    const actor = this.markDirty(key, this.observed + 1);
    actor.auditedTerms ??= new Set();
    actor.auditedTerms.add(term);
  }

  /** Stops trusting the versions up to this revision, such as after a gap in the log. */
  distrust(revision: number): void {
    this.trustedAfter = Math.max(this.trustedAfter, revision);
  }

  /** Takes each commit of an indexed actor. */
  observeCommit({ key, revision, operation, replaced = 0 }: Entry, given: TermsHeader | undefined): void {
    this.observed = revision;
    const schema = this.schemas[pluralOf(key)] ?? '';
    const header = given?.schema === schema ? given : undefined;
    const staysClean =
      header && !this.dirty.has(key) && this.suspectTerms(replaced, header.was, header.terms).length === 0;
    if (staysClean) return;
    const actor = this.markDirty(key, revision);
    actor.clean ??= { revision: replaced, terms: header?.was };
    actor.latest = operation === 'delete' ? { schema, terms: NO_TERMS } : header;
  }

  /** The header of a copy has the former terms of its origin. It is not trusted, since a running audit can miss it. */
  observeCopy(entry: Entry, given: TermsHeader | undefined): void {
    this.observeCommit({ ...entry, replaced: 0 }, given && { ...given, was: given.terms });
  }

  /** Takes each other write. Returns false if it does not concern the index. */
  observeOther({ key, revision }: Entry): boolean {
    this.observed = revision;
    const entry = parseEntryKey(key);
    if (entry && isIndexed(entry.actorKey)) this.entryWrites.push({ ...entry, revision });
    return entry !== undefined;
  }

  /** Repairs the actors that have waited. After an error, the next call finishes the batch. Calls must not overlap. */
  async flush(signal: AbortSignal): Promise<void> {
    const { batch } = this;
    if (batch.size === 0) this.takeBatch();
    if (batch.size === 0) return;
    await inParallel([...batch], PARALLEL_ACTORS, async ([key, actor]) => {
      signal.throwIfAborted();
      await this.repair(key, actor);
      batch.delete(key);
    });
  }

  private markDirty(key: string, revision: number): DirtyActor {
    const actor = this.dirty.get(key) ?? { revision, sinceMs: this.clock.monotonic() };
    actor.revision = Math.min(actor.revision, revision);
    this.dirty.set(key, actor);
    return actor;
  }

  private takeBatch(): void {
    const dueMs = this.clock.monotonic() - (this.isFull ? 0 : DELAY_MS);
    this.markForeignWrites();
    this.batchRevision = this.observed;
    for (const [key, actor] of this.dirty) {
      if (actor.sinceMs > dueMs) break;
      this.dirty.delete(key);
      this.batch.set(key, actor);
    }
  }

  /** An own write can be observed before it is acknowledged, so this runs only between batches. */
  private markForeignWrites(): void {
    for (const { term, actorKey, revision } of this.entryWrites.splice(0)) {
      if (this.ownWrites.delete(revision)) continue;
      const actor = this.markDirty(actorKey, revision);
      actor.foreignTerms ??= new Set();
      actor.foreignTerms.add(term);
    }
  }

  private async repair(key: string, actor: DirtyActor): Promise<void> {
    const { clean, latest: observed, foreignTerms, auditedTerms } = actor;
    const { bucket } = this;
    const stored = observed ? undefined : await bucket.get(key, { confirmed: true });
    const latest = observed ?? this.termsIn(key, stored);
    const mustReadClean = clean !== undefined && clean.revision > 0 && !clean.terms;
    const was = mustReadClean
      ? this.termsIn(key, await bucket.getRevision(key, clean.revision)).terms
      : (clean?.terms ?? NO_TERMS);
    const suspects = clean ? this.suspectTerms(clean.revision, was, latest.terms) : [];
    // The entries are about to match a newer version than those that the commits after the batch have replaced.
    const isNewer = stored !== undefined && stored.revision > this.batchRevision;
    if (isNewer) this.distrust(stored.revision);
    for (const term of new Set([...(foreignTerms ?? []), ...suspects, ...(auditedTerms ?? [])])) {
      const at = Object.hasOwn(latest.terms, term) ? latest.terms[term] : undefined;
      const isForeign = foreignTerms?.has(term) === true;
      const isAudited = auditedTerms?.has(term) === true;
      const mayExist = was[term] !== undefined || isForeign || isAudited;
      const replaced = await this.writeEntry(entryKey(term, key), at, latest.storedAt, mayExist);
      if (!replaced || !isAudited || isForeign || clean || isNewer) continue;
      const fault = (replaced.entry?.revision ?? 0) <= this.batchRevision && faultOf(replaced.entry, at);
      const record = fault === 'missing' && stored && recordIn(stored);
      if (record && this.rules.isLaterTerm?.(record, term)) continue;
      if (fault) this.onRepaired?.(entryKey(term, key), fault);
    }
  }

  /** The terms whose entries may not fit `now`, given that the version at `revision` had the terms `was`. */
  private suspectTerms(revision: number, was: Terms, now: Terms): string[] {
    const all = Object.keys({ ...was, ...now });
    return revision > this.trustedAfter ? all.filter((term) => !this.fits(was[term], now[term])) : all;
  }

  /**
   * True if an entry with the time `entryAt` can stay for a term with the time `termAt`. Either is undefined if it does
   * not exist. An entry may be early, because the record decides. That is worth a write only if the entry is due soon
   * and the term is far away.
   */
  private fits(entryAt: number | undefined, termAt: number | undefined): boolean {
    if (entryAt === termAt) return true;
    if (entryAt === undefined || termAt === undefined || entryAt > termAt) return false;
    const soon = this.clock.now() + POSTPONED_MS;
    return entryAt > soon || termAt <= soon + POSTPONED_MS;
  }

  /** The terms of a stored version. Errors: `GONE` if this writer's schema of the kind is outdated. */
  private termsIn(key: string, version: Entry | undefined): Indexed {
    const plural = pluralOf(key);
    const indexed = indexedOf(this.rules, plural, version && recordIn(version));
    if (indexed.schema === (this.schemas[plural] ?? '')) return indexed;
    throw new TroupeError('GONE', `the indexed fields of ${plural} have changed`);
  }

  /**
   * Without `at`, deletes the entry. Unless it `mayExist`, it is read only after a write has found that it does.
   * Resolves to what it has replaced, or to undefined if no write was needed.
   */
  private async writeEntry(
    key: string,
    at: number | undefined,
    storedAt: number | undefined,
    mayExist: boolean,
  ): Promise<{ readonly entry: Entry | undefined } | undefined> {
    const { bucket } = this;
    const stored = mayExist ? await bucket.get(key, { confirmed: true }) : undefined;
    if (this.fits(decodeEntry(stored)?.at, at) && !faultOf(stored, at)) return undefined;
    const expected = stored?.revision ?? 0;
    try {
      const write =
        at === undefined
          ? bucket.delete(key, expected)
          : bucket.update(key, encodeEntry(at, storedAt), expected);
      this.ownWrites.add(await write);
      return { entry: stored };
    } catch (error) {
      if (mayExist || !hasCode(error, 'STALE_REVISION')) throw error;
      return this.writeEntry(key, at, storedAt, true);
    }
  }
}
