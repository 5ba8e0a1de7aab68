// The JetStream port of one client of a memory network.
import { TroupeError } from '../../schemas/errors.ts';
import { subjectsOverlap } from '../../schemas/subject-overlap.ts';
import {
  ACK_WAIT_MS,
  type ConsumerOptions,
  type ConsumerPosition,
  type ConsumerRef,
  checkConsumerFilter,
  type Delivery,
  type FetchOptions,
  foreignReceipt,
  type JetStream,
  type ListedConsumer,
  type ManageRequest,
  missingConsumer,
  missingStream,
  needsSubjects,
  type StoredMessage,
} from '../jetstream.ts';
import type { MemoryNetwork } from './network.ts';
import { addStream, manage, overlapsOthers } from './stream-api.ts';
import { ConsumerState, type StreamState } from './stream-state.ts';

export class MemoryJetStream implements JetStream {
  readonly ownPrefixes = [];
  readonly #network: MemoryNetwork;
  readonly #requireConnection: () => Promise<void>;

  constructor(network: MemoryNetwork, requireConnection: () => Promise<void>) {
    this.#network = network;
    this.#requireConnection = requireConnection;
  }

  /** A memory network has one account, which serves as both. */
  async hasApplicationAccount(): Promise<boolean> {
    return false;
  }

  async manage(request: ManageRequest): Promise<object> {
    await this.#requireConnection();
    return manage(this.#network, request);
  }

  async createStream(stream: string, subjects: readonly string[]): Promise<void> {
    await this.#requireConnection();
    const existing = this.#network.streams.byName.get(stream);
    if (existing && !needsSubjects(stream, existing.subjects, subjects)) return;
    if (overlapsOthers(this.#network, stream, subjects))
      throw new TroupeError('CONFLICT', `stream "${stream}": subjects overlap with an existing stream`);
    if (existing) existing.listenTo(subjects);
    else addStream(this.#network, stream, subjects);
  }

  async streamOf(subject: string): Promise<string | undefined> {
    await this.#requireConnection();
    const all = [...this.#network.streams.byName];
    return all.find(([, { subjects }]) => subjects.some((one) => subjectsOverlap(one, subject)))?.[0];
  }

  async deleteStream(stream: string): Promise<void> {
    await this.#requireConnection();
    const { byName } = this.#network.streams;
    const state = byName.get(stream);
    byName.delete(stream);
    state?.close();
  }

  async open(options: ConsumerOptions): Promise<ConsumerRef> {
    const { stream, subject, prefix, ackWaitMs = ACK_WAIT_MS } = options;
    const state = await this.#stream(stream);
    checkConsumerFilter(options, state.subjects);
    const consumer = prefix + state.createdMicros.toString(36);
    const now = this.#network.clock.now();
    if (!state.consumers.has(consumer))
      state.consumers.set(consumer, new ConsumerState(consumer, state, subject, ackWaitMs, now));
    return { stream, consumer };
  }

  async list(stream: string, prefix: string): Promise<ListedConsumer[]> {
    const { consumers } = await this.#stream(stream);
    return [...consumers]
      .filter(([name]) => name.startsWith(prefix))
      .map(([consumer, { settings }]) => ({ consumer, subject: String(settings.filter_subject || '>') }));
  }

  async position(ref: ConsumerRef): Promise<ConsumerPosition> {
    return consumerOf(await this.#stream(ref.stream), ref).position;
  }

  async fetch(ref: ConsumerRef, options: FetchOptions, signal?: AbortSignal): Promise<Delivery[]> {
    const { clock } = this.#network;
    const untilMs = clock.monotonic() + options.waitMs;
    for (;;) {
      const state = await this.#stream(ref.stream);
      if (signal?.aborted) return [];
      const consumer = consumerOf(state, ref);
      const nowMs = clock.monotonic();
      const deliveries = consumer.take(options, nowMs);
      if (deliveries.length > 0 || nowMs >= untilMs) return deliveries;
      const woken = new AbortController();
      const wake = () => woken.abort();
      state.listeners.add(wake);
      signal?.addEventListener('abort', wake);
      await clock.sleep(Math.min(untilMs, consumer.nextRedeliveryMs) - nowMs, woken.signal);
      signal?.removeEventListener('abort', wake);
      state.listeners.delete(wake);
    }
  }

  async ack(ref: ConsumerRef, receipts: readonly string[]): Promise<void> {
    if (!receipts.every((receipt) => receipt.startsWith(`${ref.consumer}.`))) throw foreignReceipt(ref);
    const consumer = consumerOf(await this.#stream(ref.stream), ref);
    for (const receipt of receipts) consumer.ack(receipt);
  }

  async read(stream: string, subject: string, sequence: number): Promise<StoredMessage | undefined> {
    const message = (await this.#stream(stream)).read(subject, sequence);
    return message && { ...message, data: message.data.slice() };
  }

  async #stream(stream: string): Promise<StreamState> {
    await this.#requireConnection();
    const state = this.#network.streams.byName.get(stream);
    if (!state) throw missingStream(stream);
    return state;
  }
}

function consumerOf(state: StreamState, ref: ConsumerRef): ConsumerState {
  const consumer = state.consumers.get(ref.consumer);
  if (!consumer) throw missingConsumer(ref);
  return consumer;
}
