// The Bus port of one client of a memory network.

import { TroupeError } from '../../schemas/errors.ts';
import { backgroundOf } from '../background-clock.ts';
import { checkPattern, checkSubject } from '../checks.ts';
import { isDeclined } from '../no-responders.ts';
import type {
  Bus,
  BusStatus,
  Clock,
  Headers,
  Message,
  ReplyChannel,
  RequestOptions,
  ServiceDescription,
  StreamOptions,
  Subscription,
} from '../ports.ts';
import { streamReplies } from '../reply-stream.ts';
import { serveMicroService } from '../service.ts';
import { type Client, crashAwareClock } from './client.ts';
import type { Interest, MemoryNetwork } from './network.ts';
import { prepareHeaders } from './outgoing-headers.ts';

export class MemoryBus implements Bus {
  readonly maxPayloadBytes: number;
  readonly #network: MemoryNetwork;
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #statusListeners = new Set<(status: BusStatus) => void>();
  /** An unsubscribe function for each open subscription. */
  readonly #subscriptions = new Set<() => void>();
  /** A reject function for each request in flight. */
  readonly #pendingRequests = new Set<(error: TroupeError) => void>();
  readonly #inbox: string;
  #inboxCount = 0;
  #closed = false;

  constructor(network: MemoryNetwork, client: Client) {
    this.maxPayloadBytes = network.maxPayloadBytes;
    this.#network = network;
    this.#client = client;
    this.#clock = crashAwareClock(client, network.clock);
    this.#inbox = `_INBOX.${network.random.token(12)}`;
    client.listeners.add((connected) => this.#onConnectionChange(connected));
  }

  get status(): BusStatus {
    if (this.#closed) return 'closed';
    return this.#network.isConnected(this.#client) ? 'connected' : 'disconnected';
  }

  publish(subject: string, data: Uint8Array, headers?: Headers, reply?: string): void {
    checkSubject(subject);
    const given = prepareHeaders(data, headers, this.maxPayloadBytes, subject);
    if (this.status === 'connected') this.#network.send(this.#client, subject, data, given, reply);
  }

  async request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    checkSubject(subject);
    const given = prepareHeaders(data, options.headers, this.maxPayloadBytes, subject);
    if (!this.#client.alive) return new Promise(() => {});
    if (this.status !== 'connected') throw offline(subject);
    return new Promise((resolve, reject) =>
      this.#sendRequest(subject, data, given, options, resolve, reject),
    );
  }

  stream(subject: string, data: Uint8Array, options: StreamOptions): AsyncIterable<Message> {
    checkSubject(subject);
    prepareHeaders(data, options.headers, this.maxPayloadBytes, subject);
    return streamReplies(this, backgroundOf(this.#clock), subject, data, options);
  }

  channel(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    onMessage: (message: Message) => void,
    onFailure: (error: TroupeError) => void,
  ): ReplyChannel {
    checkSubject(subject);
    const given = prepareHeaders(data, headers, this.maxPayloadBytes, subject);
    const reply = this.#newInbox();
    const interest = this.#interest((message) =>
      isDeclined(message.headers) ? onFailure(noResponders(subject)) : onMessage(message),
    );
    this.#network.inboxes.set(reply, interest);
    this.#pendingRequests.add(onFailure);
    return {
      reply,
      send: () => {
        if (this.status !== 'connected') onFailure(offline(subject));
        else if (this.#network.send(this.#client, subject, data, given, reply) === 0)
          onFailure(noResponders(subject));
      },
      close: () => {
        interest.open = false;
        this.#network.inboxes.delete(reply);
        this.#pendingRequests.delete(onFailure);
      },
    };
  }

  subscribe(
    subject: string,
    onMessage: (message: Message) => void,
    options: { queue?: string } = {},
  ): Subscription {
    checkPattern(subject);
    if (this.#closed) throw offline(subject);
    const interest = this.#interest(onMessage, options.queue);
    const remove = this.#network.interests.add(subject, interest);
    const stop = () => {
      interest.open = false;
      remove();
      this.#subscriptions.delete(stop);
    };
    this.#subscriptions.add(stop);
    const drain = async () => {
      remove();
      await this.#network.untilDrained(interest);
      stop();
    };
    return { unsubscribe: stop, drain };
  }

  async serve(
    service: ServiceDescription,
    onMessage: (message: Message, endpoint: string) => void,
  ): Promise<Subscription> {
    return serveMicroService(this, this.#network, service, onMessage);
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    this.#statusListeners.add(listener);
    return () => this.#statusListeners.delete(listener);
  }

  async flush(): Promise<void> {
    if (!this.#client.alive) return new Promise(() => {});
    if (this.status !== 'connected') throw offline('flush');
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    for (const stop of [...this.#subscriptions]) stop();
    this.#failPendingRequests('the bus was closed before the response arrived');
    this.#network.disconnect(this.#client);
    for (const listener of [...this.#statusListeners]) listener('closed');
    this.#statusListeners.clear();
  }

  #sendRequest(
    subject: string,
    data: Uint8Array,
    headers: Headers,
    { timeoutMs, isBackground, accepts }: RequestOptions,
    resolve: (message: Message) => void,
    reject: (error: TroupeError) => void,
  ): void {
    const network = this.#network;
    const reply = this.#newInbox();
    const end = () => {
      interest.open = false;
      timer.cancel();
      network.inboxes.delete(reply);
      this.#pendingRequests.delete(fail);
    };
    const fail = (error: TroupeError) => {
      end();
      reject(error);
    };
    const interest = this.#interest((message) => {
      if (isDeclined(message.headers)) return fail(noResponders(subject));
      if (accepts?.(message.data) === false) return;
      end();
      resolve(message);
    });
    const clock = isBackground ? backgroundOf(this.#clock) : this.#clock;
    const timer = clock.after(timeoutMs, () => fail(timedOut(subject, timeoutMs)));
    network.inboxes.set(reply, interest);
    this.#pendingRequests.add(fail);
    if (network.send(this.#client, subject, data, headers, reply) === 0) fail(noResponders(subject));
  }

  #interest(onMessage: (message: Message) => void, queue?: string): Interest {
    return { client: this.#client, queue, onMessage, open: true, inFlight: 0 };
  }

  #newInbox(): string {
    this.#inboxCount += 1;
    return `${this.#inbox}.${this.#inboxCount}`;
  }

  #onConnectionChange(connected: boolean): void {
    if (!this.#client.alive) {
      this.#onCrash();
      return;
    }
    if (!connected) this.#failPendingRequests('the connection was lost before the response arrived');
    const status = connected ? 'connected' : 'disconnected';
    for (const listener of [...this.#statusListeners]) listener(status);
  }

  /** Drops all state after a simulated crash, without notifying listeners. */
  #onCrash(): void {
    for (const stop of [...this.#subscriptions]) stop();
    this.#pendingRequests.clear();
    this.#statusListeners.clear();
  }

  #failPendingRequests(why: string): void {
    for (const fail of [...this.#pendingRequests]) fail(new TroupeError('TIMEOUT', why));
  }
}

function offline(subject: string): TroupeError {
  return errorWithoutStack('UNAVAILABLE', `${subject}: there is no connection to NATS`);
}

function noResponders(subject: string): TroupeError {
  return errorWithoutStack('UNAVAILABLE', `${subject}: no responders`, { details: { noResponders: true } });
}

function timedOut(subject: string, timeoutMs: number): TroupeError {
  return errorWithoutStack('TIMEOUT', `${subject}: no response within ${Math.round(timeoutMs)} ms`);
}

/** An error without a stack trace, which would cost more than the request. Callers retry these. */
function errorWithoutStack(...args: ConstructorParameters<typeof TroupeError>): TroupeError {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 0);
  const error = new TroupeError(...args);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return error;
}
