// The object bucket of one process, whose revisions never go back.
//
// NATS issues sequence numbers again after a stream is restored, replaced or has lost its end. So this process
// remembers the newest write that it has seen. After a sign of trouble, every operation waits until that write is found
// in the store. If it is gone, a new epoch is stored, whose offset lifts every entry above all earlier revisions. To
// the rest of Troupe that looks like a restore: watches expire, and no earlier revision passes a compare-and-set.
//
// It also hides the cleaner's copies (messaging/copies.ts). A read of a key returns versions, and the revision of a
// version passes a compare-and-set wherever the version is now. Only `watch`, `next` and removals use positions.
import { ROUNDING_MS, staleRevision } from '../../../messaging/buckets.ts';
import { asVersion, positionOf, versionsOf } from '../../../messaging/copies.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type {
  Bucket,
  BucketOptions,
  BucketUsage,
  Entry,
  ObsoleteRevision,
  ReadOptions,
  Store,
  WatchEvent,
  WatchOptions,
  World,
} from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { readMark } from './compaction/compaction-mark.ts';
import { clusterId } from './compaction/retention.ts';
import { EPOCH_GAP, epochIn, FIRST_EPOCH, inEpoch, nextEpoch, withEpoch } from './epoch.ts';
import { RecentCache } from './recent.ts';
import { readPlainRecord, writePlainRecord } from './record/plain-records.ts';
import { decodeRecord, type RecordOf } from './record/record.ts';

/** A newly elected leader can lack a write for a moment, so a missing one is looked up again after this time. */
const SECOND_LOOK_MS = 250;
const MAX_ATTEMPTS = 5;
/** The keys whose position is remembered between a read and a write. */
const MAX_COPIED_KEYS = 10_000;
const REPORT_INTERVAL_MS = 3_600_000;

/** A write that the store has acknowledged. */
export type KnownWrite = Pick<Entry, 'revision'> & Partial<Pick<Entry, 'key' | 'createdAt'>>;

interface BucketOwner {
  readonly world: Pick<World, 'store' | 'clock' | 'trace'>;
  readonly cluster: string;
}

const opened = new WeakMap<Store, Map<string, ObjectBucket>>();

/** All users of a connection share one. Errors: those of {@link Store.bucket}. */
export async function objectBucket(owner: BucketOwner, options?: BucketOptions): Promise<ObjectBucket> {
  const { store } = owner.world;
  const raw = await store.bucket(bucketsOf(owner.cluster).objects, options);
  const buckets = opened.get(store) ?? new Map<string, ObjectBucket>();
  const bucket = buckets.get(raw.name) ?? new ObjectBucket(raw, owner);
  opened.set(store, buckets.set(raw.name, bucket));
  return bucket;
}

export class ObjectBucket implements Bucket {
  readonly name: string;
  /** The bucket with the stream's own sequence numbers. */
  readonly raw: Bucket;
  readonly next: Bucket['next'];
  readonly copy: Bucket['copy'];
  readonly trimAll: Bucket['trimAll'];
  readonly canPurge: Bucket['canPurge'];
  readonly purgeAll: Bucket['purgeAll'];
  readonly recordRemovals: Bucket['recordRemovals'];
  readonly lostBytes: Bucket['lostBytes'];
  epoch = FIRST_EPOCH;
  private readonly owner: BucketOwner;
  private readonly clusterKey: string;
  private readonly watches = new Set<AbortController>();
  /** Created when a read finds a copy. */
  private copied: RecentCache<Pick<Entry, 'revision' | 'copiedTo'>> | undefined;
  /** Of the cluster record. Undefined until that has been read. */
  private uid: string | undefined;
  private newest: KnownWrite = { revision: 0 };
  /** The signs of trouble that no check has covered yet. */
  private doubts = 1;
  /** Set once the store is known to have gone back in this epoch. */
  private loss: string | undefined;
  private checking: Promise<void> | undefined;
  private isEmptyReported = false;
  private reportedAt = Number.NEGATIVE_INFINITY;

  constructor(raw: Bucket, { world, cluster }: BucketOwner) {
    this.name = raw.name;
    this.raw = raw;
    this.owner = { world, cluster };
    this.clusterKey = keyOf(clusterId(cluster));
    this.lostBytes = raw.lostBytes?.bind(raw);
    this.next =
      raw.next &&
      ((filter, fromRevision) =>
        this.read(
          () => raw.next!(filter, this.sequenceOf(fromRevision)),
          (entry) => entry && this.lifted(entry),
        ));
    this.copy =
      raw.copy &&
      ((entry) => {
        const version = asVersion(entry);
        this.copied?.take(entry.key);
        return this.writeAt(entry.key, positionOf(entry), (copiedTo) =>
          raw.copy!({ ...version, revision: this.sequenceOf(version.revision), copiedTo }),
        );
      });
    this.trimAll =
      raw.trimAll &&
      (async (entries) => {
        await this.checked();
        await raw.trimAll!(this.inSequences(entries));
      });
    this.canPurge = raw.canPurge?.bind(raw);
    this.purgeAll =
      raw.purgeAll &&
      (async (entries, witness) => {
        await this.checked();
        return raw.purgeAll!(this.inSequences(entries), {
          ...witness,
          revision: this.sequenceOf(witness.revision),
        });
      });
    this.recordRemovals =
      raw.recordRemovals &&
      (async (revision, deletedKeys) => {
        await this.checked();
        return raw.recordRemovals!(this.sequenceOf(revision), deletedKeys);
      });
  }

  /** The newest revision that this process has read or written. */
  get knownRevision(): number {
    return this.newest.revision;
  }

  /** Makes the next operation check the store first. With `loss`, that begins a new epoch for this reason. */
  doubt(loss?: string): void {
    this.doubts += 1;
    this.loss ??= loss;
  }

  /** Begins a new epoch if the store lacks a write that `witness` knows of. Errors: those of the store. */
  async expect(write: KnownWrite, witness: string): Promise<void> {
    await this.checked();
    const { epoch } = this;
    if (!(await this.hasLost(write)) || epoch !== this.epoch) return;
    if (write.revision > this.newest.revision) this.newest = write;
    this.doubt(`it lacks revision ${write.revision}, which is known from ${witness}`);
    await this.checked();
  }

  /**
   * Begins a new epoch because `witness` has seen a revision above `revision`, unless the store has one too. That is
   * looked up for `key`, if given. A node or a service could claim this falsely, so it counts once an hour.
   */
  async expectAbove(revision: number, witness: string, key?: string): Promise<void> {
    const entry = key ? await this.get(key, { confirmed: true }) : undefined;
    const newest = key ? entry && positionOf(entry) : await this.lastRevision();
    const nowMs = this.owner.world.clock.monotonic();
    if ((newest ?? 0) > revision || nowMs - this.reportedAt < REPORT_INTERVAL_MS) return;
    this.reportedAt = nowMs;
    this.doubt(`${witness} has seen a revision that it lacks`);
    await this.checked();
  }

  get(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    return this.read(
      () => this.raw.get(key, options),
      (entry) =>
        entry && (entry.origin ? this.remembered(asVersion(this.lifted(entry))) : this.lifted(entry)),
    );
  }

  getRevision(key: string, revision: number): Promise<Entry | undefined> {
    return this.read(
      async () => {
        const sequence = this.sequenceOf(revision);
        const entry = await this.raw.getRevision(key, sequence);
        if (entry || sequence < 1 || !this.copy) return entry;
        const next = await this.raw.next?.(key, sequence + 1);
        return next?.origin?.revision === sequence ? next : undefined;
      },
      (entry) => entry && asVersion(this.lifted(entry)),
    );
  }

  history(key: string, fromRevision = 0): Promise<Entry[]> {
    return this.read(
      () => this.raw.history(key, this.sequenceOf(fromRevision)),
      (entries) =>
        versionsOf(entries.map((entry) => this.lifted(entry))).filter(
          ({ revision, copiedTo }) => !copiedTo || revision >= fromRevision,
        ),
    );
  }

  usage(): Promise<BucketUsage> {
    return this.read(
      () => this.raw.usage(),
      // A crash can bring back entries before the first one of the epoch, where no watch can start.
      (usage) => ({
        ...usage,
        firstRevision: Math.max(usage.firstRevision + this.epoch.offset, this.epoch.revision),
      }),
    );
  }

  lastRevision(): Promise<number> {
    const known = this.newest.revision;
    return this.read(
      () => this.raw.lastRevision(),
      (sequence) => {
        const revision = sequence + this.epoch.offset;
        if (revision < known || revision >= this.newest.revision + EPOCH_GAP) this.doubt();
        return revision;
      },
    );
  }

  async trim(key: string, revision: number, options?: { readonly erase?: boolean }): Promise<void> {
    await this.checked();
    await this.raw.trim(key, this.sequenceOf(revision), options);
  }

  update(key: string, value: Uint8Array, expected: number, terms?: string): Promise<number> {
    return this.write(key, expected, (sequence) => this.raw.update(key, value, sequence, terms));
  }

  put(key: string, value: Uint8Array): Promise<number> {
    return this.writeAt(key, 0, () => this.raw.put(key, value));
  }

  delete(key: string, expected: number, user?: string, value?: Uint8Array, terms?: string): Promise<number> {
    return this.write(key, expected, (sequence) => this.raw.delete(key, sequence, user, value, terms));
  }

  async *watch({ fromRevision: from, signal, ...rest }: WatchOptions = {}): AsyncGenerator<WatchEvent> {
    await this.checked();
    const { epoch } = this;
    const gone = () => new TroupeError('GONE', `bucket "${this.name}" has begun a new epoch`);
    if (from !== undefined && from < epoch.revision) throw gone();
    if (signal?.aborted) return;
    const ending = new AbortController();
    const end = () => ending.abort();
    signal?.addEventListener('abort', end);
    this.watches.add(ending);
    const options = { ...rest, fromRevision: from && this.sequenceOf(from), signal: ending.signal };
    const onInterrupted = () => {
      this.doubt();
      // An idle process must find out too. After a failure, the next operation checks again.
      this.checked()?.catch(() => {});
    };
    try {
      for await (const event of this.raw.watch({ ...options, onInterrupted })) {
        if (epoch !== this.epoch) break;
        const lifted: WatchEvent =
          event.type === 'entry'
            ? { type: 'entry', entry: this.lifted(event.entry) }
            : { type: 'current', revision: event.revision + epoch.offset };
        if (this.doubts > 0) await this.checked();
        if (epoch !== this.epoch) break;
        yield lifted;
      }
    } catch (error) {
      if (hasCode(error, 'GONE', 'NOT_FOUND')) this.doubt();
      throw error;
    } finally {
      signal?.removeEventListener('abort', end);
      this.watches.delete(ending);
    }
    if (epoch !== this.epoch) throw gone();
  }

  private async read<T>(request: () => Promise<T>, lift: (result: T) => T): Promise<T> {
    if (this.doubts > 0) await this.checked();
    const { epoch } = this;
    try {
      const result = await request();
      if (epoch === this.epoch) {
        const lifted = lift(result);
        if (this.doubts > 0) await this.checked();
        if (epoch === this.epoch) return lifted;
      }
    } catch (error) {
      throw this.failure(error);
    }
    return this.read(request, lift);
  }

  private remembered(version: Entry): Entry {
    const { key, revision, copiedTo } = version;
    this.copied ??= new RecentCache(MAX_COPIED_KEYS);
    this.copied.set(key, { revision, copiedTo }, 1);
    return version;
  }

  /** A refused write was not stored, so it can be sent again if only a copy has replaced the expected version. */
  private write(key: string, expected: number, send: (expected: number) => Promise<number>): Promise<number> {
    const known = this.copied?.take(key);
    const position = known?.revision === expected ? positionOf(known) : expected;
    const written = this.writeAt(key, position, send);
    if (expected <= 0 || !this.copy) return written;
    return written.catch(async (error: unknown) => {
      const newest = hasCode(error, 'STALE_REVISION') ? await this.get(key).catch(() => {}) : undefined;
      if (!newest || newest.revision !== expected || positionOf(newest) <= position) throw error;
      return this.write(key, expected, send);
    });
  }

  private async writeAt(
    key: string,
    expected: number,
    send: (expected: number) => Promise<number>,
  ): Promise<number> {
    const decidedIn = this.uid && this.epoch;
    if (this.doubts > 0) await this.checked();
    const { epoch, newest } = this;
    if ((decidedIn && decidedIn !== epoch) || (expected > 0 && expected < epoch.revision))
      throw staleRevision(this.name, key, expected);
    const sequence = expected > 0 ? expected - epoch.offset : expected;
    let revision: number;
    try {
      revision = (await send(sequence)) + epoch.offset;
    } catch (error) {
      if (hasCode(error, 'STALE_REVISION') && Number(error.details.revision) < sequence) this.doubt();
      throw this.failure(error);
    }
    if (epoch === this.epoch) {
      if (revision <= newest.revision) this.doubt(wentBackTo(revision - 1, newest));
      else if (this.observe({ key, revision })) return revision;
    }
    // The write is stored, but its revision depends on the epoch.
    await this.checked()?.catch(() => {});
    if (epoch === this.epoch && this.doubts === 0) return revision;
    throw new TroupeError('UNSURE', `${key}: the store was replaced during the write`);
  }

  /** A missing bucket may come back, and must not be taken for a missing object. */
  private failure(cause: unknown): unknown {
    if (!hasCode(cause, 'NOT_FOUND')) return cause;
    this.doubt();
    return new TroupeError('UNAVAILABLE', cause.message, { cause });
  }

  /** 0, which no entry has, for a revision of an earlier epoch. */
  private sequenceOf(revision: number): number {
    return revision < this.epoch.revision ? 0 : revision - this.epoch.offset;
  }

  /** Leaves out those of an earlier epoch. */
  private inSequences(entries: readonly ObsoleteRevision[]): ObsoleteRevision[] {
    const { revision: first, offset } = this.epoch;
    return entries
      .filter(({ revision }) => revision >= first)
      .map(({ key, revision, obsoletedBy }) => ({
        key,
        revision: revision - offset,
        obsoletedBy: obsoletedBy - offset,
      }));
  }

  private lifted(stored: Entry): Entry {
    const { offset, revision } = this.epoch;
    const entry = offset === 0 ? stored : inEpoch(stored, this.epoch);
    const isCluster = entry.key === this.clusterKey && entry.operation === 'put' && entry.value.length > 0;
    if (isCluster && epochIn(decodeRecord(entry.value, entry.key)).revision > revision) this.doubt();
    this.observe(entry);
    return entry;
  }

  /** Returns false if the write may belong to another epoch. */
  private observe(write: KnownWrite): boolean {
    const { revision, key = write.key } = this.newest;
    const isOdd =
      write.revision >= revision + EPOCH_GAP || (write.revision === revision && write.key !== key);
    if (isOdd) this.doubt();
    else if (write.revision >= revision && this.doubts === 0) this.newest = write;
    return !isOdd;
  }

  /** Returns a promise only while there are doubts. Errors: `UNAVAILABLE`, `FORBIDDEN`. */
  private checked(): Promise<void> | undefined {
    if (this.doubts === 0) return undefined;
    this.checking ??= this.resolveDoubts();
    return this.checking;
  }

  private async resolveDoubts(): Promise<void> {
    try {
      while (this.doubts > 0) {
        const { doubts } = this;
        await updateWithRetry({ maxAttempts: MAX_ATTEMPTS, conflicts: ['STALE_REVISION'] }, () =>
          this.check(),
        );
        this.doubts -= doubts;
      }
    } catch (cause) {
      if (!hasCode(cause, 'NOT_FOUND', 'TIMEOUT', 'UNSURE', 'STALE_REVISION')) throw cause;
      if (cause.code === 'NOT_FOUND') throw this.emptyError('no longer exists');
      throw new TroupeError('UNAVAILABLE', cause.message, { cause });
    } finally {
      this.checking = undefined;
    }
  }

  private async check(): Promise<void> {
    const { raw, newest } = this;
    const id = clusterId(this.owner.cluster);
    const last = await raw.lastRevision();
    const stored = await readPlainRecord(raw, id);
    if (!stored && this.uid === undefined) return;
    if (!stored) throw this.emptyError('has lost its cluster record');
    this.isEmptyReported = false;
    const found = epochIn(stored.record);
    const isNew = this.uid === undefined || found.revision > this.epoch.revision;
    if (isNew) return this.enter(stored.record, last);
    const revision = last + found.offset;
    if ((stored.record.object.metadata.uid ?? '') !== this.uid) this.loss = 'it was replaced by a new one';
    else if (found.revision < this.epoch.revision || revision < newest.revision)
      this.loss ??= wentBackTo(revision, newest);
    else if (!this.loss && (await this.hasLost(newest)))
      this.loss = `it has lost revision ${newest.revision}`;
    if (!this.loss) {
      if (revision >= newest.revision + EPOCH_GAP / 2) this.newest = { revision };
      return;
    }
    const next = nextEpoch(Math.max(revision, newest.revision), this.owner.world.clock.now(), this.loss);
    // The origin of a copy can be any sequence of the stored epoch.
    const first = Math.min((await raw.usage()).firstRevision, Math.max(1, found.revision - found.offset + 1));
    const offset = next.revision + 1 - first;
    const record = withEpoch(stored.record, { ...next, offset });
    this.enter(record, await writePlainRecord(raw, id, record, stored.revision));
  }

  private enter(cluster: RecordOf<'clusters'>, lastSequence: number): void {
    const epoch = epochIn(cluster);
    if (epoch !== this.epoch) for (const watch of this.watches) watch.abort();
    this.uid = cluster.object.metadata.uid ?? '';
    this.epoch = epoch;
    this.newest = { revision: lastSequence + epoch.offset };
    this.loss = undefined;
  }

  private async hasLost(write: KnownWrite): Promise<boolean> {
    if (!(await this.lacks(write))) return false;
    await this.owner.world.clock.sleep(SECOND_LOOK_MS);
    return this.lacks(write);
  }

  /** False also if the write may only have been compacted. */
  private async lacks({ revision, key, createdAt }: KnownWrite): Promise<boolean> {
    const { raw } = this;
    const sequence = this.sequenceOf(revision);
    if (sequence === 0) return false;
    const same = key === undefined ? undefined : await raw.getRevision(key, sequence);
    if (same) return Math.abs(same.createdAt - (createdAt ?? same.createdAt)) > ROUNDING_MS;
    if ((await raw.lastRevision()) < sequence) return true;
    if (key === undefined || sequence < (await raw.usage()).firstRevision) return false;
    // A key's entries are removed oldest first, and the last one only after the mark has passed it.
    const [oldest] = await raw.history(key);
    if (oldest && oldest.revision >= sequence) return false;
    return (await readMark(raw)).compactedRevision < revision;
  }

  /** An empty store would look like an empty cluster, whose nodes would stop every pod. */
  private emptyError(state: string): TroupeError {
    const fix = 'stop all hosts and replicas, then restore a backup or start them with an empty store';
    const error = new TroupeError('UNAVAILABLE', `bucket "${this.name}" ${state}: ${fix}`);
    if (!this.isEmptyReported) this.owner.world.trace.log('error', error.message);
    this.isEmptyReported = true;
    return error;
  }
}

function wentBackTo(revision: number, newest: KnownWrite): string {
  return `it went back from revision ${newest.revision} to ${revision}`;
}
