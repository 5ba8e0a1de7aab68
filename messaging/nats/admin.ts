// Administrative requests that change which servers store a cluster's data: stream configurations, snapshots and the
// peers of JetStream's meta group. Except in a copy, each request is sent once, and callers retry.

import { hasCode } from '../../schemas/errors.ts';
import { decode, encode } from '../envelope.ts';
import type { StoredMessage } from '../jetstream.ts';
import { type RetryPolicy, retry } from '../retry.ts';
import { readAccount } from './account-quota.ts';
import {
  type ApiError,
  createDespiteRace,
  isJetStreamError,
  JetStreamError,
  JS_ERROR,
} from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';
import { type Replica, readReplicas } from './replica-reader.ts';
import { requestFromAll } from './scatter-gather.ts';
import { isDeleteMarker, type MessageInfo, storedMessageOf } from './stored-message.ts';
import type { AccountInfo, ClusterInfo, ConsumerInfo, StreamConfig, StreamInfo } from './stream-api.ts';
import { restoreSnapshot, type SnapshotInfo, type SnapshotOptions, withSnapshot } from './stream-snapshot.ts';

/** A request that is sent during an election gets no reply. */
const REQUEST_MS = 3_000;
/** The timeout of each request and chunk in the first attempt of a copy. It doubles with each further attempt. */
const COPY_TIMEOUT_MS = 10_000;
const COPY_ATTEMPTS = 5;
/** nats-server abandons a transfer after 5 s without a chunk, and accepts no other restore of the stream until then. */
const COPY_PAUSE_MS = 6_000;
const SURVEY_MS = 2_000;

/** What one server reports about itself. It answers even without a quorum. */
export interface ServerState {
  readonly name: string;
  readonly version: string;
  /** Absent on a standalone server. Only the leader lists the other peers. */
  readonly meta?: {
    readonly leader?: string;
    readonly cluster_size: number;
    readonly replicas?: readonly { readonly name: string; readonly peer: string }[];
  };
  /** The streams of which this server has a replica, in all accounts. */
  readonly streams: readonly StreamReplica[];
}

export interface StreamReplica {
  /** The public key of its account. Streams of different accounts can have the same name. */
  readonly accountKey: string;
  readonly config: StreamConfig;
  readonly cluster?: ClusterInfo & { readonly raft_group?: string };
  readonly state?: StreamInfo['state'];
  /** The consumers of which this server has a replica, if they were requested. */
  readonly consumer_detail?: readonly ConsumerInfo[];
}

interface JszReply {
  readonly server?: { readonly name: string; readonly ver: string };
  readonly data?: {
    readonly meta_cluster?: ServerState['meta'];
    readonly account_details?: readonly {
      readonly id: string;
      readonly stream_detail?: readonly Omit<StreamReplica, 'accountKey'>[];
    }[];
  };
}

/** Methods throw {@link JetStreamError}, `UNAVAILABLE` or `TIMEOUT`. */
export class NatsAdmin implements AsyncDisposable {
  readonly #link: Link;

  private constructor(link: Link) {
    this.#link = link;
  }

  static async connect(options: NatsOptions): Promise<NatsAdmin> {
    return new NatsAdmin(await openLink(options));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#link.close();
  }

  /** False if nothing subscribes to the JetStream API under this connection's prefix. Needs no quorum. */
  hasResponders(): Promise<boolean> {
    return this.#link.request('$JS.API.INFO', new Uint8Array(), undefined, SURVEY_MS).then(
      () => true,
      (error) => !hasCode(error, 'UNAVAILABLE'),
    );
  }

  /** Needs the system account. Waits for `expected` servers; by default, for all peers of the meta group. */
  servers(expected?: number, { consumers = false } = {}): Promise<ServerState[]> {
    return this.#survey({ consumer: consumers }, expected);
  }

  /** Needs the system account. Undefined if that server does not respond. */
  async server(name: string): Promise<ServerState | undefined> {
    return (await this.#survey({ server_name: name }, 1)).find((one) => one.name === name);
  }

  async #survey(filter: object, expected: number | undefined): Promise<ServerState[]> {
    const found: ServerState[] = [];
    const body = encode({ accounts: true, streams: true, config: true, ...filter });
    await requestFromAll(
      this.#link,
      { subject: '$SYS.REQ.SERVER.PING.JSZ', body, withinMs: SURVEY_MS },
      (reply) => {
        const { server, data } = reply as JszReply;
        if (!server || !data) return false;
        const streams = (data.account_details ?? []).flatMap(({ id, stream_detail = [] }) =>
          stream_detail.map((stream) => ({ ...stream, accountKey: id })),
        );
        found.push({ name: server.name, version: server.ver, meta: data.meta_cluster, streams });
        return found.length >= (expected ?? data.meta_cluster?.cluster_size ?? 1);
      },
    );
    return found;
  }

  /** Needs the system account. The leader assigns the peer's replicas to other servers. */
  async removePeer(peer: string): Promise<void> {
    await this.#api('SERVER.REMOVE', { peer_id: peer });
  }

  /** Fails while the meta group has no leader. */
  async streamNames(timeoutMs?: number): Promise<string[]> {
    const names: string[] = [];
    for (;;) {
      const request = { offset: names.length };
      const page = await this.#api<{ streams?: string[]; total: number }>('STREAM.NAMES', request, timeoutMs);
      names.push(...(page.streams ?? []));
      if (names.length >= page.total || !page.streams?.length) return names;
    }
  }

  /** Undefined if this user may not read it. */
  account(): Promise<AccountInfo | undefined> {
    return readAccount((verb) => this.#api(verb, undefined));
  }

  info(stream: string): Promise<StreamInfo> {
    return this.#api(`STREAM.INFO.${stream}`, {});
  }

  async create(config: StreamConfig): Promise<void> {
    await createDespiteRace(() => this.#api(`STREAM.CREATE.${config.name}`, config));
  }

  async update(config: StreamConfig): Promise<void> {
    await this.#api(`STREAM.UPDATE.${config.name}`, config);
  }

  consumerInfo(stream: string, consumer: string): Promise<ConsumerInfo> {
    return this.#api(`CONSUMER.INFO.${stream}.${consumer}`, undefined);
  }

  /** Creates the consumer, or updates it. */
  async saveConsumer(stream: string, { name, config }: Pick<ConsumerInfo, 'name' | 'config'>): Promise<void> {
    await this.#api(`CONSUMER.CREATE.${stream}.${name}`, { stream_name: stream, config });
  }

  /** `missing` names the consumers whose servers did not respond. */
  async consumers(stream: string): Promise<{ consumers: ConsumerInfo[]; missing: string[] }> {
    type Page = { consumers?: ConsumerInfo[]; missing?: string[]; total: number; limit: number };
    const [consumers, missing]: [ConsumerInfo[], string[]] = [[], []];
    for (let offset = 0, total = 1; offset < total; ) {
      const page = await this.#api<Page>(`CONSUMER.LIST.${stream}`, { offset }, COPY_TIMEOUT_MS);
      consumers.push(...(page.consumers ?? []));
      missing.push(...(page.missing ?? []));
      [offset, total] = [offset + (page.limit || page.total), page.total];
    }
    return { consumers, missing };
  }

  async deleteConsumer(stream: string, consumer: string): Promise<void> {
    await this.#api(`CONSUMER.DELETE.${stream}.${consumer}`, undefined);
  }

  /** Makes `seq` the consumer's next message. Needs nats-server 2.14. */
  async resetConsumer(stream: string, consumer: string, seq: number): Promise<void> {
    await this.#api(`CONSUMER.RESET.${stream}.${consumer}`, { seq });
  }

  /** Stops the consumer's deliveries until a time, or resumes them. Needs nats-server 2.11. */
  async pauseConsumer(stream: string, consumer: string, untilMs: number | undefined): Promise<void> {
    const until = untilMs === undefined ? undefined : new Date(untilMs).toISOString();
    await this.#api(`CONSUMER.PAUSE.${stream}.${consumer}`, { pause_until: until });
  }

  /** The first message at or after the sequence. */
  async nextMessage(stream: string, seq: number): Promise<StoredMessage | undefined> {
    try {
      const query = { seq, next_by_subj: '>' };
      return storedMessageOf(
        await this.#api<MessageInfo>(`STREAM.MSG.GET.${stream}`, query, COPY_TIMEOUT_MS),
      );
    } catch (error) {
      if (isJetStreamError(error, JS_ERROR.messageNotFound)) return undefined;
      throw error;
    }
  }

  async deleteMessage(stream: string, seq: number): Promise<void> {
    await this.#api(`STREAM.MSG.DELETE.${stream}`, { seq, no_erase: true }, COPY_TIMEOUT_MS);
  }

  /** Resolves to the number of messages that it has deleted. */
  async purge(stream: string, filter: string): Promise<number> {
    return (await this.#api<{ purged: number }>(`STREAM.PURGE.${stream}`, { filter })).purged;
  }

  /** The server of this connection. */
  get connectedServer(): { readonly version: string; readonly isClustered: boolean } {
    return { version: this.#link.serverVersion, isClustered: this.#link.isClustered };
  }

  /** See {@link withSnapshot}. */
  withSnapshot<T>(
    stream: string,
    options: SnapshotOptions,
    use: (info: SnapshotInfo, chunks: AsyncIterable<Uint8Array>) => Promise<T>,
  ): Promise<T> {
    return withSnapshot(this.#link, stream, options, use);
  }

  /** See {@link restoreSnapshot}. */
  restoreSnapshot(
    info: SnapshotInfo,
    chunks: AsyncIterable<Uint8Array>,
    timeoutMs: number,
  ): Promise<StreamInfo['state']> {
    return restoreSnapshot(this.#link, info, chunks, timeoutMs);
  }

  /** Asks the stream's leader to hand over to another server. */
  async stepDown(stream: string, preferred: string): Promise<void> {
    await this.#api(`STREAM.LEADER.STEPDOWN.${stream}`, { placement: { preferred } });
  }

  async stepDownConsumer(stream: string, consumer: string): Promise<void> {
    await this.#api(`CONSUMER.LEADER.STEPDOWN.${stream}.${consumer}`, undefined);
  }

  /** Starts to move a stream of this account off a server. */
  async moveStream(accountKey: string, stream: string, server: string): Promise<void> {
    await this.#api(`ACCOUNT.STREAM.MOVE.${accountKey}.${stream}`, { server });
  }

  /** Answers publishers like a stream without storage. Returns a function that ends that. */
  refusePublishers(subjects: readonly string[], description: string): () => Promise<void> {
    const { connection } = this.#link;
    const refusal = encode({ error: { code: 500, err_code: JS_ERROR.storageExceeded, description } });
    const subscriptions = subjects.map((subject) =>
      connection.subscribe(subject, {
        // A publisher chooses the reply subject, and must not reach an API with this user's permissions.
        callback: (error, message) =>
          void (!error && !/^(\$|troupe\.)/.test(message.reply ?? '') && message.respond(refusal)),
      }),
    );
    return () => {
      for (const subscription of subscriptions) subscription.unsubscribe();
      return connection.flush();
    };
  }

  /** See {@link readReplicas}. */
  replicas(bucketStream: string, servers?: readonly string[]): Promise<Replica[]> {
    return readReplicas(this.#link, bucketStream, servers);
  }

  /** The JSON value of a bucket's key. Undefined if the stream or the key does not exist, or the key is deleted. */
  async lastMessage(stream: string, subject: string): Promise<{ seq: number; value: unknown } | undefined> {
    try {
      const query = { last_by_subj: subject };
      const message = storedMessageOf(await this.#api<MessageInfo>(`STREAM.MSG.GET.${stream}`, query));
      if (!message || isDeleteMarker(message.headers)) return undefined;
      return { seq: message.sequence, value: decode(message.data) };
    } catch (error) {
      if ([JS_ERROR.streamNotFound, JS_ERROR.messageNotFound].some((code) => isJetStreamError(error, code)))
        return undefined;
      throw error;
    }
  }

  /** Stores a message if `expected` is still the subject's last sequence. */
  async compareAndSet(subject: string, value: object, expected: number): Promise<void> {
    const headers = { 'Nats-Expected-Last-Subject-Sequence': String(expected) };
    checked((await this.#link.request(subject, encode(value), headers, REQUEST_MS)).data);
  }

  /**
   * Copies a stream with its sequence numbers and durable consumers. The caller verifies the copy. A transfer
   * cannot recover from a lost chunk, such as when a route of the target reconnects, so it then starts again.
   */
  async copyStream(stream: string, target: NatsAdmin, { keepsBatches = false } = {}): Promise<void> {
    const { config } = await this.#api<StreamInfo>(`STREAM.INFO.${stream}`, {}, COPY_TIMEOUT_MS);
    // Replicas of a bucket need no atomic batches, and a member older than 2.12 cannot hold a stream that allows them.
    if (config.allow_atomic && !keepsBatches) await this.update({ ...config, allow_atomic: false });
    const { clock, trace } = this.#link;
    const policy: RetryPolicy = {
      clock,
      delayMs: COPY_PAUSE_MS,
      maxAttempts: COPY_ATTEMPTS,
      // A stream that exists before the first attempt is not a partial copy, and must not be deleted.
      retryIf: (error, { attempt }) => attempt > 0 || !isJetStreamError(error, JS_ERROR.restoreNameInUse),
      onRetry: (error) =>
        trace.log('warn', 'the copy of a stream starts again', { stream, message: String(error) }),
    };
    await retry(policy, undefined, async (attempt) => {
      const timeoutMs = COPY_TIMEOUT_MS * 2 ** attempt;
      if (attempt > 0) await target.deleteIfExists(stream, timeoutMs);
      await this.withSnapshot(stream, { timeoutMs }, (info, chunks) =>
        target.restoreSnapshot(info, chunks, timeoutMs),
      );
    });
  }

  async deleteIfExists(stream: string, timeoutMs: number): Promise<void> {
    try {
      await this.#api(`STREAM.DELETE.${stream}`, undefined, timeoutMs);
    } catch (error) {
      if (!isJetStreamError(error, JS_ERROR.streamNotFound)) throw error;
    }
  }

  async #api<T = object>(verb: string, body: object | undefined, timeoutMs = REQUEST_MS): Promise<T> {
    return checked(
      (await this.#link.request(`$JS.API.${verb}`, encode(body), undefined, timeoutMs)).data,
    ) as T;
  }
}

function checked(data: Uint8Array): object {
  const response = decode(data) as { error?: ApiError };
  if (response.error) throw new JetStreamError(response.error);
  return response;
}
