// The port for users' JetStream streams and their durable pull consumers. Its adapters are `nats/jetstream.ts` and
// `memory/jetstream.ts`.

import { coversSubject } from '../schemas/access/nats-grant.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import { subjectsOverlap } from '../schemas/subject-overlap.ts';
import { checkBytes, MAX_NAME_BYTES } from './checks.ts';
import { isRefusal, JS_ERROR } from './nats/jetstream-errors.ts';

/** An unacknowledged message is delivered again after this long. */
export const ACK_WAIT_MS = 10_000;

export interface ConsumerRef {
  readonly stream: string;
  readonly consumer: string;
}

export interface ConsumerOptions {
  readonly stream: string;
  /** The filter, which may have wildcards. */
  readonly subject: string;
  /** The start of the consumer's name. */
  readonly prefix: string;
  readonly ackWaitMs?: number;
}

export interface ListedConsumer {
  readonly consumer: string;
  /** Its filter. */
  readonly subject: string;
}

export interface ConsumerPosition {
  /** Every message up to this stream sequence is acknowledged. */
  readonly ackFloor: number;
  /** No message after this stream sequence has been delivered. */
  readonly delivered: number;
  /** The number of deliveries so far, redeliveries included. */
  readonly deliveries: number;
  /** The number of messages that are not acknowledged, delivered or not. */
  readonly pending: number;
  /** Set if the server's limit of unacknowledged deliveries is below its default. */
  readonly maxUnacknowledged?: number;
  /** In milliseconds since the epoch. A restore changes it too, as can a restart of an older server. */
  readonly createdAt?: number;
  /** True once its first message is acknowledged. */
  readonly hasAcknowledged?: boolean;
}

export interface StoredMessage {
  readonly subject: string;
  readonly sequence: number;
  /** When the stream stored it, in microseconds since the epoch. */
  readonly timeMicros: number;
  /** The first value of each header. */
  readonly headers: Readonly<Record<string, string>>;
  readonly data: Uint8Array;
  /** The data is missing, because it did not fit in a relayed reply. */
  readonly isTruncated?: true;
}

export interface Delivery extends StoredMessage {
  /** Counts the consumer's deliveries from 1, so a gap shows that a delivery was lost or went to another reader. */
  readonly number: number;
  /** The argument for {@link JetStream.ack}. */
  readonly receipt: string;
}

export interface FetchOptions {
  readonly count: number;
  /** A single message that is larger is returned alone. */
  readonly bytes: number;
  /** How long to wait for the first message. */
  readonly waitMs: number;
}

/** Errors: `NOT_FOUND`, `FORBIDDEN`, `UNAVAILABLE`, `TIMEOUT`. */
export interface Consumers {
  /**
   * Returns the consumer whose name has this prefix, and creates it at the start of the stream if there is none. The
   * name differs in a stream that is deleted and recreated, so a late acknowledgement cannot reach the new stream.
   * Errors: `INVALID` if the stream cannot have such a consumer.
   */
  open(options: ConsumerOptions): Promise<ConsumerRef>;
  /** The consumers whose names have this prefix. */
  list(stream: string, prefix: string): Promise<ListedConsumer[]>;
  position(ref: ConsumerRef): Promise<ConsumerPosition>;
  /** Redeliveries that are due, then new messages. Resolves as soon as there are any. */
  fetch(ref: ConsumerRef, options: FetchOptions, signal?: AbortSignal): Promise<Delivery[]>;
  ack(ref: ConsumerRef, receipts: readonly string[]): Promise<void>;
  /** The first message at or after `sequence` that matches `subject`. It does not affect any consumer. */
  read(stream: string, subject: string, sequence: number): Promise<StoredMessage | undefined>;
}

/** The account of pods' credentials, or the one that holds the cluster's store. */
export type Account = 'Application' | 'Cluster';

/** A request of the JetStream API about a stream or, with `consumer`, about one of its consumers. */
export interface ManageRequest {
  readonly account: Account;
  /** The tokens after `STREAM` or `CONSUMER` in the subject, such as `INFO`. `LIST` lists a stream's consumers. */
  readonly verb: string;
  readonly stream: string;
  readonly consumer?: string;
  readonly body?: object;
}

export interface JetStream extends Consumers {
  /** The prefixes of this connection's inbox and of its JetStream API. A stream on them would store Troupe's data. */
  readonly ownPrefixes: readonly string[];
  /** True if streams may elect leaders. The subjects of a stream without a leader have no responders. */
  readonly hasElections?: boolean;
  /** A stream that stores the subject, with or without a leader. Errors: `FORBIDDEN`, `UNAVAILABLE`, `TIMEOUT`. */
  streamOf(subject: string): Promise<string | undefined>;
  /** The host sets this to the value of `--nats-account`. */
  applicationAccount?: string;
  /** Errors: `SETUP` if `applicationAccount` is set, and its API is not imported. */
  hasApplicationAccount(): Promise<boolean>;
  /** Resolves to JetStream's response. Errors: `INVALID` if it refuses the request, and those of {@link Consumers}. */
  manage(request: ManageRequest): Promise<object>;
  /**
   * A stream that exists gets the subjects that it lacks. In a NATS cluster it gets three replicas, or as many as fit.
   * Errors: those of {@link needsSubjects}; `CONFLICT` if the subjects are taken.
   */
  createStream(stream: string, subjects: readonly string[], replicas?: number): Promise<void>;
  /** Deletes a stream with its consumers; does nothing if it does not exist. */
  deleteStream(stream: string): Promise<void>;
  /** @internal The limits of the account that are too low. It never rejects, and is absent without accounts. */
  shortfalls?(needs: AccountNeeds): Promise<Shortfall[]>;
}

/** The options of a process that decide what it needs of its NATS account. */
export interface AccountNeeds {
  readonly cluster: string;
  readonly replicas?: number;
  readonly streams?: Readonly<Record<string, unknown>>;
  readonly factRetention?: object | false;
  readonly definitions?: readonly {
    readonly kind?: object;
    readonly subscribes?: readonly { readonly stream: string }[];
  }[];
}

export interface Shortfall {
  readonly found: string;
  readonly fix: string;
}

/** Errors: `UNSUPPORTED`. */
export function jetStreamOf({ jetStream }: { readonly jetStream?: JetStream }): JetStream {
  if (jetStream) return jetStream;
  throw new TroupeError('UNSUPPORTED', 'this store has no JetStream streams');
}

/** Creates a stream with `replicas`, or with fewer if JetStream refuses that many, such as while a server is down. */
export async function withMostReplicas<T>(
  replicas: number,
  create: (replicas: number) => Promise<T>,
): Promise<T> {
  try {
    return await create(replicas);
  } catch (error) {
    if (replicas <= 1 || !hasCode(error, 'INVALID')) throw error;
    return withMostReplicas(replicas - 1, create).catch((later: unknown) => {
      // That the account has no tier for fewer replicas would hide the cause.
      throw isRefusal(later, JS_ERROR.noTier) ? error : later;
    });
  }
}

export function checkStreamName(name: string): void {
  if (typeof name !== 'string' || !/^[^\s.*>/\\\p{Cc}]{1,255}$/u.test(name))
    throw new TroupeError('BAD_REQUEST', `${JSON.stringify(name)} is not a valid stream name`);
  checkBytes('a stream name', name, MAX_NAME_BYTES);
}

/** Since nats-server 2.10, a consumer whose filter can match nothing is accepted. Errors: `INVALID`. */
export function checkConsumerFilter({ stream, subject }: ConsumerOptions, stored: readonly string[]): void {
  if (stored.some((one) => subjectsOverlap(one, subject))) return;
  throw new TroupeError('INVALID', `stream "${stream}" stores ${stored.join(', ')}, and not ${subject}`);
}

/**
 * True if `wanted` widens the subjects of a stream. False if the stream has them all, as it does for an earlier
 * release. Errors: `CONFLICT` if neither list covers the other, since the stream may be another program's.
 */
export function needsSubjects(stream: string, stored: readonly string[], wanted: readonly string[]): boolean {
  const covers = (outer: readonly string[], inner: readonly string[]) =>
    inner.every((subject) => outer.some((wider) => coversSubject(wider, subject)));
  if (covers(stored, wanted)) return false;
  if (stored.length > 0 && covers(wanted, stored)) return true;
  const text = `stream "${stream}" exists with other subjects: ${stored.join(', ')}`;
  throw new TroupeError('CONFLICT', `${text}. List those too, or choose another name`);
}

export function missingStream(stream: string): TroupeError {
  return new TroupeError('NOT_FOUND', `stream "${stream}" not found`);
}

export function missingConsumer({ stream, consumer }: ConsumerRef): TroupeError {
  return new TroupeError('NOT_FOUND', `consumer "${consumer}" of stream "${stream}" not found`);
}

export function foreignReceipt({ consumer }: ConsumerRef): TroupeError {
  return new TroupeError('BAD_REQUEST', `the receipt does not come from consumer "${consumer}"`);
}
