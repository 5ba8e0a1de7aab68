// The Store port over JetStream. Buckets use the settings of the KV specification (ADR-8), so that any NATS tool can
// read them. A running process never re-creates a missing file bucket, because an empty bucket would look like an empty
// cluster.

import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { bucketSettings, checkOptions, checkSettings, missingBucket } from '../buckets.ts';
import { checkBucketName } from '../checks.ts';
import type { Bucket, BucketOptions, Durability, Store } from '../ports.ts';
import { retry } from '../retry.ts';
import { sharedAbortController } from '../shared-abort.ts';
import {
  bucketSizing,
  checkKeepsEntries,
  createFitted,
  hasMemoryFor,
  isTransient,
  onDisk,
} from './account-limits.ts';
import { readAccount } from './account-quota.ts';
import { NatsBucket } from './bucket.ts';
import { durabilityOf } from './durability.ts';
import { duringFailover, ELECTION_MS, isFailoverError, PEER_DISCOVERY_MS } from './failover.ts';
import { featuresOf, versionWarnings } from './features.ts';
import { NatsJetStream } from './jetstream.ts';
import { fromJetStreamError, isJetStreamError, JS_ERROR, mayExist } from './jetstream-errors.ts';
import {
  LeaderlessRecovery,
  needsRecovery,
  withAllReplicas,
  withOneReplicaFewer,
} from './leaderless-recovery.ts';
import type { Link } from './link.ts';
import { LostMessages } from './lost-messages.ts';
import type { NatsOptions } from './options.ts';
import { QuotaGuard } from './quota-guard.ts';
import { RemovalRecords } from './removal-list.ts';
import { queryServers } from './servers.ts';
import { CLUSTER_REPLICAS, StreamApi, type StreamConfig, type StreamInfo } from './stream-api.ts';

const NANOS_PER_MS = 1_000_000;
const DUPLICATE_WINDOW_MS = 120_000;

export interface NatsStoreOptions {
  readonly writeTimeoutMs: number;
  /** The options for connecting to the servers. */
  readonly connection: NatsOptions;
}

export class NatsStore implements Store {
  readonly jetStream: NatsJetStream;
  readonly #link: Link;
  readonly #options: NatsStoreOptions;
  readonly #recovery: LeaderlessRecovery;
  readonly #api: StreamApi;
  readonly #quota: QuotaGuard;
  readonly #closing = sharedAbortController();
  /** The stream configurations of the buckets that this store has opened. */
  readonly #opened = new Map<string, StreamConfig>();
  readonly #removals = new Map<string, RemovalRecords>();

  constructor(link: Link, options: NatsStoreOptions) {
    this.jetStream = new NatsJetStream(link);
    this.#link = link;
    this.#options = options;
    this.#api = new StreamApi(link, options.writeTimeoutMs);
    const { clock, trace } = link;
    this.#recovery = new LeaderlessRecovery({ api: this.#api, clock, trace, closing: this.#closing.signal });
    this.#quota = new QuotaGuard(link, this.#api);
    link.onStatus(() => {
      for (const records of this.#removals.values()) records.expire();
    });
  }

  async bucket(name: string, options: BucketOptions = {}): Promise<Bucket> {
    checkBucketName(name);
    checkOptions(name, options);
    const info = this.#opened.has(name)
      ? await this.#ensureStream(name)
      : await this.#openStream(name, options);
    if (options.maxAgeMs === 0) checkKeepsEntries(info.config);
    checkSettings(name, settingsOfStream(info.config), options);
    this.#opened.set(name, info.config);
    if (needsRecovery(info)) this.#recoverIfInMemory(name);
    if (settingsOfStream(info.config).storage === 'file' && !this.#removals.has(name))
      this.#removals.set(name, new RemovalRecords(this.#link, this.#api, name));
    return new NatsBucket({
      link: this.#link,
      api: this.#api,
      quota: this.#quota,
      lost: new LostMessages(this.#link, this.#api, this.#options.connection, streamOf(name)),
      removals: this.#removals.get(name),
      config: info.config,
      name,
      stream: streamOf(name),
      replicas: info.config.num_replicas,
      canDelete: info.config.deny_delete !== true,
      writeTimeoutMs: this.#options.writeTimeoutMs,
      syncAlways: this.#options.connection.syncAlways,
      closing: this.#closing.signal,
      ensureStream: () => this.#ensureStream(name),
      onNoLeader: () => this.#recoverIfInMemory(name),
    });
  }

  async destroy(name: string): Promise<void> {
    checkBucketName(name);
    try {
      await this.#api.remove(streamOf(name));
    } catch (error) {
      if (!isJetStreamError(error, JS_ERROR.streamNotFound))
        throw fromJetStreamError(error, `bucket "${name}"`);
    }
    this.#opened.delete(name);
    this.#removals.delete(name);
  }

  async durability(buckets: readonly string[] = [...this.#opened.keys()]): Promise<Durability> {
    const { connection } = this.#options;
    const streams = new Map<string, StreamInfo>();
    const lost: string[] = [];
    for (const name of buckets) {
      try {
        streams.set(
          name,
          await (this.#opened.has(name) ? this.#ensureStream(name) : this.#info(streamOf(name))),
        );
      } catch (error) {
        if (!hasCode(error, 'NOT_FOUND') && !isJetStreamError(error, JS_ERROR.streamNotFound)) throw error;
        lost.push(name);
      }
    }
    const { syncAlways } = connection;
    const { isClustered } = this.#link;
    const report = await queryServers(this.#link, connection, buckets.length > 0);
    return durabilityOf({ isClustered, ...report, syncAlways, streams, lost });
  }

  /** Ends the watches. The connection stays open, because its owner closes it. */
  async close(): Promise<void> {
    this.#closing.abort();
  }

  async #openStream(name: string, options: BucketOptions): Promise<StreamInfo> {
    const stream = streamOf(name);
    try {
      return await this.#info(stream);
    } catch (error) {
      if (!isJetStreamError(error, JS_ERROR.streamNotFound))
        throw fromJetStreamError(error, `bucket "${name}"`);
    }
    if (options.create === false) throw missingBucket(name);
    const replicas = options.replicas ?? (this.#link.mayBeReplicated ? CLUSTER_REPLICAS : undefined);
    const config = streamConfig(name, { ...options, replicas }, this.#link.serverVersion);
    if (config.storage === 'file') this.#checkVersion(name, config.num_replicas);
    const fits =
      config.storage === 'file' || hasMemoryFor(config, await this.#api.account().catch(() => undefined));
    return this.#create(fits ? config : onDisk(config), options.replicas === undefined);
  }

  /** An existing bucket still opens, so that its data can be moved. Errors: `SETUP`. */
  #checkVersion(bucket: string, replicas: number): void {
    const { connection, serverVersion, isClustered } = this.#link;
    const { jsDomain } = this.#options.connection;
    const { jetstream, domain }: { jetstream?: boolean; domain?: string } = connection.info ?? {};
    // A leaf node does not reveal the version of the JetStream behind it.
    if (!jetstream || (jsDomain && jsDomain !== domain)) return;
    const [problem] = versionWarnings(serverVersion, isClustered && replicas > 1);
    if (!problem) return;
    const isSafeAlone = versionWarnings(serverVersion, false).length === 0;
    const fix = isSafeAlone ? ' Upgrade the servers, or set --replicas (replicas) to 1.' : '';
    throw new TroupeError('SETUP', `bucket "${bucket}" was not created, because ${problem}${fix}`);
  }

  #info(stream: string): Promise<StreamInfo> {
    return retry(duringFailover(this.#link, ELECTION_MS, isFailoverError), undefined, () =>
      this.#api.info(stream),
    );
  }

  /** Creates the stream. If another process created it first, returns the existing stream. */
  async #create(config: StreamConfig, hasDefaultReplicas = false): Promise<StreamInfo> {
    const hasTooFewPeers = (error: unknown) => isJetStreamError(error, JS_ERROR.clusterNoPeers);
    const create = (fitted: StreamConfig) =>
      retry(duringFailover(this.#link, PEER_DISCOVERY_MS, hasTooFewPeers), undefined, () =>
        retry(duringFailover(this.#link, ELECTION_MS, isFailoverError), undefined, () =>
          this.#api.create(fitted),
        ),
      );
    try {
      return await createFitted(config, {
        sizing: bucketSizing(config),
        account: () => readAccount((verb) => this.#api.call(verb)),
        create,
      });
    } catch (error) {
      if (isJetStreamError(error, JS_ERROR.streamNameInUse)) return this.#info(config.name);
      const existing = mayExist(error) && (await this.#info(config.name).catch(() => undefined));
      if (existing) return existing;
      // A leaf node does not reveal whether the JetStream behind it is clustered.
      if (hasDefaultReplicas && isJetStreamError(error, JS_ERROR.replicasNotSupported))
        return this.#create({ ...config, num_replicas: 1 });
      if (config.storage === 'memory' && isJetStreamError(error, JS_ERROR.memoryExceeded))
        return this.#create(onDisk(config), hasDefaultReplicas);
      if (
        isJetStreamError(error, JS_ERROR.clusterNoPeers) ||
        isJetStreamError(error, JS_ERROR.replicasNotSupported)
      ) {
        throw tooFewServers(config, error);
      }
      throw fromJetStreamError(error, `stream ${config.name}`);
    }
  }

  #recoverIfInMemory(name: string): void {
    if (this.#link.mayBeReplicated && this.#opened.get(name)?.storage === 'memory')
      this.#recovery.monitor(streamOf(name), () => this.#ensureStream(name));
  }

  async #ensureStream(name: string): Promise<StreamInfo> {
    const stream = streamOf(name);
    try {
      const info = await this.#info(stream);
      // A re-created stream must get the current number of replicas.
      if (this.#opened.has(name)) this.#opened.set(name, info.config);
      if (needsRecovery(info)) this.#recoverIfInMemory(name);
      return info;
    } catch (error) {
      if (isFailoverError(error)) this.#recoverIfInMemory(name);
      if (!isJetStreamError(error, JS_ERROR.streamNotFound))
        throw fromJetStreamError(error, `bucket "${name}"`);
    }
    const config = this.#opened.get(name);
    if (config?.storage !== 'memory') {
      throw new TroupeError('NOT_FOUND', `bucket "${name}" no longer exists on the server`);
    }
    this.#link.trace.log('warn', 're-creating an in-memory bucket that the server lost', {
      bucket: name,
    });
    const complete = withAllReplicas(config);
    try {
      return await this.#create(complete);
    } catch (error) {
      const lacksPeers = isJetStreamError((error as Error).cause, JS_ERROR.clusterNoPeers);
      if (!lacksPeers || complete.num_replicas < CLUSTER_REPLICAS) throw error;
      this.#recoverIfInMemory(name);
      return this.#create(withOneReplicaFewer(complete));
    }
  }
}

function tooFewServers({ name, num_replicas: replicaCount }: StreamConfig, cause: unknown): TroupeError {
  const text = `stream ${name}: there are too few NATS servers for ${replicaCount} replicas`;
  const remedy = 'Start more servers, raise their "max_ha_assets", or set --replicas (replicas) to 1';
  return new TroupeError('SETUP', `${text} (${(cause as Error).message}). ${remedy}`, {
    cause,
  });
}

function streamOf(bucket: string): string {
  return `KV_${bucket}`;
}

/** Exported for specs. */
export function streamConfig(bucket: string, options: BucketOptions, version: string): StreamConfig {
  const { history, storage, maxAgeMs, replicas } = bucketSettings(options);
  const windowMs = maxAgeMs > 0 ? Math.min(maxAgeMs, DUPLICATE_WINDOW_MS) : DUPLICATE_WINDOW_MS;
  return {
    name: streamOf(bucket),
    subjects: [`$KV.${bucket}.>`],
    retention: 'limits',
    discard: 'new',
    storage,
    num_replicas: replicas,
    max_msgs_per_subject: history,
    max_age: maxAgeMs * NANOS_PER_MS,
    duplicate_window: windowMs * NANOS_PER_MS,
    max_consumers: -1,
    max_msgs: -1,
    max_bytes: -1,
    max_msg_size: -1,
    allow_rollup_hdrs: true,
    // Unlike ADR-8: only a message delete overwrites a value on disk, and the setting cannot be lifted later.
    deny_delete: false,
    ...(featuresOf(version).directGet ? { allow_direct: true } : {}),
  };
}

function settingsOfStream(config: StreamConfig) {
  return {
    history: config.max_msgs_per_subject,
    storage: isTransient(config) ? ('memory' as const) : config.storage,
    maxAgeMs: Math.round(config.max_age / NANOS_PER_MS),
    replicas: withAllReplicas(config).num_replicas,
  };
}
