// A stream of a memory network and its consumers. It stores the messages that are published to its subjects, and
// acknowledges them as nats-server does.

import { subjectsOverlap } from '../../schemas/subject-overlap.ts';
import { encode } from '../envelope.ts';
import type { ConsumerPosition, Delivery, FetchOptions, StoredMessage } from '../jetstream.ts';
import type { Bus, Clock, Message, Subscription } from '../ports.ts';

const DUPLICATE_WINDOW_MS = 120_000;
/** A stream that is full refuses new messages. */
const MAX_BYTES = 256 * 1_048_576;
const MESSAGE_BYTES = 256;
const DEFAULT_ACK_WAIT_NANOS = 30e9;

/** A configuration in the form of the JetStream API. */
export type Settings = Readonly<Record<string, unknown>>;

/** The streams of one network. */
export class Streams {
  readonly byName = new Map<string, StreamState>();
  #lastMicros = 0;

  /** Strictly increasing, as real timestamps are, even while a test's clock stands still. */
  nextTimeMicros(clock: Clock): number {
    this.#lastMicros = Math.max(this.#lastMicros + 1, Math.floor(clock.now() * 1_000));
    return this.#lastMicros;
  }
}

export class StreamState {
  subjects: readonly string[] = [];
  settings: Settings = {};
  readonly createdMicros: number;
  readonly consumers = new Map<string, ConsumerState>();
  readonly messages: StoredMessage[] = [];
  /** Called when a message is stored or the stream is deleted. */
  readonly listeners = new Set<() => void>();
  readonly #name: string;
  readonly #bus: Bus;
  readonly #now: () => number;
  readonly #byId = new Map<string, StoredMessage>();
  #subscriptions: Subscription[] = [];
  #bytes = 0;

  constructor(name: string, subjects: readonly string[], bus: Bus, nowMicros: () => number) {
    this.createdMicros = nowMicros();
    this.#name = name;
    this.#bus = bus;
    this.#now = nowMicros;
    this.listenTo(subjects);
  }

  get usage(): Record<string, number> {
    const [messages, bytes, consumer_count] = [this.messages.length, this.#bytes, this.consumers.size];
    return { messages, bytes, first_seq: Math.min(1, messages), last_seq: messages, consumer_count };
  }

  listenTo(subjects: readonly string[]): void {
    if (String(subjects) === String(this.subjects)) return;
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.subjects = subjects;
    this.#subscriptions = subjects.map((subject) =>
      this.#bus.subscribe(subject, (one) => one.respond(encode(this.#store(one)))),
    );
  }

  read(filter: string, sequence: number): StoredMessage | undefined {
    for (let at = Math.max(sequence, 1) - 1; at < this.messages.length; at += 1)
      if (subjectsOverlap(filter, this.messages[at]!.subject)) return this.messages[at];
    return undefined;
  }

  close(): void {
    void this.#bus.close();
    for (const listener of [...this.listeners]) listener();
  }

  #store({ subject, headers, data }: Message): object {
    const [stream, timeMicros] = [this.#name, this.#now()];
    if ((headers['Nats-Expected-Stream'] ?? stream) !== stream)
      return { error: { code: 400, description: 'expected stream does not match' } };
    const id = headers['Nats-Msg-Id'];
    const first = id ? this.#byId.get(id) : undefined;
    if (first && timeMicros - first.timeMicros < DUPLICATE_WINDOW_MS * 1_000)
      return { stream, seq: first.sequence, duplicate: true };
    if (this.#bytes > MAX_BYTES) return { error: { code: 503, description: 'maximum bytes exceeded' } };
    this.#bytes += data.length + MESSAGE_BYTES;
    const sequence = this.messages.length + 1;
    const message = { subject, sequence, timeMicros, headers, data: new Uint8Array(data) };
    this.messages.push(message);
    if (id) this.#byId.set(id, message);
    for (const listener of [...this.listeners]) listener();
    return { stream, seq: sequence };
  }
}

export class ConsumerState {
  settings: Settings;
  readonly #name: string;
  readonly #stream: StreamState;
  readonly #createdAt: number;
  /** When to redeliver each unacknowledged message, by ascending sequence. */
  readonly #unacknowledged = new Map<number, number>();
  #delivered: number;
  #deliveries = 0;

  constructor(
    name: string,
    stream: StreamState,
    filter: string,
    ackWaitMs: number,
    createdAt: number,
    start = 1,
  ) {
    this.#delivered = start - 1;
    this.#createdAt = createdAt;
    this.#name = name;
    this.#stream = stream;
    this.settings = { durable_name: name, filter_subject: filter, ack_wait: ackWaitMs * 1e6 };
  }

  /** In the form of the JetStream API. */
  get info(): object {
    const [config, num_ack_pending] = [structuredClone(this.settings), this.#unacknowledged.size];
    const { pending, delivered, ackFloor } = this.position;
    return {
      config,
      delivered: { stream_seq: delivered },
      ack_floor: { stream_seq: ackFloor },
      num_pending: pending - num_ack_pending,
      num_ack_pending,
    };
  }

  get position(): ConsumerPosition {
    const [oldest = this.#delivered + 1] = this.#unacknowledged.keys();
    const first = this.#stream.messages.find((message) => this.#matches(message));
    const rest = this.#stream.messages.slice(this.#delivered);
    const undelivered = rest.filter((message) => this.#matches(message)).length;
    const pending = undelivered + this.#unacknowledged.size;
    return {
      ackFloor: oldest - 1,
      delivered: this.#delivered,
      deliveries: this.#deliveries,
      pending,
      createdAt: this.#createdAt,
      hasAcknowledged: first !== undefined && first.sequence < oldest,
    };
  }

  get nextRedeliveryMs(): number {
    return Math.min(...this.#unacknowledged.values());
  }

  take({ count, bytes }: FetchOptions, nowMs: number): Delivery[] {
    const taken: Delivery[] = [];
    let left = bytes;
    for (const message of this.#due(nowMs)) {
      const { sequence, data } = message;
      left -= data.length;
      if (taken.length >= count || (left < 0 && taken.length > 0)) break;
      this.#unacknowledged.set(
        sequence,
        nowMs + Number(this.settings.ack_wait ?? DEFAULT_ACK_WAIT_NANOS) / 1e6,
      );
      this.#delivered = Math.max(this.#delivered, sequence);
      this.#deliveries += 1;
      taken.push({
        ...message,
        data: data.slice(),
        number: this.#deliveries,
        receipt: `${this.#name}.${sequence}`,
      });
    }
    return taken;
  }

  ack(receipt: string): void {
    this.#unacknowledged.delete(Number(receipt.slice(this.#name.length + 1)));
  }

  *#due(nowMs: number): Iterable<StoredMessage> {
    const stream = this.#stream;
    for (const [sequence, dueMs] of this.#unacknowledged)
      if (dueMs <= nowMs) yield stream.messages[sequence - 1]!;
    for (let at = this.#delivered; at < stream.messages.length; at += 1)
      if (this.#matches(stream.messages[at]!)) yield stream.messages[at]!;
  }

  #matches({ subject }: StoredMessage): boolean {
    const { filter_subject, filter_subjects = [filter_subject || '>'] } = this.settings;
    return (filter_subjects as string[]).some((filter) => subjectsOverlap(filter, subject));
  }
}
