// The JetStream port over the JetStream API of nats-server 2.9 and later.

import type { Msg } from '@nats-io/transport-node';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { APPLICATION_API, importsApplicationApi } from '../application-account.ts';
import { checkSubject } from '../checks.ts';
import { decode, encode } from '../envelope.ts';
import {
  ACK_WAIT_MS,
  type AccountNeeds,
  type ConsumerOptions,
  type ConsumerPosition,
  type ConsumerRef,
  checkConsumerFilter,
  type Delivery,
  type FetchOptions,
  foreignReceipt,
  type JetStream,
  type ListedConsumer,
  type ManageRequest,
  missingConsumer,
  missingStream,
  needsSubjects,
  type Shortfall,
  type StoredMessage,
  withMostReplicas,
} from '../jetstream.ts';
import { pausedBy, pausedSubjects, resumedSubjects } from '../paused-subjects.ts';
import { poll } from '../retry.ts';
import { sha256 } from '../system/digest.ts';
import { accountShortfalls } from './account-check.ts';
import { createFitted, USER_STREAM } from './account-limits.ts';
import { readAccount } from './account-quota.ts';
import { NatsBus } from './bus.ts';
import { isLeaderless } from './followers.ts';
import {
  type ApiError,
  createDespiteRace,
  fromJetStreamError,
  isRefusal,
  JetStreamError,
  JS_ERROR,
  limitError,
  mayExist,
} from './jetstream-errors.ts';
import { type Link, offline } from './link.ts';
import { NANOS_PER_MS, PullConsumer, type PullRequest, pullSubject } from './pull-consumer.ts';
import { type MessageInfo, storedMessageOf } from './stored-message.ts';
import { CLUSTER_REPLICAS, type ClusterInfo, type StreamConfig, type StreamInfo } from './stream-api.ts';
import { fromWire } from './wire.ts';

const REQUEST_MS = 5_000;
/** Nobody answers a lookup while the servers elect their meta leader. */
const LOOKUP_MS = 1_000;
/** The server logs each denial, so a denied lookup is not repeated for this long. */
const DENIAL_MS = 600_000;
const STARTING = { delayMs: 100, withinMs: REQUEST_MS };
/** How long after its expiry a pull request may still be answered. */
const PULL_MARGIN_MS = 2_000;
const MAX_LIMITED_CONSUMERS = 1_024;
const DEFAULT_MAX_ACK_PENDING = 1_000;
/** Of the errors that JetStream reports with the status 500 or above, these pass without a change of the request. */
const TRANSIENT = /temporarily unavailable|offline|not leader|not enabled|no metadata leader|incomplete/i;
/** Marks a stream whose `max_bytes` Troupe has chosen. */
const SIZED = 'Sized by Troupe, because the account requires max_bytes';
const SIZED_WARNING =
  'the NATS account requires "max_bytes", so a stream has a size, and refuses messages when it is full. ' +
  'Change its size or give it a "max_age" with "nats stream edit"';
const EMPTY = new Uint8Array(0);

interface ConsumerInfo {
  readonly created: string;
  readonly config: { readonly max_ack_pending?: number; readonly filter_subject?: string };
  readonly ack_floor: { readonly stream_seq: number; readonly consumer_seq: number };
  readonly delivered: { readonly stream_seq: number; readonly consumer_seq: number };
  readonly num_pending: number;
  readonly num_ack_pending: number;
  readonly cluster?: ClusterInfo;
}

export class NatsJetStream implements JetStream {
  applicationAccount?: string;
  readonly #link: Link;
  /**
   * The largest useful batch of each consumer that has a limit. The server refuses one above `max_request_batch`, and
   * one above `max_ack_pending` would end only when it expires.
   */
  readonly #maxBatch = new Map<string, number>();
  /** A connection knows nothing about its server while it reconnects. */
  #hadElections: boolean;
  /** The streams that had several replicas when a consumer was last opened on them. */
  readonly #replicated = new Set<string>();
  #deniedLookup: { readonly error: unknown; readonly untilMs: number } | undefined;

  constructor(link: Link) {
    this.#link = link;
    this.#hadElections = link.mayBeReplicated;
  }

  get hasElections(): boolean {
    this.#hadElections ||= this.#link.mayBeReplicated;
    return this.#hadElections;
  }

  async streamOf(subject: string): Promise<string | undefined> {
    const { clock } = this.#link;
    if (this.#deniedLookup && clock.monotonic() < this.#deniedLookup.untilMs) throw this.#deniedLookup.error;
    const reply = await this.#link
      .request('$JS.API.STREAM.NAMES', encode({ subject }), undefined, LOOKUP_MS)
      .catch((error: unknown) => {
        if (hasCode(error, 'FORBIDDEN'))
          this.#deniedLookup = { error, untilMs: clock.monotonic() + DENIAL_MS };
        throw error;
      });
    const { streams, error } = decode(reply.data) as { streams?: string[] | null; error?: ApiError };
    if (error && error.err_code !== JS_ERROR.notEnabledForAccount)
      throw new TroupeError('UNAVAILABLE', `${subject}: ${error.description}`);
    return streams?.[0];
  }

  get ownPrefixes(): readonly string[] {
    return this.#link.prefixes;
  }

  async hasApplicationAccount(): Promise<boolean> {
    const isImported = await importsApplicationApi(new NatsBus(this.#link), REQUEST_MS);
    const { applicationAccount } = this;
    if (isImported || !applicationAccount) return isImported;
    const fix = `import its service $JS.API.> as ${APPLICATION_API}.>, and let hosts publish there`;
    throw new TroupeError(
      'SETUP',
      `cannot reach JetStream in the account ${applicationAccount} of --nats-account: ${fix}`,
    );
  }

  async manage({ account, verb, body, ...about }: ManageRequest): Promise<object> {
    const { stream, consumer } = about;
    const ofStream = `${verb === 'LIST' ? 'CONSUMER' : 'STREAM'}.${verb}.${stream}`;
    const path = consumer ? `CONSUMER.${verb}.${stream}.${consumer}` : ofStream;
    const call = () =>
      this.#call<object>(path, about, body, account === 'Application' ? APPLICATION_API : undefined);
    try {
      return await (verb === 'CREATE' ? createDespiteRace(call) : call());
    } catch (error) {
      throw asRefusal(error, stream);
    }
  }

  shortfalls(needs: AccountNeeds): Promise<Shortfall[]> {
    return accountShortfalls(this.#link, needs);
  }

  async createStream(stream: string, subjects: readonly string[], replicas?: number): Promise<void> {
    const wanted = replicas ?? (this.#link.mayBeReplicated ? CLUSTER_REPLICAS : 1);
    const info = await withMostReplicas(wanted, (num_replicas) =>
      this.#create(stream, subjects, num_replicas),
    );
    const isNarrower = needsSubjects(stream, resumedSubjects(info.config.subjects), subjects);
    const { config, cluster } = isNarrower ? await this.#setSubjects(info.config, subjects) : info;
    if (!cluster?.name || config.num_replicas >= wanted || !hasDefaultSettings(config)) return;
    // It was created while fewer servers ran, or by 0.4.0 or earlier.
    await this.#call(`STREAM.UPDATE.${stream}`, { stream }, { ...config, num_replicas: wanted }).catch(
      ({ message }: Error) =>
        this.#link.trace.log('warn', `a stream has fewer than ${replicas ?? 'three'} replicas`, {
          stream,
          replicas: config.num_replicas,
          message,
        }),
    );
  }

  /** A paused stream stays paused. */
  #setSubjects(config: StreamConfig, wanted: readonly string[]): Promise<StreamInfo> {
    const server = pausedBy(config.subjects);
    const subjects = server === undefined ? wanted : pausedSubjects(wanted, server);
    const about = { stream: config.name };
    return this.#call<StreamInfo>(`STREAM.UPDATE.${config.name}`, about, { ...config, subjects }).catch(
      (error) => {
        throw isRefusal(error, JS_ERROR.subjectsOverlap) ? new TroupeError('CONFLICT', error.message) : error;
      },
    );
  }

  /** Resolves to the existing stream if there is one. */
  async #create(stream: string, subjects: readonly string[], num_replicas: number): Promise<StreamInfo> {
    const create = async (config: object) => {
      const maxBytes = 'max_bytes' in config && config.max_bytes;
      const body = maxBytes ? { ...config, description: SIZED } : config;
      const info = await createDespiteRace(() =>
        this.#call<StreamInfo>(`STREAM.CREATE.${stream}`, { stream }, body),
      );
      if (maxBytes) this.#link.trace.log('warn', SIZED_WARNING, { stream, maxBytes });
      return info;
    };
    const account = () => readAccount((verb) => this.#call(verb, { stream }));
    try {
      const config = { name: stream, subjects, storage: 'file', num_replicas } as const;
      return await createFitted(config, { sizing: USER_STREAM, account, create });
    } catch (error) {
      if (isRefusal(error, JS_ERROR.subjectsOverlap))
        throw new TroupeError('CONFLICT', (error as Error).message);
      const refusal = num_replicas > 1 ? asRefusal(error, stream) : error;
      if (!mayExist(error)) throw refusal;
      return this.#call<StreamInfo>(`STREAM.INFO.${stream}`, { stream }).catch((denial: unknown) => {
        if (!isRefusal(error, JS_ERROR.streamNameInUse)) throw refusal;
        // A user who may only create the stream finds it by asking for the replicas that it has.
        throw num_replicas > 1 && hasCode(denial, 'FORBIDDEN') ? error : denial;
      });
    }
  }

  async deleteStream(stream: string): Promise<void> {
    await this.#call(`STREAM.DELETE.${stream}`, { stream }).catch((error) => {
      if (error.code !== 'NOT_FOUND') throw error;
    });
  }

  async open(options: ConsumerOptions): Promise<ConsumerRef> {
    const { stream, subject, prefix, ackWaitMs = ACK_WAIT_MS } = options;
    const { config, created } = await this.#call<StreamInfo>(`STREAM.INFO.${stream}`, { stream });
    if (this.#replicated.size >= MAX_LIMITED_CONSUMERS) this.#replicated.clear();
    if (config.num_replicas > 1) this.#replicated.add(stream);
    else this.#replicated.delete(stream);
    // The creation time only names a new consumer, because a restore or a restart of the server can change it.
    const [found] = await this.#consumerNames(stream, prefix);
    if (found) return { stream, consumer: found };
    if (!config.mirror && !config.sources && !config.subject_transform)
      checkConsumerFilter(options, resumedSubjects(config.subjects));
    const consumer = prefix + sha256(created).slice(0, 8);
    const settings = {
      durable_name: consumer,
      filter_subject: subject,
      deliver_policy: 'all',
      ack_policy: 'explicit',
      ack_wait: ackWaitMs * NANOS_PER_MS,
    };
    const body = { stream_name: stream, config: settings };
    await this.#call(`CONSUMER.DURABLE.CREATE.${stream}.${consumer}`, { stream }, body);
    return { stream, consumer };
  }

  async list(stream: string, prefix: string): Promise<ListedConsumer[]> {
    const listed: ListedConsumer[] = [];
    for (const consumer of await this.#consumerNames(stream, prefix)) {
      const { config } = await this.#infoFromLeader({ stream, consumer });
      listed.push({ consumer, subject: config.filter_subject || '>' });
    }
    return listed;
  }

  async position(ref: ConsumerRef): Promise<ConsumerPosition> {
    const info = await this.#infoFromLeader(ref);
    const limit = info.config.max_ack_pending ?? -1;
    this.#limitBatch(ref, limit);
    return {
      ...(limit > 0 && limit < DEFAULT_MAX_ACK_PENDING && { maxUnacknowledged: limit }),
      createdAt: Date.parse(info.created),
      hasAcknowledged: info.ack_floor.consumer_seq > 0,
      ackFloor: info.ack_floor.stream_seq,
      delivered: info.delivered.stream_seq,
      deliveries: info.delivered.consumer_seq,
      pending: info.num_pending + info.num_ack_pending,
    };
  }

  async fetch(ref: ConsumerRef, options: FetchOptions, signal?: AbortSignal): Promise<Delivery[]> {
    const { bytes, waitMs } = options;
    const count = Math.min(options.count, this.#maxBatch.get(ref.consumer) ?? Infinity);
    const { deliveries, isLimited } = await this.#pull(
      ref,
      { batch: count, max_bytes: bytes },
      waitMs,
      signal,
    );
    if (deliveries.length > 0 || !isLimited) return deliveries;
    return (await this.#pull(ref, { batch: 1 }, waitMs, signal)).deliveries;
  }

  async ack(ref: ConsumerRef, receipts: readonly string[]): Promise<void> {
    for (const receipt of receipts) {
      checkSubject(receipt);
      const { stream, consumer } = parseReceipt(receipt);
      if (stream !== ref.stream || consumer !== ref.consumer) throw foreignReceipt(ref);
    }
    if (this.#link.status !== 'connected') throw offline('$JS.ACK');
    for (const receipt of receipts.slice(0, -1)) this.#link.connection.publish(receipt);
    if (receipts.length > 0) await this.#link.request(receipts.at(-1)!, EMPTY, undefined, REQUEST_MS);
  }

  async read(stream: string, subject: string, sequence: number): Promise<StoredMessage | undefined> {
    const query = { seq: sequence, next_by_subj: subject };
    return storedMessageOf(await this.#call<MessageInfo>(`STREAM.MSG.GET.${stream}`, { stream }, query));
  }

  /**
   * A replica that is starting also answers, and reports no pending messages. Its reply names no leader, or has no
   * `cluster` at all, like that of a standalone server.
   */
  async #infoFromLeader(ref: ConsumerRef): Promise<ConsumerInfo> {
    const { stream, consumer } = ref;
    const found = await poll({ ...STARTING, clock: this.#link.clock }, undefined, async () => {
      const info = await this.#call<ConsumerInfo>(`CONSUMER.INFO.${stream}.${consumer}`, ref);
      const isStarting = info.cluster ? isLeaderless(info.cluster) : this.#replicated.has(stream);
      return !isStarting && info;
    });
    if (!found)
      throw new TroupeError('UNAVAILABLE', `consumer "${consumer}" of stream "${stream}" has no leader`);
    return found;
  }

  #limitBatch({ consumer }: ConsumerRef, count: number): void {
    if (this.#maxBatch.size >= MAX_LIMITED_CONSUMERS) this.#maxBatch.clear();
    if (count > 0) this.#maxBatch.set(consumer, count);
  }

  async #consumerNames(stream: string, prefix: string): Promise<string[]> {
    const found: string[] = [];
    for (let offset = 0; ; ) {
      type Page = { consumers: string[] | null; total: number };
      const { consumers, total } = await this.#call<Page>(`CONSUMER.NAMES.${stream}`, { stream }, { offset });
      found.push(...(consumers ?? []).filter((name) => name.startsWith(prefix)));
      offset += consumers?.length || total;
      if (offset >= total) return found;
    }
  }

  /** With both `no_wait` and `expires`, the server waits for one message and then ends the request. */
  async #pull(
    ref: ConsumerRef,
    limits: Pick<PullRequest, 'batch' | 'max_bytes'>,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<{ deliveries: Delivery[]; isLimited: boolean }> {
    if (this.#link.status !== 'connected') throw offline(pullSubject(this.#link, ref));
    using consumer = new PullConsumer(this.#link, ref);
    const request = { ...limits, no_wait: true, expires: Math.max(1, Math.round(waitMs)) * NANOS_PER_MS };
    const { messages, end } = await consumer.fetch(request, { withinMs: waitMs + PULL_MARGIN_MS, signal });
    const { maxBatch = Infinity } = consumer;
    const isRefused = maxBatch < limits.batch;
    if (isRefused) this.#limitBatch(ref, maxBatch);
    else if (end instanceof TroupeError && messages.length === 0) throw end;
    return {
      deliveries: messages.map(({ message }) => deliveryOf(message)),
      isLimited: isRefused || end === 'limited',
    };
  }

  /** A message that does not exist gives an empty result. */
  async #call<T>(
    verb: string,
    about: { stream: string; consumer?: string },
    body?: object,
    api = '$JS.API',
  ): Promise<T> {
    const subject = `${api}.${verb}`;
    checkSubject(subject);
    const reply = await this.#link.request(subject, body ? encode(body) : EMPTY, undefined, REQUEST_MS);
    const response = decode(reply.data) as T & { error?: ApiError };
    const { error } = response;
    if (!error || error.err_code === JS_ERROR.messageNotFound) return response;
    if (error.err_code === JS_ERROR.streamNotFound) throw missingStream(about.stream);
    if (error.err_code === JS_ERROR.consumerNotFound) throw missingConsumer(about as ConsumerRef);
    const [cause, what] = [new JetStreamError(error), `stream "${about.stream}"`];
    if (error.code === 400)
      throw new TroupeError('INVALID', limitError(cause, what)?.message ?? `${what}: ${cause.message}`, {
        cause,
      });
    throw fromJetStreamError(cause, what);
  }
}

/** `INVALID` if JetStream has refused the request, and otherwise the error itself. */
function asRefusal(error: unknown, stream: string): unknown {
  const { cause } = error as Error;
  if (!(cause instanceof JetStreamError)) return error;
  if (TRANSIENT.test(cause.message) && cause.apiError.err_code !== JS_ERROR.clusterNoPeers) return error;
  const what = `stream "${stream}"`;
  return new TroupeError('INVALID', limitError(cause, what)?.message ?? `${what}: ${cause.message}`, {
    cause,
  });
}

/** False if someone has configured the stream, and so may have chosen its replicas too. */
function hasDefaultSettings(config: StreamConfig): boolean {
  if (config.description === SIZED) return hasDefaultSettings({ ...config, description: '', max_bytes: -1 });
  const limits = [
    'max_age',
    'max_bytes',
    'max_msgs',
    'max_msgs_per_subject',
    'max_msg_size',
    'max_consumers',
  ];
  const others = [
    'description',
    'placement',
    'sources',
    'republish',
    'subject_transform',
    'allow_direct',
    'deny_delete',
  ];
  return (
    config.storage === 'file' &&
    config.retention === 'limits' &&
    !limits.some((name) => Number(config[name]) > 0) &&
    !others.some((name) => config[name])
  );
}

/** `$JS.ACK.[domain.account.]stream.consumer.attempt.sequence.number.nanoseconds.pending` */
function parseReceipt(receipt: string) {
  const tokens = receipt.startsWith('$JS.ACK.') ? receipt.split('.') : [];
  const [stream, consumer, , sequence, number, nanos = ''] = tokens.slice(tokens.length > 9 ? 4 : 2);
  const timeMicros = Number(nanos.slice(0, -3));
  return { stream, consumer, sequence: Number(sequence), number: Number(number), timeMicros };
}

function deliveryOf(message: Msg): Delivery {
  const { subject, data, reply: receipt = '' } = message;
  const { sequence, number, timeMicros } = parseReceipt(receipt);
  // Copied, so that a message does not keep the socket's buffer alive.
  return {
    subject,
    sequence,
    timeMicros,
    headers: headersOf(message),
    data: new Uint8Array(data),
    number,
    receipt,
  };
}

/** The NATS client throws on headers that it cannot parse, which would fail every delivery of the message. */
function headersOf(message: Msg): StoredMessage['headers'] {
  try {
    return fromWire(message);
  } catch {
    return {};
  }
}
