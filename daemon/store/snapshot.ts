// Reads and replaces all current records of a cluster. Every kind is included.
//
// One pass over a live bucket is not a snapshot: a value can be superseded and erased before the pass reaches it. The
// write that superseded it is then in the log, so the reader replays the log in rounds. After a round with no missing
// revision, it holds exactly the state at that round's last revision.

import {
  decodeRecord,
  encodeRecord,
  epochIn,
  nextEpoch,
  type RecordOf,
  withEpoch,
} from '../../actors/runtime/index.ts';
import { belongsToCluster, isStandaloneRunning } from '../../actors/user-kinds/adoption.ts';
import type { Bucket, Entry, WatchOptions } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import {
  clusterKey,
  existingBucket,
  nextRevision,
  purgeToRevision,
  type StoreAccess,
} from './object-stream.ts';
import type { SavedTombstone } from './saved-stream.ts';

const MAX_ROUNDS = 200;
const STALL_MS = 15_000;
const PING_MS = 2_000;

export type StoredRecord = Pick<Entry, 'key' | 'value' | 'revision'>;

export interface Snapshot {
  readonly cluster: string;
  readonly revision: number;
  /** In the order of their last changes, which a restore keeps. The revision of a copy is its position. */
  readonly records: readonly StoredRecord[];
  /** Only in a backup with streams. */
  readonly tombstones?: readonly SavedTombstone[];
}

/** True if replicas of `serve` wrote the store, and no cluster has adopted it. */
export function isStandalone({ cluster, records }: Snapshot): boolean {
  const stored = records.find(({ key }) => key === clusterKey(cluster));
  const settings = stored && JSON.parse(Buffer.from(stored.value).toString()).object?.spec;
  return settings?.standalone === true && !belongsToCluster(settings);
}

/** Undefined if the cluster has no bucket. Errors: those of the store; `TIMEOUT`. */
export function takeSnapshot(access: StoreAccess): Promise<Snapshot | undefined> {
  return readRecords(access, false);
}

/** Like {@link takeSnapshot}. With `omitsValues`, only the cluster record is sure to have its value. */
export async function readRecords(access: StoreAccess, omitsValues: boolean): Promise<Snapshot | undefined> {
  const bucket = await existingBucket(access);
  if (!bucket) return undefined;
  const records = new Map<string, Entry>();
  const initialRevision = await bucket.lastRevision();
  let revision = 0;
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const start = revision;
    const written = new Set<string>();
    let count = 0;
    const range = start === 0 ? { headersOnly: omitsValues } : { fromRevision: start + 1 };
    const end = await readUntilCurrent(access, bucket, range, (entry) => {
      records.delete(entry.key);
      if (entry.operation === 'put') records.set(entry.key, entry);
      if (start > 0) written.add(entry.key);
      revision = entry.revision;
      count += 1;
    });
    const own = range.headersOnly ? records.get(clusterKey(access.cluster)) : undefined;
    // If that version is gone, a later round reads its successor.
    if (own) records.set(own.key, (await bucket.getRevision(own.key, own.revision)) ?? own);
    // Only the stream leader can distinguish compacted trailing revisions from a lagging replica.
    if (revision < end) revision = Math.min(end, (await nextRevision(access, revision)) - 1);
    if (revision >= end && count === revision - start)
      return { cluster: access.cluster, revision, records: sinceLastRestore(records, access.cluster) };
    // The first pass on nats-server 2.9 can skip writes made while its consumer is being created.
    if (round === 0) revision = Math.min(revision, initialRevision);
    // Compaction may have removed the tombstone of a value that this round replayed.
    for (const key of written) if (records.has(key) && !(await bucket.get(key))) records.delete(key);
  }
  throw new TroupeError('TIMEOUT', 'the store changes too fast for a consistent snapshot; try again');
}

/**
 * A restore purges all records without tombstones. A new replica that replays its Raft log still delivers them, until
 * it reaches that purge.
 */
function sinceLastRestore(records: ReadonlyMap<string, Entry>, cluster: string): StoredRecord[] {
  const stored = records.get(clusterKey(cluster));
  const epoch = epochIn(clusterRecordIn(stored));
  const isRestored = stored !== undefined && epoch.offset === 0 && stored.revision > epoch.revision;
  return [...records.values()]
    .filter(({ revision }) => !isRestored || revision > epoch.revision)
    .sort((left, right) => (left.origin ?? left).revision - (right.origin ?? right).revision);
}

export async function readUntilCurrent(
  { clock }: StoreAccess,
  bucket: Bucket,
  range: Pick<WatchOptions, 'fromRevision' | 'headersOnly'>,
  onEntry: (entry: Entry) => void,
): Promise<number> {
  const stop = new AbortController();
  let hasProgressed = true;
  void (async () => {
    while (hasProgressed && !stop.signal.aborted) {
      hasProgressed = false;
      await clock.sleep(STALL_MS, stop.signal);
    }
    stop.abort();
  })();
  try {
    for await (const event of bucket.watch({ ...range, signal: stop.signal })) {
      if (event.type === 'current') return event.revision;
      hasProgressed = true;
      onEntry(event.entry);
    }
  } finally {
    stop.abort();
  }
  throw new TroupeError('TIMEOUT', `NATS stopped delivering the records of bucket "${bucket.name}"`);
}

/**
 * Replaces the bucket's contents and returns what it holds now. Every record gets a revision above all that the cluster
 * has issued, even if the old store is lost: nodes compare revisions as fences, and watches must expire.
 * Errors: `CONFLICT` while a host runs and `TOO_LARGE`, both before any change; those of the store.
 */
export async function loadSnapshot(
  access: StoreAccess,
  snapshot: Snapshot,
  replicas?: number,
): Promise<Snapshot> {
  const { bus, store, clock, cluster } = access;
  await refuseRunningHosts(access);
  const large = snapshot.records.find(({ value }) => value.length > bus.maxPayloadBytes);
  if (large) {
    const limit = `this NATS server's max_payload is ${bus.maxPayloadBytes}`;
    throw new TroupeError('TOO_LARGE', `${large.key} has ${large.value.length} bytes, but ${limit}`);
  }
  const bucket = await store.bucket(bucketsOf(cluster).objects, { replicas });
  const last = clusterKey(cluster);
  const clusterRecord = clusterRecordIn(snapshot.records.find(({ key }) => key === last));
  const highest = Math.max(
    snapshot.revision + epochIn(clusterRecord).offset,
    (await bucket.lastRevision()) + epochIn(clusterRecordIn(await bucket.get(last))).offset,
  );
  const epoch = nextEpoch(highest, clock.now(), 'it was restored or repaired');
  let revision = epoch.revision + 1;
  await purgeToRevision(access, revision + 1);
  if ((await bucket.lastRevision()) < revision)
    throw new TroupeError('UNSUPPORTED', `NATS did not advance the revision of bucket "${bucket.name}"`);
  for (const { key, marker } of snapshot.tombstones ?? [])
    await bucket.delete(key, 0, undefined, Buffer.from(marker, 'latin1'));
  // The cluster record is written last, so that no host starts on an incomplete restore.
  const ordered = snapshot.records.toSorted((a, b) => Number(a.key === last) - Number(b.key === last));
  const records: StoredRecord[] = [];
  for (const { key, value: saved } of ordered) {
    const value =
      key === last && clusterRecord
        ? encodeRecord(withEpoch(clusterRecord, epoch))
        : withoutObjectRevision(saved);
    revision = await bucket.put(key, value);
    records.push({ key, value, revision });
  }
  return { cluster, revision, records };
}

/** Undefined also for one that is damaged. */
function clusterRecordIn(
  stored: Pick<StoredRecord, 'key' | 'value'> | undefined,
): RecordOf<'clusters'> | undefined {
  try {
    return stored && decodeRecord<'clusters'>(stored.value, stored.key);
  } catch {
    return undefined;
  }
}

/** A restored object gets a new resourceVersion, so that no version from before the restore is accepted. */
function withoutObjectRevision(value: Uint8Array): Uint8Array {
  const text = Buffer.from(value).toString();
  if (!text.includes('"objectRevision":')) return value;
  try {
    const record = JSON.parse(text);
    delete record.actor.objectRevision;
    return Buffer.from(JSON.stringify(record));
  } catch {
    // Not one of Troupe's records.
    return value;
  }
}

/** Errors: `CONFLICT`. */
export async function refuseRunningHosts({ bus, cluster }: StoreAccess): Promise<void> {
  try {
    await bus.request(`$SRV.PING.troupe-${cluster}`, new Uint8Array(0), { timeoutMs: PING_MS });
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE') && error.details.noResponders) return;
    // A subscriber that does not reply may be a paused host.
    if (!hasCode(error, 'TIMEOUT')) throw error;
  }
  // It only chooses the advice, so its failure must not hide the conflict.
  const isReplica = await isStandaloneRunning(bus, cluster).catch(() => false);
  throw new TroupeError(
    'CONFLICT',
    isReplica
      ? `a replica of serve() is running for cluster "${cluster}": stop all replicas of your application first`
      : `a host of cluster "${cluster}" is running: run "troupe stop" on every machine`,
  );
}
