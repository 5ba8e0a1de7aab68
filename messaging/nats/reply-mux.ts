// Requests with one subscription for all replies and one coarse wheel for all time-outs. A promise and a timer of
// the client's own for each request limit it to a third of what the server can do.

import type { Msg, NatsConnection, Subscription } from '@nats-io/transport-node';
import type { TroupeError } from '../../schemas/errors.ts';
import type { Clock, Headers, Timer } from '../ports.ts';
import { isStrayAck } from './publish-ack.ts';
import { secretToken } from './secret-token.ts';
import { forbidden, statusOf, toWire } from './wire.ts';

/** Why no reply came. `nobody`: certainly not delivered. All others: perhaps delivered. */
export type NoReply = 'nobody' | 'timeout' | 'disconnected' | 'closed';

interface Waiting {
  readonly subject: string;
  readonly headers: Headers | undefined;
  readonly resolve: (message: Msg) => void;
  readonly reject: (why: NoReply | TroupeError) => void;
}

/** A time-out comes at most so much late. */
const TICK_MS = 20;
const INBOX_HINT = '. Set an allowed inbox prefix. The request itself may have been delivered.';

export class ReplyMux {
  readonly #connection: NatsConnection;
  readonly #clock: Clock;
  readonly #prefix: string;
  /** Undefined after the server denied it. The next request subscribes again, since permissions can change. */
  #subscription: Subscription | undefined;
  readonly #waiting = new Map<string, Waiting>();
  /** Requests by the tick in which their time is over. */
  readonly #wheel = new Map<number, string[]>();
  #wheelTimer: Timer | undefined;
  #tick = 0;

  constructor(connection: NatsConnection, clock: Clock, inbox: string) {
    this.#connection = connection;
    this.#clock = clock;
    this.#prefix = `${inbox}.`;
    this.#subscription = this.#subscribe();
  }

  #subscribe(): Subscription {
    const subject = `${this.#prefix}*`;
    return this.#connection.subscribe(subject, {
      callback: (error, message) => {
        if (!error) return this.#replied(message);
        this.#subscription = undefined;
        this.failAll(forbidden('subscribe', subject, INBOX_HINT));
      },
    });
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Rejects with a {@link NoReply} or FORBIDDEN; throws what the client throws for a message that cannot be sent. */
  request(subject: string, data: Uint8Array, headers: Headers | undefined, timeoutMs: number): Promise<Msg> {
    const id = secretToken();
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { subject, headers, resolve, reject });
      this.#arm(id, timeoutMs);
      const reply = this.#prefix + id;
      try {
        this.#subscription ??= this.#subscribe();
        this.#connection.publish(subject, data, headers ? { reply, headers: toWire(headers) } : { reply });
      } catch (error) {
        this.#waiting.delete(id);
        reject(error);
      }
    });
  }

  /** All that are under way fail. */
  failAll(why: NoReply | TroupeError): void {
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const one of waiting) one.reject(why);
  }

  /** Those under way to this subject fail. */
  fail(subject: string, why: NoReply | TroupeError): void {
    for (const [id, one] of this.#waiting) {
      if (one.subject !== subject) continue;
      this.#waiting.delete(id);
      one.reject(why);
    }
  }

  close(): void {
    this.failAll('closed');
    this.#wheelTimer?.cancel();
    this.#subscription?.unsubscribe();
  }

  #replied(message: Msg): void {
    const id = message.subject.slice(this.#prefix.length);
    const one = this.#waiting.get(id);
    if (!one || isStrayAck(message, one.subject, one.headers)) return;
    this.#waiting.delete(id);
    if (statusOf(message) === 503) one.reject('nobody');
    else one.resolve(message);
  }

  #arm(id: string, timeoutMs: number): void {
    if (!this.#wheelTimer) {
      this.#tick = this.#nowTick();
      this.#wheelTimer = this.#clock.after(TICK_MS, () => this.#turn());
    }
    const tick = this.#nowTick() + Math.ceil(timeoutMs / TICK_MS) + 1;
    const due = this.#wheel.get(tick);
    if (due) due.push(id);
    else this.#wheel.set(tick, [id]);
  }

  #nowTick(): number {
    return Math.floor(this.#clock.monotonic() / TICK_MS);
  }

  #turn(): void {
    this.#wheelTimer = undefined;
    for (const now = this.#nowTick(); this.#tick <= now; this.#tick += 1) {
      const due = this.#wheel.get(this.#tick);
      if (!due) continue;
      this.#wheel.delete(this.#tick);
      for (const id of due) this.#expire(id);
    }
    if (this.#waiting.size === 0) this.#wheel.clear();
    else this.#wheelTimer ??= this.#clock.after(TICK_MS, () => this.#turn());
  }

  #expire(id: string): void {
    const one = this.#waiting.get(id);
    if (!one) return;
    this.#waiting.delete(id);
    one.reject('timeout');
  }
}
