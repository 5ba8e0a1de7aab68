// The Bus port over a NATS connection.

import type { Msg } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { checkHeaders, checkPattern, checkSize, checkSubject, safeReplySubject } from '../checks.ts';
import { decline, isDeclined, noResponders } from '../no-responders.ts';
import type {
  Bus,
  BusStatus,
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
import { credentialOfInbox, SERVICE_SUBSCRIPTION } from '../user-subjects.ts';
import { type Link, offline } from './link.ts';
import { isStrayAck } from './publish-ack.ts';
import { type Callback, SubscriptionPool, subscribeAlone } from './subscription-pool.ts';
import { controlStatusOf, forbidden, fromWire, NO_RESPONDERS, toWire } from './wire.ts';

export class NatsBus implements Bus {
  readonly #link: Link;
  /** The subjects of denied subscriptions, collected for each `serve` in progress. */
  readonly #denied = new Set<Set<string>>();
  readonly #pool: SubscriptionPool | undefined;

  constructor(link: Link, sharesSubscriptions = false) {
    this.#link = link;
    // A limited credential may subscribe only to the subjects of its own kinds.
    if (sharesSubscriptions && !link.credential)
      this.#pool = new SubscriptionPool(link, (message) => deliver(link, message, decline));
  }

  get isLimited(): boolean {
    return this.#link.credential !== undefined;
  }

  get maxPayloadBytes(): number {
    return this.#link.maxPayloadBytes;
  }

  get status(): BusStatus {
    return this.#link.status;
  }

  publish(subject: string, data: Uint8Array, headers?: Headers, reply?: string): void {
    checkSubject(subject);
    this.#check(subject, data, headers);
    if (!this.#link.canPublish) return;
    this.#link.connection.publish(this.#link.route(subject), data, {
      reply,
      headers: headers && toWire(headers),
    });
  }

  async request(subject: string, data: Uint8Array, options: RequestOptions): Promise<Message> {
    checkSubject(subject);
    this.#check(subject, data, options.headers);
    const message = await this.#link.request(subject, data, options.headers, options.timeoutMs, options);
    return new NatsMessage(this.#link, message);
  }

  stream(subject: string, data: Uint8Array, options: StreamOptions): AsyncIterable<Message> {
    checkSubject(subject);
    this.#check(subject, data, options.headers);
    const replies = streamReplies(this, this.#link.clock, subject, data, options);
    return this.#pool ? afterMeasuring(this.#pool, replies) : replies;
  }

  channel(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    onMessage: (message: Message) => void,
    onFailure: (error: TroupeError) => void,
  ): ReplyChannel {
    checkSubject(subject);
    this.#check(subject, data, headers);
    const link = this.#link;
    const reply = (this.#pool ?? link).newInbox();
    const stopStatus = link.onStatus(() =>
      onFailure(new TroupeError('TIMEOUT', 'the connection was lost before the response arrived')),
    );
    if (link.status !== 'connected') onFailure(offline(subject));
    const callback: Callback = (error, message) => {
      if (error) onFailure(forbidden('subscribe', reply));
      else if (controlStatusOf(message) === 503) onFailure(noResponders(subject));
      else if (!isStrayAck(message, subject, headers)) deliver(link, message, onMessage);
    };
    const interest = { subject: reply, callback };
    const inbox = this.#pool?.subscribeToInbox(interest) ?? subscribeAlone(link, interest);
    const stopDenials = link.onDenied(link.route(subject), onFailure);
    return {
      reply,
      send: () => {
        if (link.status !== 'connected') return;
        link.connection.publish(link.route(subject), data, { reply, headers: headers && toWire(headers) });
      },
      close: () => {
        stopStatus();
        stopDenials();
        inbox.unsubscribe();
      },
    };
  }

  subscribe(
    subject: string,
    onMessage: (message: Message) => void,
    options: { queue?: string } = {},
  ): Subscription {
    checkPattern(subject);
    const link = this.#link;
    if (link.status === 'closed') throw offline(subject);
    link.controlLine.check(subject);
    if (
      link.credential &&
      credentialOfInbox(subject) !== link.credential &&
      !SERVICE_SUBSCRIPTION.test(subject)
    )
      throw forbidden('subscribe', subject, '. A limited credential can watch objects instead.');
    const callback: Callback = (error, message) => {
      if (!error) return deliver(link, message, onMessage);
      link.trace.log('error', 'NATS closed a subscription', { subject, error: error.message });
      for (const subjects of this.#denied) subjects.add(subject);
    };
    const interest = { subject, queue: options.queue, callback };
    return this.#pool?.subscribe(interest) ?? subscribeAlone(link, interest);
  }

  async serve(
    service: ServiceDescription,
    onMessage: (message: Message, endpoint: string) => void,
  ): Promise<Subscription> {
    const subscription = serveMicroService(this, this.#link, service, onMessage);
    const denied = new Set<string>();
    this.#denied.add(denied);
    await this.flush().finally(() => this.#denied.delete(denied));
    const endpoint = service.endpoints.find(({ subject }) => denied.has(subject));
    if (!endpoint) return subscription;
    subscription.unsubscribe();
    throw forbidden('subscribe', endpoint.subject);
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    return this.#link.onStatus(listener);
  }

  async flush(): Promise<void> {
    if (this.#link.status !== 'connected') throw offline('flush');
    try {
      await this.#link.connection.flush();
    } catch (cause) {
      throw new TroupeError('UNAVAILABLE', 'the connection was lost during a flush', { cause });
    }
    await this.#link.subscriptionErrors.afterFlush();
  }

  close(): Promise<void> {
    return this.#link.close();
  }

  #check(subject: string, data: Uint8Array, headers: Headers | undefined): void {
    if (headers) checkHeaders(headers);
    checkSize(data, headers, this.maxPayloadBytes, subject);
    this.#link.controlLine.check(subject);
  }
}

async function* afterMeasuring(
  pool: SubscriptionPool,
  replies: AsyncIterable<Message>,
): AsyncGenerator<Message> {
  while (pool.measure()) await pool.measure();
  yield* replies;
}

/** Calls a handler and logs its errors. The NATS client would treat a thrown error as a broken connection. */
function deliver(link: Link, message: Msg, onMessage: (message: NatsMessage) => void): void {
  try {
    onMessage(new NatsMessage(link, message));
  } catch (error) {
    link.trace.log('error', 'a message handler failed', { subject: message.subject, error });
  }
}

class NatsMessage implements Message {
  readonly #link: Link;
  readonly #message: Msg;
  #headers: Headers | undefined;
  #data: Uint8Array | undefined;
  #reply: string | undefined;

  constructor(link: Link, message: Msg) {
    this.#link = link;
    this.#message = message;
  }

  get subject(): string {
    return this.#message.subject;
  }

  get data(): Uint8Array {
    this.#data ??= this.#message.data;
    return this.#data;
  }

  get headers(): Headers {
    this.#headers ??= fromWire(this.#message);
    return this.#headers;
  }

  get reply(): string | undefined {
    this.#reply ??= safeReplySubject(this.#message.reply);
    return this.#reply;
  }

  respond(data: Uint8Array, headers?: Headers): void {
    const { reply } = this;
    if (reply === undefined) return;
    if (headers) checkHeaders(headers);
    checkSize(data, headers, this.#link.maxPayloadBytes, this.subject);
    if (!this.#link.canPublish) return;
    this.#link.controlLine.check(reply);
    const wire = isDeclined(headers) ? NO_RESPONDERS : headers && toWire(headers);
    this.#link.connection.publish(reply, data, wire && { headers: wire });
  }
}
