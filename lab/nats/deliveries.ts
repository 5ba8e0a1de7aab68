// Tracks the JetStream messages that the program has not acknowledged, and ends their `ack_wait` early.
//
// The server puts a message on the same redelivery queue for a negative acknowledgement as for an expired `ack_wait`.
// So the test sends one, and consumers keep the configuration that the program gave them.

import type { AckAddress } from '../../messaging/nats/frames.ts';
import { parseDuration } from '../../schemas/time.ts';
import { RUN_LIMITS } from './journal.ts';
import { jsonOf, payloadOf } from './protocol.ts';
import type { Link } from './real/proxy.ts';
import type { TestServer } from './real/server.ts';
import { NANOS_PER_MS } from './resources.ts';
import { ackWaitMs, type ConsumerInfo, type Store } from './store.ts';

export interface Delivery extends AckAddress {
  readonly reply: string;
  readonly link: Link;
  /** `lost`: no acknowledgement will come. `withheld`: the same, but its redelivery waits. `due`: the server has it. */
  state: 'working' | 'lost' | 'withheld' | 'due';
  /** The delay that the program asked for with a negative acknowledgement. */
  delayMs?: number;
}

export const consumerOf = ({ stream, consumer }: AckAddress): string => `${stream}/${consumer}`;
const keyOf = (address: AckAddress): string => `${consumerOf(address)}/${address.sequence}`;

export class Deliveries {
  /** Whether a message came again after a later one had been delivered. */
  wasReordered = false;
  /** Whether a real `ack_wait` has ended while the program had the message. */
  hasExpiredAtWork = false;
  #hasProgressed = false;
  readonly #newest = new Map<string, number>();
  readonly #open = new Map<string, Delivery>();
  readonly #server: TestServer;
  readonly #store: Store;

  constructor(server: TestServer, store: Store) {
    this.#server = server;
    this.#store = store;
  }

  get open(): Delivery[] {
    return [...this.#open.values()];
  }

  /** Whether, since the last call, the program has reported progress or a message has come closer to `max_deliver`. */
  takeProgress(): boolean {
    const hasProgressed = this.#hasProgressed;
    this.#hasProgressed = false;
    return hasProgressed;
  }

  find(address: AckAddress): Delivery | undefined {
    return this.#open.get(keyOf(address));
  }

  delivered(address: AckAddress, reply: string, link: Link): void {
    if (this.#info(address)?.config.ack_policy === 'none' || this.#open.size >= RUN_LIMITS.operations) return;
    this.#hasProgressed ||= (this.#info(address)?.config.max_deliver ?? 0) > 0;
    this.hasExpiredAtWork ||=
      address.deliveries > 1 && (this.find(address)?.state ?? 'working') === 'working';
    const newest = this.#newest.get(address.stream) ?? 0;
    this.wasReordered ||= address.deliveries > 1 && address.sequence < newest;
    this.#newest.set(address.stream, Math.max(newest, address.sequence));
    this.#open.set(keyOf(address), { ...address, reply, link, state: 'working' });
  }

  answered(address: AckAddress, body: string): void {
    const delivery = this.find(address);
    if (!delivery) return;
    if (body.startsWith('+WPI')) this.#hasProgressed = true;
    else if (body.startsWith('-NAK')) {
      const argument = body.slice('-NAK'.length).trim();
      delivery.state = 'due';
      delivery.delayMs =
        parseDuration(argument) ?? (Number(jsonOf<{ delay: number }>(argument)?.delay) || 0) / NANOS_PER_MS;
    } else this.#open.delete(keyOf(address));
  }

  /** Forgets what the server no longer waits for. `known` was open before the store was read. */
  prune(known: readonly Delivery[]): void {
    for (const delivery of known.filter((one) => this.find(one) === one)) {
      const info = this.#info(delivery);
      const { max_deliver = -1, durable_name } = info?.config ?? {};
      const isLast = max_deliver > 0 && delivery.deliveries >= max_deliver;
      const isAbandoned = !durable_name && delivery.link.isCut;
      if (!info?.num_ack_pending || (delivery.state === 'due' && (isLast || isAbandoned)))
        this.#open.delete(keyOf(delivery));
    }
  }

  /** Whether nothing on the server would expire during the real wait. */
  canShorten(delivery: Delivery): boolean {
    const info = this.#info(delivery);
    return !info || ackWaitMs(info) < this.#store.shortestLifetimeMs;
  }

  expire(delivery: Delivery): void {
    delivery.state = 'due';
    if (this.canShorten(delivery))
      this.#server.publish({ subject: delivery.reply, head: '', data: payloadOf('-NAK') });
  }

  /** Restarts the `ack_wait` of the messages that the program works on, or of those in another state. */
  extend(wanted: Delivery['state'] = 'working'): void {
    for (const { state, reply } of this.open)
      if (state === wanted) this.#server.publish({ subject: reply, head: '', data: payloadOf('+WPI') });
  }

  /** The `ack_wait` of the oldest message that the program works on. */
  get currentAckWaitMs(): number | undefined {
    for (const delivery of this.#open.values()) {
      const config = delivery.state === 'working' ? this.#info(delivery)?.config : undefined;
      if (config?.ack_wait) return (config.backoff?.[0] ?? config.ack_wait) / NANOS_PER_MS;
    }
    return undefined;
  }

  /** How long the server may take to redeliver by itself. */
  get longestWaitMs(): number {
    const waiting = [...this.#store.consumers.values()].filter(({ num_ack_pending }) => num_ack_pending > 0);
    return Math.max(0, ...waiting.map(ackWaitMs), ...this.open.map(({ delayMs = 0 }) => delayMs));
  }

  #info(address: AckAddress): ConsumerInfo | undefined {
    return this.#store.consumers.get(consumerOf(address));
  }
}
