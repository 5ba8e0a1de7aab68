// Multiplexes requests over one reply subscription, with one coarse timer wheel for all timeouts. The NATS client's own
// promise and timer per request would limit throughput to a third of the server's capacity.
//
// A timeout is about the other side. So it does not count a stall of this process, during which the reply may have
// arrived unread, and a request to the store gets longer while the store is known to be slow.

import type { Msg, NatsConnection, Subscription } from '@nats-io/transport-node';
import type { TroupeError } from '../../schemas/errors.ts';
import type { Clock, Headers, RequestOptions, Timer } from '../ports.ts';
import { isStrayAck } from './publish-ack.ts';
import { secretToken } from './secret-token.ts';
import { isStoreRequest, StoreLatency } from './store-latency.ts';
import { controlStatusOf, forbidden, toWire } from './wire.ts';

/**
 * Why no reply arrived. With `noResponders` the request was certainly not delivered. Otherwise it may have
 * been.
 */
export type NoReply = 'noResponders' | 'timeout' | 'disconnected' | 'closed' | 'denied';

/** Collects every reply to one request, also after the first, until the signal is aborted. */
export interface AllReplies {
  readonly messages: Msg[];
  readonly signal: AbortSignal;
}

export interface Replies extends Pick<RequestOptions, 'accepts'> {
  readonly all?: AllReplies | undefined;
}

interface PendingRequest extends Pick<RequestOptions, 'accepts'> {
  readonly subject: string;
  readonly headers: Headers | undefined;
  /** On the clock of the wheel. */
  readonly sentAt: number;
  /** The same moment on the monotonic clock. */
  readonly startedAt: number;
  readonly timeoutMs: number;
  readonly resolve: (message: Msg) => void;
  readonly reject: (why: unknown) => void;
}

/** The resolution of the timer wheel, and so the longest that a timeout is late. */
const TICK_MS = 20;
/** A longer delay of the wheel's timer is a stall of this process. */
const STALL_MS = 250;
/** The number of requests to the store whose late reply is still measured. */
const MAX_TIMED_OUT = 256;
const INBOX_HINT = '. Set an allowed inbox prefix.';

export class ReplyMux {
  readonly latency: StoreLatency;
  readonly #connection: NatsConnection;
  readonly #clock: Clock;
  readonly #prefix: string;
  /** Undefined after the server denied it. The next request subscribes again, since permissions can change. */
  #subscription: Subscription | undefined;
  /** True once the server has accepted the subscription. Until then, a request could be applied without a reply. */
  #isAccepted = false;
  /** The requests that wait for the subscription to be accepted, by ID. */
  readonly #unsent = new Map<string, Uint8Array>();
  readonly #pending = new Map<string, PendingRequest>();
  readonly #collected = new Map<string, Msg[]>();
  /** Request IDs by the tick in which they time out. */
  readonly #wheel = new Map<number, string[]>();
  #wheelTimer: Timer | undefined;
  #tick = 0;
  #tickedAt = 0;
  #stalledMs = 0;
  readonly #timedOut = new Map<string, Pick<PendingRequest, 'subject' | 'sentAt' | 'startedAt'>>();

  constructor(connection: NatsConnection, clock: Clock, inbox: string) {
    this.#connection = connection;
    this.#clock = clock;
    this.latency = new StoreLatency(clock);
    this.#prefix = `${inbox}.`;
    this.#subscribe();
  }

  /** True if no request waits for a reply. */
  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  #subscribe(): void {
    const subject = `${this.#prefix}*`;
    const subscription = this.#connection.subscribe(subject, {
      callback: (error, message) => {
        if (!error) return this.#onReply(message);
        this.#subscription = undefined;
        this.#isAccepted = false;
        for (const id of this.#unsent.keys()) this.#reject(id, forbidden('subscribe', subject, INBOX_HINT));
        this.failAll('denied');
      },
    });
    this.#subscription = subscription;
    // The server reports a denial before it answers the ping.
    this.#connection.flush().then(
      () => {
        if (this.#subscription !== subscription) return;
        this.#isAccepted = true;
        for (const [id, data] of this.#unsent) this.#send(id, data);
      },
      () => {
        if (this.#subscription !== subscription) return;
        this.#subscription = undefined;
        subscription.unsubscribe();
        this.failAll('disconnected');
      },
    );
  }

  get size(): number {
    return this.#pending.size;
  }

  /** Rejects with a {@link NoReply} or FORBIDDEN; throws what the client throws for a message that cannot be sent. */
  request(
    subject: string,
    data: Uint8Array,
    headers: Headers | undefined,
    timeoutMs: number,
    { all, accepts }: Replies = {},
  ): Promise<Msg> {
    const id = secretToken();
    if (all) {
      this.#collected.set(id, all.messages);
      all.signal.addEventListener('abort', () => this.#collected.delete(id));
    }
    return new Promise((resolve, reject) => {
      const startedAt = this.#clock.monotonic();
      const sentAt = this.#now(startedAt);
      this.#pending.set(id, { subject, headers, sentAt, startedAt, timeoutMs, accepts, resolve, reject });
      this.#arm(id, timeoutMs);
      if (this.#isAccepted) return this.#send(id, data);
      this.#unsent.set(id, data);
      try {
        if (!this.#subscription) this.#subscribe();
      } catch (error) {
        this.#reject(id, error);
      }
    });
  }

  #send(id: string, data: Uint8Array): void {
    const { subject, headers } = this.#pending.get(id)!;
    const reply = this.#prefix + id;
    this.#unsent.delete(id);
    try {
      this.#connection.publish(subject, data, headers ? { reply, headers: toWire(headers) } : { reply });
    } catch (error) {
      this.#reject(id, error);
    }
  }

  /** Fails every request in flight. */
  failAll(why: NoReply): void {
    for (const id of [...this.#pending.keys()]) this.#reject(id, why);
  }

  /** Fails the newest request to this subject. Older ones may have been delivered before the permission was revoked. */
  deny(subject: string, denial: TroupeError): void {
    const [id] = [...this.#pending].findLast(([, one]) => one.subject === subject) ?? [];
    if (id !== undefined) this.#reject(id, denial);
  }

  close(): void {
    this.failAll('closed');
    this.#wheelTimer?.cancel();
    this.#subscription?.unsubscribe();
  }

  #onReply(message: Msg): void {
    const id = message.subject.slice(this.#prefix.length);
    const one = this.#pending.get(id);
    this.#collected.get(id)?.push(message);
    const sent = one ?? this.#timedOut.get(id);
    const now = this.#clock.monotonic();
    if (sent) this.latency.observe(sent.subject, this.#now(now) - sent.sentAt, now - sent.startedAt);
    if (!one || isStrayAck(message, one.subject, one.headers)) return;
    const hasNoResponders = controlStatusOf(message) === 503;
    if (!hasNoResponders && one.accepts?.(message.data) === false) return;
    this.#pending.delete(id);
    if (hasNoResponders) one.reject('noResponders');
    else one.resolve(message);
  }

  #arm(id: string, timeoutMs: number): void {
    if (!this.#wheelTimer) {
      this.#tick = this.#nowTick();
      this.#startTimer();
    }
    const tick = this.#nowTick() + Math.ceil(timeoutMs / TICK_MS) + 1;
    const due = this.#wheel.get(tick);
    if (due) due.push(id);
    else this.#wheel.set(tick, [id]);
  }

  #startTimer(): void {
    this.#tickedAt = this.#clock.monotonic();
    this.#wheelTimer = this.#clock.after(TICK_MS, () => this.#onTick());
  }

  /** The monotonic time without the stalls that the wheel has noticed, including one that has just ended. */
  #now(now = this.#clock.monotonic()): number {
    return (this.#wheelTimer ? Math.min(now, this.#tickedAt + STALL_MS) : now) - this.#stalledMs;
  }

  #nowTick(): number {
    return Math.floor(this.#now() / TICK_MS);
  }

  #onTick(): void {
    const now = this.#clock.monotonic();
    this.#stalledMs += Math.max(0, now - this.#tickedAt - STALL_MS);
    this.#tickedAt = now;
    for (const last = this.#nowTick(); this.#tick <= last; this.#tick += 1) {
      const due = this.#wheel.get(this.#tick);
      if (!due) continue;
      this.#wheel.delete(this.#tick);
      for (const id of due) this.#timeOut(id);
    }
    this.#wheelTimer = undefined;
    if (this.#pending.size === 0) this.#wheel.clear();
    else this.#startTimer();
  }

  #timeOut(id: string): void {
    const one = this.#pending.get(id);
    if (one && isStoreRequest(one.subject)) {
      const { subject, sentAt, startedAt, timeoutMs } = one;
      const leftMs = sentAt + timeoutMs + this.latency.allowanceMs - this.#now();
      if (leftMs > 0) {
        this.#arm(id, leftMs);
        return;
      }
      if (this.#timedOut.size >= MAX_TIMED_OUT) this.#timedOut.delete(this.#timedOut.keys().next().value!);
      this.#timedOut.set(id, { subject, sentAt, startedAt });
    }
    this.#reject(id, 'timeout');
  }

  #reject(id: string, why: unknown): void {
    const one = this.#pending.get(id);
    if (!one) return;
    this.#pending.delete(id);
    this.#unsent.delete(id);
    one.reject(why);
  }
}
