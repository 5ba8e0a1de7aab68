// An in-memory bus and store, shared by several clients that each behave like a separate process. Messages between them
// are copied and delivered asynchronously, and a simulation can drop, duplicate or delay them, or disconnect a client.
// It is as strict as NATS: both pass the same conformance specs.
//
// Deliveries wait in one queue that a microtask drains in order, so a program always runs the same way. A delivery
// never runs inside the call that caused it.

import { asSimulated, copyBytes } from '../bytes.ts';
import { OWN_MAX_PAYLOAD_BYTES, safeReplySubject } from '../checks.ts';
import type { Bus, Clock, Headers, Message, Random, Store, Trace } from '../ports.ts';
import { type BucketState, dropVolatile } from './bucket-state.ts';
import { MemoryBus } from './bus.ts';
import { Client } from './client.ts';
import type { MessageFate, NetworkFaults } from './faults.ts';
import { prepareHeaders } from './outgoing-headers.ts';
import { MemoryStore } from './store.ts';
import { Streams } from './stream-state.ts';
import { SubjectTree } from './subject-tree.ts';

export interface MemoryNetworkOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Decides which messages and store operations are lost or delayed. Default: no faults. */
  readonly faults?: NetworkFaults;
  /** Logs the errors that message handlers throw. By default, they become uncaught exceptions. */
  readonly trace?: Trace;
  /** A larger message is refused, as by a server's `max_payload`. Default: 8 MiB. */
  readonly maxPayloadBytes?: number;
  /** After this long without a reply, a write fails with `UNSURE` and a read with `TIMEOUT`. Default: 2,000. */
  readonly writeTimeoutMs?: number;
  /**
   * The network yields to the clock after this many consecutive deliveries, so that a busy cluster does not starve the
   * embedding program. By default it never yields, because a test clock may not advance.
   */
  readonly deliveriesPerTurn?: number;
}

/** A subscription or reply inbox. */
export interface Interest {
  readonly client: Client;
  readonly queue: string | undefined;
  readonly onMessage: (message: Message) => void;
  open: boolean;
  /** The number of messages in flight to this subscription. */
  inFlight: number;
  /** Called when no more messages are in flight. */
  onDrained?: () => void;
}

interface Delivery {
  readonly to: Interest;
  readonly message: MemoryMessage;
}

export class MemoryNetwork {
  readonly clock: Clock;
  readonly random: Random;
  readonly maxPayloadBytes: number;
  readonly writeTimeoutMs: number;
  /** May be replaced at any time; then call {@link refresh}. */
  faults: NetworkFaults;
  /** @internal If set, buckets that are opened later send this many concurrent writes as an atomic batch. */
  minBatchWrites: number | undefined;
  readonly interests = new SubjectTree<Interest>();
  /** Reply subjects of requests in flight. */
  readonly inboxes = new Map<string, Interest>();
  readonly buckets = new Map<string, BucketState>();
  readonly streams = new Streams();
  readonly #queueGroupRandom: Random;
  readonly #trace: Trace | undefined;
  readonly #clients = new Set<Client>();
  readonly #deliveriesPerTurn: number;
  #queue: Delivery[] = [];
  #scheduled = false;
  #deliveriesThisTurn = 0;
  #delivered = 0;

  constructor(options: MemoryNetworkOptions) {
    this.clock = options.clock;
    this.random = options.random;
    this.faults = options.faults ?? {};
    this.maxPayloadBytes = options.maxPayloadBytes ?? OWN_MAX_PAYLOAD_BYTES;
    this.writeTimeoutMs = options.writeTimeoutMs ?? 2_000;
    this.#deliveriesPerTurn = options.deliveriesPerTurn ?? Number.POSITIVE_INFINITY;
    this.#trace = options.trace;
    this.#queueGroupRandom = options.random.fork('groups');
  }

  /** Returns a bus for the process named `client`. */
  bus(client: string): Bus {
    return new MemoryBus(this, this.#addClient(client));
  }

  /** Returns a store for the process named `client`. */
  store(client: string): Store {
    return new MemoryStore(this, this.#addClient(client));
  }

  /** Number of messages delivered so far. */
  get delivered(): number {
    return this.#delivered;
  }

  /** Resolves when all messages in flight to the subscription have been delivered. */
  untilDrained(to: Interest): Promise<void> {
    if (to.inFlight === 0) return Promise.resolve();
    return new Promise((resolve) => {
      to.onDrained = resolve;
    });
  }

  /** Re-evaluates connectivity and notifies clients whose status changed. */
  refresh(): void {
    for (const client of this.#clients) this.isConnected(client);
  }

  /**
   * Simulates a process crash: its promises never settle and it receives nothing. To restart it, create a new
   * bus and store with the same name.
   */
  crash(name: string): void {
    for (const client of this.#clients) {
      if (client.name !== name) continue;
      client.alive = false;
      this.#clients.delete(client);
      for (const listener of client.listeners) listener(false);
      client.listeners.clear();
    }
  }

  /** Simulates a server restart: clients reconnect and in-memory buckets are lost. */
  restart(): void {
    for (const client of this.#clients) this.#setConnected(client, false);
    dropVolatile(this.buckets);
    this.refresh();
  }

  /**
   * Returns a function that rolls in-memory buckets back to their current state. This simulates stale replicas
   * electing a leader while the up-to-date ones are offline.
   */
  markVolatile(): () => void {
    const volatile = [...this.buckets.values()].filter(({ settings }) => settings.storage === 'memory');
    const rollbacks = volatile.map((bucket) => bucket.mark());
    return () => {
      for (const rollback of rollbacks) rollback();
    };
  }

  /** Disconnects a client gracefully. */
  disconnect(client: Client): void {
    this.#clients.delete(client);
    client.listeners.clear();
  }

  isConnected(client: Client): boolean {
    if (!client.alive) return false;
    const hook = this.faults.connected;
    const connected = hook ? hook.call(this.faults, client.name) : true;
    if (connected !== client.connected) this.#setConnected(client, connected);
    return connected;
  }

  /** Sends to all matching subscribers and returns their number. */
  send(from: Client, subject: string, data: Uint8Array, headers: Headers, reply: string | undefined): number {
    const inbox = this.inboxes.get(subject);
    const found = subject.startsWith('_INBOX.')
      ? this.interests.matchOnce(subject)
      : this.interests.match(subject);
    if (!inbox && found.length === 0) return 0;
    let receivers = 0;
    let groups: Map<string, Interest[]> | undefined;
    const deliverTo = (to: Interest) => {
      // Each receiver gets its own copy of the payload.
      const bytes = asSimulated(pooledCopy(data));
      receivers += 1;
      this.#dispatch(from, to, new MemoryMessage(this, to.client, subject, bytes, headers, reply));
    };
    if (inbox && this.isConnected(inbox.client)) deliverTo(inbox);
    for (const to of found) {
      if (!this.isConnected(to.client)) continue;
      if (to.queue === undefined) {
        deliverTo(to);
        continue;
      }
      groups ??= new Map();
      const members = groups.get(to.queue);
      if (members) members.push(to);
      else groups.set(to.queue, [to]);
    }
    for (const members of groups?.values() ?? []) {
      deliverTo(members.length === 1 ? members[0]! : members[this.#queueGroupRandom.below(members.length)]!);
    }
    return receivers;
  }

  #addClient(name: string): Client {
    const client = new Client(name);
    this.#clients.add(client);
    client.connected = this.faults.connected?.(name) ?? true;
    return client;
  }

  #setConnected(client: Client, connected: boolean): void {
    client.connected = connected;
    for (const listener of [...client.listeners]) listener(connected);
  }

  #dispatch(from: Client, to: Interest, message: MemoryMessage): void {
    const hook = this.faults.onMessage;
    const fate: MessageFate = hook
      ? (hook.call(this.faults, from.name, to.client.name, message.subject, message) ?? 'deliver')
      : 'deliver';
    if (fate === 'drop') return;
    to.inFlight += typeof fate === 'object' && 'copies' in fate ? fate.copies : 1;
    if (fate === 'deliver') {
      this.#enqueue(to, message);
    } else if ('copies' in fate) {
      const { firstDelayMs = 0 } = fate;
      if (firstDelayMs > 0) this.clock.after(firstDelayMs, () => this.#enqueue(to, message));
      else this.#enqueue(to, message);
      for (let copy = 1; copy < fate.copies; copy += 1) {
        this.clock.after(firstDelayMs + fate.delayMs * copy, () => this.#enqueue(to, message.copy()));
      }
    } else {
      this.clock.after(fate.delayMs, () => this.#enqueue(to, message));
    }
  }

  #enqueue(to: Interest, message: MemoryMessage): void {
    this.#queue.push({ to, message });
    if (this.#scheduled) return;
    this.#schedule();
  }

  #schedule(): void {
    this.#scheduled = true;
    if (this.#deliveriesThisTurn < this.#deliveriesPerTurn) {
      void Promise.resolve().then(() => this.#deliver());
      return;
    }
    this.#deliveriesThisTurn = 0;
    this.clock.after(0, () => this.#deliver());
  }

  /** Delivers the messages that are queued now. Messages that they cause are delivered in a later microtask. */
  #deliver(): void {
    const round = this.#queue;
    this.#queue = [];
    for (const { to, message } of round) {
      if (to.open && this.isConnected(to.client)) this.#invokeHandler(to, message);
      to.inFlight -= 1;
      if (to.inFlight === 0) to.onDrained?.();
    }
    this.#deliveriesThisTurn += round.length;
    this.#scheduled = false;
    if (this.#queue.length > 0) this.#schedule();
  }

  #invokeHandler(to: Interest, message: MemoryMessage): void {
    this.#delivered += 1;
    try {
      to.onMessage(message);
    } catch (error) {
      this.#reportHandlerError(to, message, error);
    }
  }

  #reportHandlerError(to: Interest, message: MemoryMessage, error: unknown): void {
    if (!this.#trace) {
      void Promise.resolve().then(() => {
        throw error;
      });
      return;
    }
    const fields = { client: to.client.name, subject: message.subject, error };
    this.#trace.log('error', 'a message handler failed', fields);
  }
}

/** Small copies share Node's buffer pool, which is much cheaper than an allocation each. */
function pooledCopy(data: Uint8Array): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.allocUnsafe(data.length);
  const copy = new Uint8Array(buffer, byteOffset, length);
  copy.set(data);
  return copy;
}

/** A message in flight to one receiver. */
export class MemoryMessage implements Message {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly headers: Headers;
  readonly reply: string | undefined;
  readonly #network: MemoryNetwork;
  readonly #to: Client;

  constructor(
    network: MemoryNetwork,
    to: Client,
    subject: string,
    data: Uint8Array,
    headers: Headers,
    reply: string | undefined,
  ) {
    this.#network = network;
    this.#to = to;
    this.subject = subject;
    this.data = data;
    this.headers = headers;
    this.reply = safeReplySubject(reply);
  }

  respond(data: Uint8Array, headers?: Headers): void {
    if (this.reply === undefined) return;
    const network = this.#network;
    const given = prepareHeaders(data, headers, network.maxPayloadBytes, this.reply);
    if (network.isConnected(this.#to)) network.send(this.#to, this.reply, data, given, undefined);
  }

  copy(): MemoryMessage {
    return new MemoryMessage(
      this.#network,
      this.#to,
      this.subject,
      copyBytes(this.data),
      this.headers,
      this.reply,
    );
  }
}

export function memoryNetwork(options: MemoryNetworkOptions): MemoryNetwork {
  return new MemoryNetwork(options);
}

/** Creates a bus on a private network, for specs with a single client. */
export function createMemoryBus(options: MemoryNetworkOptions): Bus {
  return memoryNetwork(options).bus('only');
}
