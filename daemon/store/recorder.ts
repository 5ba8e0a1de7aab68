// Keeps the checkpoint current while a private nats-server runs, by watching the objects bucket.
import { succeedsWithin } from '../../actors/runtime/index.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode } from '../../schemas/errors.ts';
import { isReplicated, readMembership } from '../members/list.ts';
import { connectAdmin } from '../members/list-store.ts';
import { type NatsServer, serverPaths } from '../nats-server/index.ts';
import {
  type Checkpoint,
  checkpointOf,
  readCheckpoint,
  usableCheckpoint,
  writeCheckpoint,
} from './checkpoint.ts';
import { type PrivateStore, withConnection } from './maintenance.ts';
import { clusterKey, existingBucket, type StoreAccess, streamName } from './object-stream.ts';
import { readRecords } from './snapshot.ts';

const MIN_INTERVAL_MS = 1_000;
/** A large checkpoint is written less often, which bounds the write rate. */
const INTERVAL_MS_PER_KEY = 0.5;
/** Short enough that a busy key seldom loses a version from its history before the watch has read it. */
const GATHER_MS = 50;
/** A clean stop waits this long for the writes that the watch has not read yet. */
const CATCH_UP_MS = 500;
const CATCH_UP_POLL_MS = 5;
const BUCKET_POLL_MS = 100;
/** nats-server syncs every two minutes. */
const SYNCED_AFTER_MS = 150_000;

interface Index {
  readonly keys: Map<string, number>;
  revision: number;
  clusterRecord: string;
}

/** Covers one run of the server: after a restart, the store must be checked before it is recorded again. */
export class CheckpointRecorder {
  readonly #store: PrivateStore;
  readonly #server: NatsServer;
  readonly #log: (line: string) => void;
  /** The watch of a member reads from any replica, so its own can be behind the checkpoint. */
  readonly #isReplica: boolean;
  readonly #stop = new AbortController();
  readonly #saving: Promise<void>;
  /** Revisions that may not be synced yet, oldest first. */
  readonly #unsynced: { readonly atMs: number; readonly revision: number }[] = [];
  #index: Index | undefined;
  #watched: Bucket | undefined;
  #syncedRevision = 0;
  #isNewStore = false;
  #savedRevisions = '';
  #lastFailure = '';

  constructor(store: PrivateStore, server: NatsServer, log: (line: string) => void) {
    this.#store = store;
    this.#server = server;
    this.#log = log;
    this.#isReplica = isReplicated(store.directory);
    void this.#keepWatching();
    this.#saving = this.#keepSaving();
  }

  /** Writes the last checkpoint. After a clean shutdown, no loss is attributed to a power cut. */
  async stop(isClean: boolean): Promise<void> {
    if (isClean && !this.#isReplica) await succeedsWithin(this.#store.clock, CATCH_UP_MS, this.#catchUp());
    this.#stop.abort();
    await this.#saving;
    if (isClean && this.#isReplica && this.#index) {
      const applied = Math.min(this.#index.revision, await this.#ownRevision().catch(() => 0));
      this.#syncedRevision = Math.max(this.#syncedRevision, applied);
      this.#unsynced.length = 0;
    }
    await this.#save(isClean);
  }

  async #catchUp(): Promise<void> {
    const { signal } = this.#stop;
    const last = (await this.#watched?.lastRevision()) ?? 0;
    while (!signal.aborted && (this.#index?.revision ?? 0) < last)
      await this.#store.clock.sleep(CATCH_UP_POLL_MS, signal);
  }

  /** The last revision that this member's replica has applied. */
  async #ownRevision(): Promise<number> {
    const { directory, cluster } = this.#store;
    await using system = await connectAdmin(this.#store, [this.#server.url], 'system');
    const server = await system.server(readMembership(directory)!.self);
    return server?.streams.find(({ config }) => config.name === streamName(cluster))?.state?.last_seq ?? 0;
  }

  #pause(): Promise<void> {
    const intervalMs = Math.max(MIN_INTERVAL_MS, (this.#index?.keys.size ?? 0) * INTERVAL_MS_PER_KEY);
    return this.#store.clock.sleep(intervalMs, this.#stop.signal);
  }

  async #keepWatching(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      await withConnection(this.#store, this.#server, async (access) => {
        while (!signal.aborted) {
          const bucket = await existingBucket(access);
          if (bucket) return this.#watch(bucket, (await this.#checkedIndex()) ?? (await this.#list(access)));
          await access.clock.sleep(BUCKET_POLL_MS, signal);
        }
      }).catch((error: Error) => {
        // The supervisor reports a lost quorum itself.
        const isElection = this.#isReplica && hasCode(error, 'UNAVAILABLE', 'TIMEOUT');
        if (!signal.aborted && !isElection) this.#report(error);
      });
      await this.#pause();
    }
  }

  /** The store was compared with its checkpoint before this server started, so the first watch continues from that. */
  async #checkedIndex(): Promise<Index | undefined> {
    if (this.#index || this.#isReplica || this.#server.adopted) return undefined;
    const checked = await usableCheckpoint(this.#store.directory, this.#store.cluster);
    return checked && indexOf(checked);
  }

  async #list(access: StoreAccess): Promise<Index> {
    const found = await readRecords(access, true);
    // If the stream was recreated while the server ran, keep the old checkpoint so that the loss is detected.
    if (!found || found.revision < (this.#index?.revision ?? this.#syncedRevision))
      throw new Error('the revision of the store went back');
    return indexOf(checkpointOf(found));
  }

  async #watch(bucket: Bucket, index: Index): Promise<void> {
    [this.#index, this.#watched] = [index, bucket];
    const clusterRecordKey = clusterKey(this.#store.cluster);
    const options = { headersOnly: true, gatherMs: GATHER_MS, signal: this.#stop.signal };
    for await (const event of bucket.watch({ ...options, fromRevision: index.revision + 1 })) {
      if (event.type !== 'entry') continue;
      const { key, revision, operation } = event.entry;
      // The skipped revision may be a compacted tombstone, so list the keys again.
      if (revision > index.revision + 1) return;
      if (key === clusterRecordKey) {
        const entry = await bucket.getRevision(key, revision);
        if (!entry) return;
        index.clusterRecord = Buffer.from(entry.value).toString('base64');
      }
      index.revision = revision;
      if (operation === 'put') index.keys.set(key, revision);
      else index.keys.delete(key);
    }
  }

  async #keepSaving(): Promise<void> {
    const previous = await readCheckpoint(this.#store.directory, this.#store.cluster);
    if (typeof previous === 'object') this.#syncedRevision = previous.syncedRevision;
    else this.#isNewStore = !this.#isReplica && !this.#server.syncAlways;
    while (!this.#stop.signal.aborted) {
      await this.#save(false);
      await this.#pause();
    }
  }

  async #save(isClean: boolean): Promise<void> {
    if (!this.#index?.clusterRecord) return;
    const { directory, cluster, clock } = this.#store;
    const { keys, revision, clusterRecord } = this.#index;
    const atMs = clock.monotonic();
    this.#unsynced.push({ atMs, revision });
    while (this.#unsynced[0]!.atMs <= atMs - SYNCED_AFTER_MS)
      this.#syncedRevision = this.#unsynced.shift()!.revision;
    const isSynced = !this.#isReplica && (isClean || this.#server.syncAlways);
    const syncedRevision = isSynced ? revision : this.#syncedRevision;
    const state = `${revision} ${syncedRevision}`;
    if (state === this.#savedRevisions) return;
    try {
      // The server has not synced the stream's definition, whose loss the next start would take for damage.
      if (this.#isNewStore) await syncTree(serverPaths(directory).store);
      this.#isNewStore = false;
      await writeCheckpoint(directory, { cluster, revision, syncedRevision, clusterRecord, keys: [...keys] });
      this.#savedRevisions = state;
      this.#lastFailure = '';
    } catch (error) {
      this.#report(error as Error);
    }
  }

  #report({ message }: Error): void {
    if (message !== this.#lastFailure) this.#log(`cannot update the store checkpoint: ${message}`);
    this.#lastFailure = message;
  }
}

function indexOf({ keys, revision, clusterRecord }: Checkpoint): Index {
  return { keys: new Map(keys), revision, clusterRecord };
}
