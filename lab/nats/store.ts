// Reads the streams, buckets and consumers of a run's server. Each message is fetched once.
import { matchesAny } from '../../messaging/memory/subject-tree.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { type Entry, RUN_LIMITS } from './journal.ts';
import { placeOf } from './places.ts';
import { headerOf } from './protocol.ts';
import type { TestServer } from './real/server.ts';
import { NANOS_PER_MS } from './resources.ts';
import type { Scope } from './scope.ts';

/** Values with a shorter lifetime can expire during a run. */
const MIN_LIFETIME_MS = 120_000;
const SHIFTED_SEQUENCE = 100_000;
/** Advisories, and the chunks of objects, whose metadata has their digest. */
const INTERNAL = /^\$(JS\.|O\.[^.]+\.C\.)/;

interface StreamInfo {
  readonly created: string;
  readonly config: {
    name: string;
    subjects?: string[];
    storage: string;
    max_age: number;
    duplicate_window?: number;
  };
  readonly state: {
    messages: number;
    bytes: number;
    first_seq: number;
    last_seq: number;
    consumer_count: number;
    num_deleted?: number;
    deleted?: number[];
  };
}

export interface ConsumerInfo {
  readonly stream_name: string;
  readonly name: string;
  readonly num_pending: number;
  readonly num_ack_pending: number;
  readonly config: {
    durable_name?: string;
    deliver_subject?: string;
    deliver_group?: string;
    ack_policy: string;
    ack_wait?: number;
    backoff?: number[];
    max_deliver?: number;
    max_ack_pending?: number;
    idle_heartbeat?: number;
    inactive_threshold?: number;
  };
}

export const ackWaitMs = ({ config }: ConsumerInfo): number =>
  Math.max(config.ack_wait ?? 0, ...(config.backoff ?? [])) / NANOS_PER_MS;

export class Store {
  streams: readonly StreamInfo[] = [];
  /** By `STREAM/CONSUMER`. */
  consumers = new Map<string, ConsumerInfo>();
  /** The test's own messages, as `STREAM SEQUENCE`. They are no result of the program. */
  readonly inputs = new Set<string>();
  entries: readonly Entry[] = [];
  isFull = false;
  readonly #server: TestServer;
  readonly #scope: Scope;
  readonly #expected = new Map<string, string[]>();
  #messages = new Map<string, Entry | undefined>();

  constructor(server: TestServer, scope: Scope) {
    this.#server = server;
    this.#scope = scope;
  }

  streamOf(subject: string): string | undefined {
    const listed = this.streams.find(({ config }) => matchesAny(config.subjects ?? [], subject));
    return (
      listed?.config.name ?? [...this.#expected].find(([, subjects]) => matchesAny(subjects, subject))?.[0]
    );
  }

  /** Notes a stream that the program is creating. It may publish to it before the next `refresh`. */
  expect(config: Partial<StreamInfo['config']> | undefined): void {
    if (Array.isArray(config?.subjects)) this.#expected.set(`${config.name}`, config.subjects.map(String));
  }

  /** The streams that a restart of the server deletes, other than those that the user ignores. */
  get memoryStreams(): string[] {
    return this.streams
      .filter(({ config }) => config.storage === 'memory' && !this.#scope.isStreamIgnored(config.name))
      .map(({ config }) => config.name);
  }

  get memoryConsumers(): ConsumerInfo[] {
    const { memoryStreams } = this;
    return [...this.consumers.values()].filter(({ stream_name }) => memoryStreams.includes(stream_name));
  }

  /** The shortest time after which the server forgets a value or a message ID. */
  get shortestLifetimeMs(): number {
    const lifetimes = this.streams.flatMap(({ config }) => [config.max_age, config.duplicate_window]);
    return Math.min(...lifetimes.map((nanos) => (nanos || Infinity) / NANOS_PER_MS));
  }

  /** Makes the empty streams and buckets continue at a high sequence, which shows the fields that hold a sequence. */
  async shiftSequences(): Promise<void> {
    for (const { config, state } of await this.#list<StreamInfo>('STREAM.LIST', 'streams'))
      if (state.messages === 0)
        await this.#server.request(`$JS.API.STREAM.PURGE.${config.name}`, { seq: SHIFTED_SEQUENCE });
  }

  async refresh(step: number): Promise<void> {
    this.streams = await this.#list<StreamInfo>('STREAM.LIST', 'streams');
    for (const { config } of this.streams) this.#expected.delete(config.name);
    const consumers = await Promise.all(
      this.streams
        .filter(({ state }) => state.consumer_count > 0)
        .map(({ config }) => this.#list<ConsumerInfo>(`CONSUMER.LIST.${config.name}`, 'consumers')),
    );
    this.consumers = new Map(consumers.flat().map((one) => [`${one.stream_name}/${one.name}`, one]));
    const total = (field: 'messages' | 'bytes'): number =>
      this.streams.reduce((sum, { state }) => sum + state[field], 0);
    this.isFull = total('messages') > RUN_LIMITS.operations || total('bytes') > RUN_LIMITS.bytes;
    if (this.isFull) return;
    const messages = new Map<string, Entry | undefined>();
    for (const stream of this.streams) {
      const { name } = stream.config;
      await inParallel(await this.#sequences(stream), 32, async (sequence) => {
        const key = `${name} ${stream.created} ${sequence}`;
        // Setting the key at once keeps the stream's order.
        messages.set(key, this.#messages.get(key));
        if (!this.#messages.has(key)) messages.set(key, await this.#read(name, sequence, step));
      });
    }
    this.#messages = messages;
    this.entries = [...messages.values()].filter((entry) => entry !== undefined);
  }

  async #list<T>(api: string, field: 'streams' | 'consumers', offset = 0): Promise<T[]> {
    const page = await this.#server.request<Record<typeof field, T[]> & { total: number }>(`$JS.API.${api}`, {
      offset,
    });
    const items = page[field] ?? [];
    const next = offset + items.length;
    return items.length > 0 && next < page.total!
      ? [...items, ...(await this.#list<T>(api, field, next))]
      : items;
  }

  async #sequences({ config: { name, max_age }, state: listed }: StreamInfo): Promise<number[]> {
    const isBucket = name.startsWith('KV_');
    if (listed.messages === 0 || this.#scope.isStreamIgnored(name)) return [];
    if (max_age > 0 && max_age / NANOS_PER_MS < MIN_LIFETIME_MS) {
      this.#scope.notes.add(
        `${isBucket ? `bucket ${name.slice(3)}` : `stream ${name}`}: can expire during a run`,
      );
      return [];
    }
    const { state = listed } = listed.num_deleted
      ? await this.#server.request<StreamInfo>(`$JS.API.STREAM.INFO.${name}`, { deleted_details: true })
      : {};
    const deleted = new Set(state.deleted);
    return Array.from(
      { length: state.last_seq - state.first_seq + 1 },
      (_, index) => state.first_seq + index,
    ).filter((sequence) => !deleted.has(sequence) && (isBucket || !this.inputs.has(`${name} ${sequence}`)));
  }

  async #read(stream: string, seq: number, step: number): Promise<Entry | undefined> {
    type Stored = { message: { subject: string; hdrs?: string; data?: string } };
    const { message } = await this.#server.request<Stored>(`$JS.API.STREAM.MSG.GET.${stream}`, { seq });
    if (!message || INTERNAL.test(message.subject)) return undefined;
    const head = Buffer.from(message.hdrs ?? '', 'base64').toString();
    const isGone = ['KV-Operation', 'Nats-Marker-Reason', 'Nats-TTL'].some((name) => headerOf(head, name));
    return {
      place: placeOf(message.subject, stream),
      step,
      data: isGone ? undefined : Buffer.from(message.data ?? '', 'base64'),
    };
  }
}
