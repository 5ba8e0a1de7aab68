// Pulls messages from one JetStream consumer, for watches, reads of headers and replicas, and users' streams. It has
// one pull request at a time, and stops at its first failure. What follows a failure is the reader's decision.
//
// An ephemeral consumer has one reader and takes no acknowledgements, so a gap in its sequences is a message that was
// lost on the way. That is a failure, because the reader would take the entry for removed. A durable consumer that is
// replicated holds back its messages until a quorum has them, so the status that ends a pull can overtake them.

import type { Msg, Subscription } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { encode } from '../envelope.ts';
import { isJetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import type { ConsumerInfo, StreamApi } from './stream-api.ts';
import { controlStatusOf, forbidden } from './wire.ts';

export const NANOS_PER_MS = 1_000_000;
/** For headers only. A delete marker has up to 60 KiB of them, and a server drops a client that is 64 MiB behind. */
export const HEADER_BATCH = 500;
/** A replicated consumer elects a leader before it responds. */
const REPLICATED_CREATE_MS = 2_000;

export interface Position {
  readonly revision: number;
  readonly delivered: number;
  readonly createdAt: number;
  readonly pending: number;
}

export interface PullRequest {
  readonly batch: number;
  readonly max_bytes?: number;
  readonly no_wait?: boolean;
  readonly expires?: number;
  readonly idle_heartbeat?: number;
}

/** `drained`: the server had no more messages in time. `limited`: it stopped at the request's limit of bytes. */
export type PullEnd = 'filled' | 'drained' | 'limited';

export interface PullListener {
  onMessage(message: Msg, position: Position): void;
  onHeartbeat?(): void;
  onPullEnd(end: PullEnd): void;
  onFailure(error: TroupeError, cause?: 'connection' | 'denial'): void;
}

export interface Batch {
  readonly messages: readonly { readonly message: Msg; readonly position: Position }[];
  /** Undefined if the reader has ended the pull. */
  readonly end: PullEnd | TroupeError | undefined;
}

interface Target {
  readonly stream: string;
  readonly consumer: string;
  readonly isEphemeral?: boolean;
}

export class PullConsumer implements Disposable {
  /** The messages that the current pull can still bring. */
  outstanding = 0;
  /** Set when the server has refused a pull above the consumer's `max_request_batch`. */
  maxBatch: number | undefined;
  readonly #link: Link;
  readonly #target: Target;
  readonly #subject: string;
  readonly #inbox: string;
  readonly #subscription: Subscription;
  readonly #stopListening: readonly (() => void)[];
  #listener: PullListener | undefined;
  #bytesLeft: number | undefined;
  #delivered = 0;
  #failure: TroupeError | undefined;
  #isClosed = false;

  /** Without a listener, read with `fetch`. */
  constructor(link: Link, target: Target, listener?: PullListener) {
    this.#link = link;
    this.#target = target;
    this.#listener = listener;
    this.#subject = pullSubject(link, target);
    this.#inbox = link.newInbox();
    this.#subscription = link.subscribe(this.#inbox, {
      callback: (error, message) =>
        error ? this.#fail(forbidden('subscribe', this.#inbox)) : this.#receive(message),
    });
    this.#stopListening = [
      link.onDenied(this.#subject, (error) => this.#fail(error, 'denial')),
      link.onStatus(() => this.#fail(this.#error('TIMEOUT', 'the connection was lost'), 'connection')),
    ];
  }

  pull(request: PullRequest): void {
    this.outstanding = request.batch;
    this.#bytesLeft = request.max_bytes;
    this.#link.connection.publish(this.#subject, encode(request), { reply: this.#inbox });
  }

  /** Collects the messages of one pull. `signal` and `isLast` end it early, and the consumer must then be closed. */
  fetch(
    request: PullRequest,
    options: { withinMs: number; signal?: AbortSignal; isLast?: (position: Position) => boolean },
  ): Promise<Batch> {
    const { withinMs, signal, isLast } = options;
    const messages: Batch['messages'][number][] = [];
    return new Promise((resolve) => {
      if (this.#failure) return resolve({ messages, end: this.#failure });
      const finish = (end: Batch['end']) => {
        timer.cancel();
        signal?.removeEventListener('abort', stop);
        this.#listener = undefined;
        resolve({ messages, end });
      };
      const stop = () => finish(undefined);
      const onMessage = (message: Msg, position: Position) => {
        messages.push({ message, position });
        if (isLast?.(position)) stop();
      };
      const timer = this.#link.clock.after(withinMs, () => this.#fail(this.#error('TIMEOUT', 'no response')));
      signal?.addEventListener('abort', stop);
      this.#listener = { onMessage, onPullEnd: finish, onFailure: finish };
      this.pull(request);
    });
  }

  /** Stops receiving. The consumer stays on the server. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const stop of this.#stopListening) stop();
    this.#subscription.unsubscribe();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #receive(message: Msg): void {
    if (this.#isClosed) return;
    const status = message.reply ? 0 : controlStatusOf(message);
    if (status === 0) this.#onMessage(message);
    else if (status === 100) this.#listener?.onHeartbeat?.();
    else this.#onStatus(status, message);
  }

  #onMessage(message: Msg): void {
    const position = positionOf(message.reply ?? '');
    if (!position || (this.#target.isEphemeral && position.delivered !== this.#delivered + 1)) {
      this.#fail(this.#error('TIMEOUT', 'a message was lost'));
      return;
    }
    this.#delivered = position.delivered;
    this.outstanding -= 1;
    if (this.#bytesLeft !== undefined) this.#bytesLeft -= (message as Msg & { size(): number }).size();
    // The server sends no status when a request has used up its bytes exactly.
    const isFilled = this.outstanding === 0 || this.#bytesLeft === 0;
    this.#listener?.onMessage(message, position);
    if (isFilled) this.#listener?.onPullEnd('filled');
  }

  #onStatus(status: number, { headers }: Msg): void {
    const text = headers?.description || 'no responders';
    const isDrained = status === 404 || status === 408;
    if (!isDrained && !/MaxBytes|Batch Completed/i.test(text)) {
      this.maxBatch = Number(/MaxRequestBatch of (\d+)/.exec(text)?.[1]) || undefined;
      this.#fail(this.#error('UNAVAILABLE', text));
      return;
    }
    // The status counts the messages that the server will not send.
    const unsent = !this.#target.isEphemeral && headers?.get('Nats-Pending-Messages');
    this.outstanding = unsent ? Math.max(0, this.outstanding - Number(unsent)) : 0;
    if (this.outstanding === 0) this.#listener?.onPullEnd(isDrained ? 'drained' : 'limited');
  }

  #fail(error: TroupeError, cause?: 'connection' | 'denial'): void {
    if (this.#isClosed) return;
    this.#failure = error;
    this.close();
    this.#listener?.onFailure(error, cause);
  }

  #error(code: 'TIMEOUT' | 'UNAVAILABLE', why: string): TroupeError {
    return new TroupeError(
      code,
      `consumer "${this.#target.consumer}" of stream "${this.#target.stream}": ${why}`,
    );
  }
}

export function pullSubject(link: Link, { stream, consumer }: Target): string {
  return link.route(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${consumer}`);
}

export interface EphemeralOptions {
  readonly name: string;
  /** Empty for every subject. */
  readonly filters: readonly string[];
  /** Further fields of the consumer's configuration. */
  readonly config: object;
  /** The server deletes the consumer after this long without a pull, or after the stream's limit if that is lower. */
  readonly inactiveMs: number;
  readonly maxInactiveNanos?: number;
  readonly withinMs: number;
}

/**
 * It has one replica, or those of its stream if the account has no tier R1. A consumer that NATS places on a lost
 * server gets no response. Errors: those of {@link StreamApi.call}.
 */
export async function createEphemeral(
  api: StreamApi,
  stream: string,
  { name, filters, config: own, inactiveMs, maxInactiveNanos, withinMs }: EphemeralOptions,
): Promise<ConsumerInfo> {
  const filter = filters.length === 1 ? filters[0] : undefined;
  const config = {
    name,
    ...own,
    ...(filters.length > 1 ? { filter_subjects: filters } : { filter_subject: filter }),
    ack_policy: 'none',
    inactive_threshold: Math.min(inactiveMs * NANOS_PER_MS, maxInactiveNanos || Infinity),
    mem_storage: true,
  };
  const verb = `CONSUMER.CREATE.${stream}.${name}${filter ? `.${filter}` : ''}`;
  const create = async (num_replicas: number) => {
    const body = { stream_name: stream, config: { ...config, num_replicas } };
    const timeoutMs = withinMs + (num_replicas > 1 ? REPLICATED_CREATE_MS : 0);
    return (await api.call(verb, body, timeoutMs)) as ConsumerInfo;
  };
  const known = api.consumerReplicas.get(stream);
  try {
    return await create(known ?? 1);
  } catch (error) {
    // The tiers or the stream's replicas may have changed.
    api.consumerReplicas.delete(stream);
    if (!isJetStreamError(error, JS_ERROR.noTier)) throw error;
    const { num_replicas: replicas } = (await api.info(stream)).config;
    api.consumerReplicas.set(stream, replicas);
    return create(replicas);
  }
}

/** Does not wait for the deletion. */
export function dropEphemeral(link: Link, stream: string, name: string): void {
  if (link.status === 'connected')
    link.connection.publish(link.route(`$JS.API.CONSUMER.DELETE.${stream}.${name}`));
}

export function incompleteRead(stream: string, end: Batch['end']): TroupeError {
  const cause = end instanceof TroupeError ? end : undefined;
  return new TroupeError('TIMEOUT', `NATS stopped delivering the messages of stream ${stream}`, { cause });
}

/** `$JS.ACK.[<domain>.<account>.]<stream>.<consumer>.<tries>.<revision>.<delivered>.<nanos>.<pending>[.<token>]` */
function positionOf(reply: string): Position | undefined {
  const tokens = reply.split('.');
  const at = tokens.length === 9 ? 5 : 7;
  if (tokens.length < 9 || tokens[0] !== '$JS') return undefined;
  return {
    revision: Number(tokens[at]),
    delivered: Number(tokens[at + 1]),
    createdAt: Math.floor(Number(tokens[at + 2]) / NANOS_PER_MS),
    pending: Number(tokens[at + 3]),
  };
}
