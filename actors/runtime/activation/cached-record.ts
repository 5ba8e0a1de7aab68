// An activation's cached record: not loaded, absent, or present at a revision. It reads the record, writes it with
// compare-and-set and invalidates it. The cache can be stale; only the next compare-and-set confirms it.

import { MAX_HISTORY, MAX_MARKER_BYTES, staleRevision } from '../../../messaging/buckets.ts';
import { type ActorId, isCustomPlural, isUnboundedPlural } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { ActorHandle, Decider } from '../behavior.ts';
import {
  type CurrentRequest,
  type Outcomes,
  outcomesAtRevision,
  pruneOutcomes,
  smallestOutcomes,
  withoutReceiptReply,
} from '../ledger/outcomes.ts';
import { MARK_KEY, markIn } from '../store/compaction/compaction-mark.ts';
import { encodeTerms, type Indexed, indexedOf } from '../store/index/index-terms.ts';
import { withInputs } from '../store/pages/input-pages.ts';
import {
  type ActorRecord,
  decodeEntry,
  decodeTombstone,
  encodeRecord,
  encodeShared,
  encodeTombstone,
  isErasure,
  type LoadedRecord,
  objectRevisionOf,
} from '../store/record/record.ts';
import {
  type InputPage,
  inputPagesOf,
  type LargeInput,
  withoutInputs,
  withValueAt,
} from '../store/record/shared-values.ts';
import {
  downgradeRecord,
  newestVersion,
  oldestVersion,
  type RecordCodec,
  upgradeRecord,
  versionOf,
} from '../store/record/versions.ts';
import { throwNoLeader } from '../store/view/freshness.ts';
import type { ActivationHost, ActorKind } from './activation-host.ts';
import { commit } from './commit.ts';
import { PagedInputs } from './paged-inputs.ts';

/** The pause before a stale read is repeated. It doubles each time. */
const STALE_READ_MS = 25;
/** After a pause of this length, a stale read is accepted: the compare-and-set still protects the record. */
const MAX_STALE_READ_MS = 1_000;
/** After this many commits, the versions of a former owner are copied before the store's history loses them. */
const COPY_AFTER_COMMITS = 16;
/** Room in a NATS message for headers and for encryption. */
const HEADER_BYTES = 2_048;
/** Stands for the revision of a commit that has not been sent yet, which is higher than any other. */
const STAGED = Number.MAX_SAFE_INTEGER;

export class CachedRecord {
  private readonly id: ActorId;
  private readonly key: string;
  private readonly codec: RecordCodec;
  private readonly host: ActivationHost;
  /** Undefined if the record does not exist or is not loaded. */
  current: LoadedRecord | undefined;
  /** The cached object as JSON, if the kind's code may modify it in place. */
  private objectJson: string | undefined;
  /** The object of the latest decision as JSON, until that is committed or discarded. */
  private decided: { readonly object: unknown; readonly json: string } | undefined;
  private loaded = false;
  /** The revision of the cached record or of its deletion; 0 if the store has no entry. */
  revision = 0;
  /** The revision of the last erasure that a read has found; 0 if there was none. */
  erasedAt = 0;
  /** The newest revision that is known to be stored. */
  private newest = 0;
  /** Since the record was read. */
  private commits = 0;
  /** The version of the stored record. Only a rollback overwrites it with an older version. */
  private storedVersion = 1;
  /** The terms of the stored record. Undefined if its kind is not indexed. */
  private indexed: Indexed | undefined;
  /** Set while the stored record has a large input. */
  private inputs: PagedInputs | undefined;
  /** Set when another host may have served the actor. Leases cannot rule that out, since the store can lose them. */
  isInDoubt = false;
  /** The outcomes of recent requests to this key, kept even while it has no object. */
  outcomes: Outcomes | undefined;

  constructor(id: ActorId, key: string, codec: RecordCodec, host: ActivationHost) {
    this.id = id;
    this.key = key;
    this.codec = codec;
    this.host = host;
  }

  get isLoaded(): boolean {
    return this.loaded;
  }

  /** Reads from the stream's leader. Returns the revision of the record or of its deletion. */
  async load(): Promise<number> {
    await this.read();
    // A deposed or newly elected leader can lack an acknowledged write.
    // Not retry(): the last read is used even if it is stale.
    for (let pauseMs = STALE_READ_MS; this.isStale && pauseMs < MAX_STALE_READ_MS; pauseMs *= 2) {
      await this.host.world.clock.sleep(pauseMs);
      await this.read();
    }
    return this.revision;
  }

  /** Keeps the record only if the stream's leader has the same revision. Never rejects. */
  async verify(): Promise<void> {
    this.isInDoubt = false;
    if (!this.loaded) return;
    const entry = await this.host.bucket.get(this.key).catch(() => ({ revision: -1 }));
    if ((entry?.revision ?? 0) !== this.revision) this.invalidate();
  }

  private get isInView(): boolean {
    return this.host.view.follows(this.id.plural);
  }

  private async read(): Promise<void> {
    if (!this.isInView) this.observeRevision(this.revision);
    let entry = await this.host.bucket.get(this.key);
    if (this.mayLoseWork(entry)) entry = await this.host.bucket.get(this.key, { confirmed: true });
    let stored = entry?.operation === 'put' ? decodeEntry(entry) : undefined;
    const pages = stored && inputPagesOf(stored);
    this.inputs = pages?.length ? new PagedInputs(this.host, this.key, pages) : undefined;
    if (this.inputs) stored = await withInputs(this.host.bucket, this.key, stored!);
    this.indexed = this.indexedOf(stored);
    if (entry && !this.isInView) this.host.observeStored(this.key, stored, entry.revision);
    const record = stored && upgradeRecord(stored, this.codec, this.key);
    this.storedVersion = stored ? versionOf(stored) : 1;
    this.set(record, entry?.revision ?? 0);
    this.outcomes = entry ? outcomesIn(entry, stored) : this.compactedOutcomes();
    if (entry?.operation === 'delete' && isErasure(entry)) this.erasedAt = entry.revision;
    // The tombstone that the view reported may have been compacted since.
    if (!entry) this.newest = 0;
    // A refused write names the position of a copy, which is not a newer version.
    else if (this.newest <= (entry.copiedTo ?? 0)) this.newest = entry.revision;
    // A former leader that has not yet noticed the election can return a stale value.
    this.observeRevision(this.host.view.get(this.key)?.revision ?? 0);
    this.loaded = true;
    this.commits = 0;
  }

  /** True if the read may be from a former leader, and would drop timers or work that no view brings back. */
  private mayLoseWork(entry: Entry | undefined): boolean {
    if (!isCustomPlural(this.id.plural)) return false;
    const timersAt = this.host.deadlines.revisionOf(this.key);
    return entry ? entry.revision < timersAt : Math.max(timersAt, this.revision, this.newest) > 0;
  }

  /**
   * Without an entry, the key's tombstone and its outcome table may have been compacted, so the outcomes up to the
   * revision `forgotten` are marked as unknown.
   */
  private compactedOutcomes(): Outcomes | undefined {
    const { view } = this.host;
    const forgotten = Math.min(markIn(view.get(MARK_KEY)?.record).tombstoneRevision, view.revision);
    return forgotten > 0 ? { forgotten } : undefined;
  }

  /** Skips the read if this host has not seen the key. The compare-and-set fails if the key exists. */
  presumeAbsent(): boolean {
    if (this.host.hasSeen(this.key)) return false;
    this.loaded = true;
    this.inputs = undefined;
    this.set(undefined, 0);
    this.indexed = this.indexedOf(undefined);
    this.outcomes = this.compactedOutcomes();
    return true;
  }

  /** Checks with a quorum that the record in memory is current. Errors: `STALE_REVISION`, `UNAVAILABLE`. */
  async confirm(): Promise<void> {
    const { bucket } = this.host;
    const { revision = 0 } = (await bucket.get(this.key, { confirmed: true }).catch(throwNoLeader)) ?? {};
    if (revision !== this.revision) throw staleRevision(bucket.name, this.key, this.revision, revision);
  }

  /** Encodes the object of a decision. Its comparison and its commit reuse the text. */
  encodeDecided(object: unknown): string {
    this.decided = { object, json: JSON.stringify(object) };
    return this.decided.json;
  }

  /** Call it after each message, since the kind's code may then modify the object. */
  forgetDecided(): void {
    this.decided = undefined;
  }

  private jsonOf(object: unknown): string {
    return this.decided && this.decided.object === object ? this.decided.json : JSON.stringify(object);
  }

  /**
   * Returns the record to store next. An unchanged object keeps its revision, unless it belongs to a user's actor
   * whose state has changed, which watches can select by.
   */
  versioned(record: ActorRecord): ActorRecord {
    const { object, actor } = record;
    const { current: cached, objectJson } = this;
    const isSame =
      cached &&
      (objectJson
        ? objectJson === this.jsonOf(object) && sameJson(cached.record.actor.value, actor.value)
        : sameJson(cached.record.object, object));
    const objectRevision =
      isSame && objectRevisionOf(cached) !== STAGED ? objectRevisionOf(cached) : undefined;
    return objectRevision === actor.objectRevision
      ? record
      : { object, actor: Object.assign({}, actor, { objectRevision }) };
  }

  /** Stores the record in the newest version that every running host can read. Errors: those of {@link commit}. */
  async store(record: ActorRecord, current?: CurrentRequest): Promise<number> {
    const { host, key, codec } = this;
    const version = codec.upgrades?.length ? this.versionToStore() : newestVersion(codec);
    const { object, actor } = downgradeRecord(record, codec, version);
    const large = codec.largeInputs?.({ object, actor });
    if (large) this.inputs ??= new PagedInputs(host, key);
    const pages = large && (await this.inputs!.write(large, this.revision));
    const recordWith = (outcomes: Outcomes | undefined): ActorRecord => ({
      object,
      actor: Object.assign({}, actor, { outcomes }),
    });
    let stored = recordWith(this.outcomesWith(current));
    const maxBytes = host.world.bus.maxPayloadBytes - HEADER_BYTES;
    const json = this.jsonOf(object);
    const shared = this.encodeShared(stored, json, pages, maxBytes, large);
    let value = shared ?? encodeRecord(stored, json);
    if (value.length > maxBytes) {
      stored = recordWith(this.outcomesWith(withoutReceiptReply(current), smallestOutcomes));
      value = encodeRecord(stored);
    }
    const isInView = host.view.follows(this.id.plural);
    if (isInView) host.view.expect(key, value, stored, codec.isModifiedInPlace);
    const indexed = this.indexedOf(stored);
    const terms = encodeTerms(indexed, this.indexed);
    const revision = await this.write(value, (expected) => {
      const write = host.bucket.update(key, value, expected, terms);
      host.deadlines.backlog.track(write);
      return write;
    });
    this.indexed = indexed;
    this.inputs?.committed((value === shared && pages) || []);
    if (!large) this.inputs = undefined;
    this.storedVersion = version;
    this.outcomes = outcomesAtRevision(stored.actor.outcomes, revision);
    if (isInView) return revision;
    host.view.recent.add(key, revision, value);
    host.observeStored(key, stored, revision);
    if (++this.commits === COPY_AFTER_COMMITS) this.copyAwaitedVersions();
    return revision;
  }

  private versionToStore(): number {
    const { host, codec } = this;
    return Math.min(
      Math.max(this.storedVersion, host.newestCommonVersion(this.id.plural), oldestVersion(codec)),
      codec.heldVersion?.() ?? newestVersion(codec),
    );
  }

  /** Reads the versions whose senders may still retry, unless this process has them. */
  private copyAwaitedVersions(): void {
    const { bucket, view } = this.host;
    const done = Object.values(this.outcomes?.sessions ?? {}).flatMap((session) => session.done);
    const revisions = [...new Set(done.map(([, revision]) => Math.abs(revision)))].sort((a, b) => b - a);
    for (const revision of revisions.slice(0, MAX_HISTORY)) {
      if (view.recent.has(this.key, revision)) continue;
      bucket.getRevision(this.key, revision).then(
        (entry) => entry?.operation === 'put' && view.recent.add(this.key, revision, entry.value),
        // A retry reads the store again.
        () => {},
      );
    }
  }

  private encodeShared(
    record: ActorRecord,
    json: string,
    pages: readonly InputPage[] | undefined,
    maxBytes: number,
    large: readonly LargeInput[] = [],
  ): Uint8Array | undefined {
    const form = this.codec.share?.(pages?.length ? withoutInputs(record, pages) : record, json.length);
    if (!form) return undefined;
    let rest = record;
    let roomBytes = maxBytes;
    for (const { path, summary } of large) {
      if (summary) rest = withValueAt(rest, path, null);
      roomBytes -= summary?.bytes ?? 0;
    }
    return encodeShared(rest, form, json, roomBytes);
  }

  /** Writes a tombstone for the message `applied`. Errors: those of {@link commit}. */
  async remove(applied: string, user?: string, current?: CurrentRequest): Promise<number> {
    let outcomes = this.outcomesWith(current);
    let value = encodeTombstone({ applied, outcomes });
    if (value.length > MAX_MARKER_BYTES) {
      const delivery = current?.delivery && ([current.delivery[0], [current.delivery[1][0]]] as const);
      outcomes = this.outcomesWith(
        current && { ...withoutReceiptReply(current), warning: undefined, delivery },
        smallestOutcomes,
      );
      value = encodeTombstone({ applied, outcomes });
    }
    const indexed = this.indexedOf(undefined);
    const terms = encodeTerms(indexed, this.indexed);
    const revision = await this.write(value, (expected) =>
      this.host.bucket.delete(this.key, expected, user, value, terms),
    );
    this.indexed = indexed;
    this.inputs?.committed([]);
    this.inputs = undefined;
    this.outcomes = outcomesAtRevision(outcomes, revision);
    if (!this.isInView) this.host.observeStored(this.key, undefined, revision);
    return revision;
  }

  private outcomesWith(current: CurrentRequest | undefined, prune = pruneOutcomes): Outcomes | undefined {
    const table = prune(this.outcomes, this.host.world.clock.now());
    return current ? Object.assign({}, table, { current }) : table;
  }

  private indexedOf(record: ActorRecord | undefined): Indexed | undefined {
    const { plural } = this.id;
    return isUnboundedPlural(plural) ? indexedOf(this.host.index.rules, plural, record) : undefined;
  }

  private write(value: Uint8Array, send: (expected: number) => Promise<number>): Promise<number> {
    const { host, key, revision: base } = this;
    const isOwner = () => host.owns(this.id);
    return commit({
      bucket: host.bucket,
      key,
      value,
      base,
      attempts: host.limits.commitAttempts,
      send,
      isOwner,
    });
  }

  /** Runs a synchronous function that may {@link stage} decisions, and then restores the cache. */
  speculate<T>(work: () => T): T {
    const { current, objectJson, revision, outcomes } = this;
    try {
      return work();
    } finally {
      Object.assign(this, { current, objectJson, revision, outcomes });
    }
  }

  /** Shows a decision as if it were committed, so that the next one can follow it. `record` is set if it changed. */
  stage(record: ActorRecord | undefined, current: CurrentRequest): void {
    if (record) this.set(record, STAGED);
    this.outcomes = outcomesAtRevision(Object.assign({}, this.outcomes, { current }), STAGED);
  }

  /** Caches the record that was stored; undefined if it was deleted. */
  set(record: ActorRecord | undefined, revision: number): void {
    this.current = record && { record, revision };
    if (this.codec.isModifiedInPlace) this.objectJson = record && this.jsonOf(record.object);
    this.revision = revision;
  }

  observeRevision(revision: number): void {
    this.newest = Math.max(this.newest, revision);
  }

  /** True if a newer revision than the cached one is known. */
  get isStale(): boolean {
    return this.loaded && this.newest > this.revision;
  }

  /** Invalidates the cache if another host has written a newer revision. */
  invalidateIfStale(): void {
    if (this.isStale) this.invalidate();
  }

  /** Invalidates the cache. Without a view of the kind, the error is the only sign of a newer revision. */
  writeFailed(error: unknown): void {
    this.invalidate();
    if (this.isInView) return;
    if (hasCode(error, 'STALE_REVISION')) this.observeRevision(Number(error.details.revision ?? 0));
    else if (hasCode(error, 'TIMEOUT')) void this.host.unseenWrites.expect(this.id);
  }

  invalidate(): void {
    this.loaded = false;
    this.current = undefined;
  }
}

export function outcomesIn(
  { value, revision }: Entry,
  record: ActorRecord | undefined,
): Outcomes | undefined {
  return outcomesAtRevision((record?.actor ?? decodeTombstone(value)).outcomes, revision);
}

/** An activation, as its deduplicator and its handling of faults use it. */
export interface ActiveActor extends ActorHandle {
  readonly kind: ActorKind;
  readonly host: ActivationHost;
  readonly cache: CachedRecord;
  readonly decider: Decider;
  /** Sends a write. Invalidates the cached record if the write fails, since it may then be stale. */
  write<T>(send: () => Promise<T>): Promise<T>;
  /** Caches what a commit has stored, and passes it on to the deadline index and the running work. */
  stored(record: ActorRecord | undefined, revision: number): void;
}
