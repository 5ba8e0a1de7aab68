// The JetStream API requests that a bucket needs, sent as JSON. Error responses are thrown as {@link JetStreamError}.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { checkSize } from '../checks.ts';
import { ORIGIN_HEADER, withOrigin } from '../copies.ts';
import { decode, encode } from '../envelope.ts';
import { fromToken } from '../identity.ts';
import type { Entry } from '../ports.ts';
import {
  type ApiError,
  createDespiteRace,
  isJetStreamError,
  JetStreamError,
  JS_ERROR,
} from './jetstream-errors.ts';
import type { Link } from './link.ts';
import type { AllReplies } from './reply-mux.ts';

/** The default number of replicas of a new stream in a NATS cluster. It tolerates the loss of any one server. */
export const CLUSTER_REPLICAS = 3;

export interface StreamConfig {
  readonly name: string;
  readonly subjects: readonly string[];
  readonly max_msgs_per_subject: number;
  readonly max_age: number;
  readonly storage: 'file' | 'memory';
  readonly num_replicas: number;
  readonly metadata?: Readonly<Record<string, string>>;
  readonly consumer_limits?: { readonly inactive_threshold?: number };
  readonly [option: string]: unknown;
}

export interface StreamInfo {
  readonly config: StreamConfig;
  readonly created: string;
  readonly state: {
    readonly first_seq: number;
    readonly first_ts?: string;
    readonly last_seq: number;
    readonly last_ts?: string;
    readonly messages: number;
    readonly bytes: number;
    readonly num_subjects?: number;
    readonly consumer_count?: number;
    readonly num_deleted?: number;
    /** Only with `deleted_details`. */
    readonly lost?: { readonly bytes: number };
  };
  readonly domain?: string;
  /** Absent on a standalone server. */
  readonly cluster?: ClusterInfo;
}

export interface ConsumerInfo {
  readonly name: string;
  readonly config: {
    readonly durable_name?: string;
    /** 0 follows the stream. */
    readonly num_replicas?: number;
    readonly mem_storage?: boolean;
    readonly inactive_threshold?: number;
    readonly metadata?: Readonly<Record<string, string>>;
    readonly [option: string]: unknown;
  };
  readonly delivered: { readonly stream_seq: number };
  readonly ack_floor: { readonly stream_seq: number; readonly consumer_seq: number };
  readonly num_pending: number;
  readonly num_ack_pending: number;
  readonly cluster?: ClusterInfo;
}

export interface AccountInfo {
  readonly storage: number;
  readonly memory?: number;
  readonly streams?: number;
  readonly api?: { readonly level?: number };
  readonly reserved_storage?: number;
  readonly reserved_memory?: number;
  readonly limits: {
    readonly max_storage: number;
    readonly max_memory?: number;
    readonly max_bytes_required?: boolean;
    readonly max_streams?: number;
    readonly max_consumers?: number;
    readonly storage_max_stream_bytes?: number;
    readonly memory_max_stream_bytes?: number;
  };
  /** Added by `readAccount`: the streams, if the server does not report what they reserve. */
  readonly listed?: readonly StreamConfig[];
  readonly tiers?: Readonly<Record<string, AccountInfo>>;
}

export interface ClusterInfo {
  readonly name?: string;
  readonly leader?: string;
  /** Older servers omit it. */
  readonly leader_since?: string;
  readonly replicas?: readonly Follower[];
}

export interface Follower {
  readonly name: string;
  readonly current?: boolean;
  readonly offline?: boolean;
  /** Nanoseconds since the leader's last contact with it. */
  readonly active?: number;
  /** The number of committed Raft entries that it lacks, or of messages while it copies the stream. */
  readonly lag?: number;
}

interface StoredMessage {
  readonly subject: string;
  readonly seq: number;
  readonly hdrs?: string;
  readonly data?: string;
  readonly time: string;
}

/** A read that gets no response within this time is retried, and may then reach a new leader. */
const READ_TRY_MS = 750;

/** Never use a sequence beyond the last: up to nats-server 2.12, applying that resets the replicas of the stream. */
const NO_MESSAGE = { seq: 0, no_erase: true };
/** Every subject of a bucket starts with `$KV`. */
const NO_SUBJECT = { filter: 'troupe-barrier', seq: 2 };

export class StreamApi {
  /** By stream, the replicas of an ephemeral consumer if the account has refused a single one. */
  readonly consumerReplicas = new Map<string, number>();
  readonly #link: Link;
  readonly #timeoutMs: number;

  constructor(link: Link, timeoutMs: number) {
    this.#link = link;
    this.#timeoutMs = timeoutMs;
  }

  get #readMs(): number {
    return this.#link.isClustered ? Math.min(READ_TRY_MS, this.#timeoutMs) : this.#timeoutMs;
  }

  async info(stream: string, request?: { readonly deleted_details: true }): Promise<StreamInfo> {
    return (await this.#read(`STREAM.INFO.${stream}`, request)) as StreamInfo;
  }

  async create(config: StreamConfig): Promise<StreamInfo> {
    return (await createDespiteRace(() => this.call(`STREAM.CREATE.${config.name}`, config))) as StreamInfo;
  }

  async update(config: StreamConfig): Promise<void> {
    await this.call(`STREAM.UPDATE.${config.name}`, config);
  }

  async remove(stream: string): Promise<void> {
    await this.call(`STREAM.DELETE.${stream}`);
  }

  /** Reads a message from the stream's leader. Undefined if it does not exist. */
  async message(stream: string, query: object, all?: AllReplies): Promise<StoredMessage | undefined> {
    const verb = `STREAM.MSG.GET.${stream}`;
    const response = await this.#request(verb, query, this.#readMs, all, JS_ERROR.messageNotFound);
    return (response as { message?: StoredMessage }).message;
  }

  /**
   * Like {@link StreamApi.message}, for a stream whose former leader may reply first. The leader gets the same request,
   * and has time to reply while `confirm` goes through its Raft log. Errors: `UNAVAILABLE` if the replies differ.
   */
  async agreedMessage(
    stream: string,
    query: object,
    confirm: () => Promise<unknown>,
  ): Promise<StoredMessage | undefined> {
    const done = new AbortController();
    const all: AllReplies = { messages: [], signal: done.signal };
    try {
      const first = await this.message(stream, query, all);
      await confirm();
      for (const { data } of all.messages.slice(1)) {
        if (data.length === 0) continue;
        const { message, error } = decode(data) as { message?: StoredMessage; error?: ApiError };
        const isAnswer = message !== undefined || error?.err_code === JS_ERROR.messageNotFound;
        if (isAnswer && message?.seq !== first?.seq)
          throw new TroupeError('UNAVAILABLE', `stream ${stream}: two servers reply as its leader`);
      }
      return first;
    } finally {
      done.abort();
    }
  }

  async deleteMessage(stream: string, seq: number, erase: boolean): Promise<void> {
    try {
      await this.#request(`STREAM.MSG.DELETE.${stream}`, { seq, no_erase: !erase }, this.#timeoutMs);
    } catch (error) {
      // The code for a message that is already gone differs between server versions.
      if (!(error instanceof JetStreamError) || (await this.message(stream, { seq }))) throw error;
    }
  }

  /** Only the last deletion is confirmed. */
  deleteMessages(stream: string, sequences: readonly number[]): Promise<void> {
    const link = this.#link;
    const subject = link.route(`$JS.API.STREAM.MSG.DELETE.${stream}`);
    for (const seq of link.status === 'connected' ? sequences.slice(0, -1) : [])
      link.connection.publish(subject, encode({ seq, no_erase: true }));
    return this.deleteMessage(stream, sequences.at(-1)!, false);
  }

  /** Removes a subject's messages up to and including `seq`. */
  async purge(stream: string, subject: string, seq: number): Promise<void> {
    await this.#request(`STREAM.PURGE.${stream}`, purgeRequest(subject, seq), this.#timeoutMs);
  }

  /** Only the last purge is confirmed. */
  purgeAll(stream: string, ranges: readonly { subject: string; seq: number }[]): Promise<void> {
    const link = this.#link;
    const route = link.route(`$JS.API.STREAM.PURGE.${stream}`);
    for (const { subject, seq } of link.status === 'connected' ? ranges.slice(0, -1) : [])
      link.connection.publish(route, encode(purgeRequest(subject, seq)));
    const last = ranges.at(-1)!;
    return this.purge(stream, last.subject, last.seq);
  }

  /** Resolves when the stream's Raft group has committed a removal that matches no message. */
  async barrier(stream: string, canDelete: boolean): Promise<void> {
    if (!canDelete) return void (await this.#read(`STREAM.PURGE.${stream}`, NO_SUBJECT));
    try {
      await this.#read(`STREAM.MSG.DELETE.${stream}`, NO_MESSAGE);
    } catch (error) {
      // A file store and a memory store report it differently, both only when they apply the entry.
      const isNotInFile =
        isJetStreamError(error, JS_ERROR.messageDeleteFailed) && /no message found/.test(String(error));
      if (!isNotInFile && !isJetStreamError(error, JS_ERROR.sequenceNotFound)) throw error;
    }
  }

  /** Undefined if this user may not read it. */
  async account(): Promise<AccountInfo | undefined> {
    try {
      return (await this.#request('INFO', undefined, this.#timeoutMs)) as AccountInfo;
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) return undefined;
      throw error;
    }
  }

  /**
   * Sends a request that creates or deletes a stream or consumer. Throws {@link JetStreamError}, UNAVAILABLE, TIMEOUT
   * or FORBIDDEN.
   */
  call(verb: string, body?: object, withinMs = this.#timeoutMs): Promise<object> {
    return this.#request(verb, body, withinMs);
  }

  /** Errors: as for {@link StreamApi.call}. */
  async removeConsumer(stream: string, name: string): Promise<void> {
    await this.#request(`CONSUMER.DELETE.${stream}.${name}`, {}, this.#timeoutMs);
  }

  #read(verb: string, body: object | undefined): Promise<object> {
    return this.#request(verb, body, this.#readMs);
  }

  async #request(
    verb: string,
    body: object | undefined,
    timeoutMs: number,
    all?: AllReplies,
    expectedError?: number,
  ): Promise<object> {
    const data = body === undefined ? new Uint8Array(0) : encode(body);
    checkSize(data, undefined, this.#link.maxPayloadBytes, verb);
    const message = await this.#link.request(`$JS.API.${verb}`, data, undefined, timeoutMs, { all });
    const response = decode(message.data) as { error?: ApiError };
    const { error } = response;
    if (error && !(expectedError && error.err_code === expectedError)) throw new JetStreamError(error);
    return response;
  }
}

export const EXPECTED_HEADER = 'Nats-Expected-Last-Subject-Sequence';
export const TERMS_HEADER = 'Troupe-Terms';
/** Carries the value of a delete marker. */
export const MARKER_HEADER = 'Troupe-Marker';
const ORIGIN = new RegExp(`^${ORIGIN_HEADER}: *(.*)`, 'm');
const MARKER = new RegExp(`^${MARKER_HEADER}: *(.*)`, 'm');

export function entryOf(prefix: string, stored: StoredMessage): Entry {
  const headers = stored.hdrs ? Buffer.from(stored.hdrs, 'base64').toString('latin1') : '';
  const operation = isDeletion(headers) ? 'delete' : 'put';
  const user = operation === 'delete' && /^Troupe-Deleted-By: *(\S+)/m.exec(headers)?.[1];
  const terms = /^Troupe-Terms: *(.+)/m.exec(headers)?.[1];
  const value =
    operation === 'put'
      ? Buffer.from(stored.data ?? '', 'base64')
      : Buffer.from(MARKER.exec(headers)?.[1] ?? '');
  const origin = ORIGIN.exec(headers)?.[1];
  const entry: Entry = {
    key: stored.subject.slice(prefix.length),
    value: new Uint8Array(value),
    revision: stored.seq,
    operation,
    createdAt: Date.parse(stored.time),
    ...(user && { deletedBy: fromToken(user) }),
    ...(terms && { terms }),
  };
  return origin ? withOrigin(entry, origin) : entry;
}

/** True for a deletion by any KV client, and for the marker that a server writes when an entry expires. */
function isDeletion(headers: string): boolean {
  return /^(KV-Operation: *(DEL|PURGE)|Nats-Marker-Reason:)/m.test(headers);
}

/**
 * nats-server 2.9.10 moves every consumer whose filter contains the purged one forward, past messages of other keys
 * that it has not delivered. This filter selects the same messages, but no `$KV.…` filter contains it.
 */
function purgeRequest(subject: string, seq: number): object {
  return { filter: subject.replace('$KV.', '*.'), seq: seq + 1 };
}
