// The Bucket port of one client of a memory network. It injects the network's faults into reads and writes. The read
// fault `before` simulates a deposed leader, which returns the previous value of a key.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { type BucketSettings, checkMarker, filtersOf } from '../buckets.ts';
import { copyBytes } from '../bytes.ts';
import { checkFilter, checkKey, checkSize } from '../checks.ts';
import { asVersion, positionOf } from '../copies.ts';
import type { Bucket, BucketUsage, Entry, ReadOptions, WatchEvent, WatchOptions } from '../ports.ts';
import { type KeyedWrite, WriteBatcher } from '../write-batcher.ts';
import type { BucketState } from './bucket-state.ts';
import { type Client, crashAwareClock } from './client.ts';
import type { ReadFate, WriteFate } from './faults.ts';
import type { MemoryNetwork } from './network.ts';
import { openState } from './store.ts';
import { watchState } from './watch.ts';

interface Write extends KeyedWrite {
  readonly operation: Entry['operation'];
  readonly expected?: number;
  readonly deletedBy?: string;
  readonly terms?: string;
  readonly origin?: Entry['origin'];
}

export class MemoryBucket implements Bucket {
  readonly name: string;
  readonly #network: MemoryNetwork;
  readonly #client: Client;
  readonly #settings: BucketSettings;
  readonly #closing: AbortSignal;
  readonly #batcher: WriteBatcher<Write> | undefined;

  constructor(
    network: MemoryNetwork,
    client: Client,
    name: string,
    settings: BucketSettings,
    closing: AbortSignal,
  ) {
    this.name = name;
    this.#network = network;
    this.#client = client;
    this.#settings = settings;
    this.#closing = closing;
    if (!network.minBatchWrites || settings.storage !== 'file') return;
    this.#batcher = new WriteBatcher({
      minWrites: network.minBatchWrites,
      sendOne: (write) => this.#send([write]),
      sendBatch: (writes) =>
        this.#send(writes).catch((error) => (hasCode(error, 'UNSURE') ? Promise.reject(error) : undefined)),
    });
  }

  async get(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    checkKey(key);
    return this.#read(key, (state, nowMs, isDeposed) => {
      if (isDeposed && options?.confirmed) throw this.#noQuorumError();
      return copyOf(isDeposed ? state.history(key, nowMs).at(-2) : state.newest(key, nowMs));
    });
  }

  async getRevision(key: string, revision: number): Promise<Entry | undefined> {
    checkKey(key);
    return this.#read(key, (state, nowMs) => copyOf(state.at(key, revision, nowMs)));
  }

  async history(key: string, fromRevision = 1): Promise<Entry[]> {
    checkKey(key);
    return this.#read(key, (state, nowMs) =>
      state.history(key, nowMs).flatMap((entry) => (entry.revision < fromRevision ? [] : copyOf(entry)!)),
    );
  }

  async next(filter: string, fromRevision: number): Promise<Entry | undefined> {
    checkFilter(filter);
    return this.#read('', (state, nowMs) => copyOf(state.next(filter, fromRevision, nowMs)));
  }

  async trim(key: string, revision: number): Promise<void> {
    checkKey(key);
    return this.#read(key, (state, nowMs) => state.trim(key, revision, nowMs));
  }

  async usage(): Promise<BucketUsage> {
    return this.#read('', (state, nowMs) => state.usage(nowMs));
  }

  /** @internal */
  async lostBytes(): Promise<number> {
    return this.#read('', (state) => state.lostBytes);
  }

  async lastRevision(): Promise<number> {
    return this.#read('', (state, _nowMs, isDeposed) => {
      if (isDeposed) throw this.#noQuorumError();
      return state.lastRevision;
    });
  }

  async createdAt(): Promise<number> {
    return this.#read('', (state) => state.createdAt);
  }

  async update(key: string, value: Uint8Array, expected: number, terms?: string): Promise<number> {
    this.#checkWrite(key, value);
    return this.#write({ key, value, operation: 'put', expected, terms });
  }

  async put(key: string, value: Uint8Array): Promise<number> {
    this.#checkWrite(key, value);
    return this.#write({ key, value, operation: 'put' });
  }

  async delete(
    key: string,
    expected: number,
    user?: string,
    value: Uint8Array = new Uint8Array(0),
    terms?: string,
  ): Promise<number> {
    checkKey(key);
    checkMarker(key, value);
    return this.#write({ key, value, operation: 'delete', expected, deletedBy: user, terms });
  }

  /** @internal */
  async copy(entry: Entry): Promise<number> {
    const { key, value, operation, deletedBy, terms, revision, createdAt } = asVersion(entry);
    checkKey(key);
    const origin = { revision, createdAt };
    return this.#write({ key, value, operation, expected: positionOf(entry), deletedBy, terms, origin });
  }

  watch(options: WatchOptions = {}): AsyncIterable<WatchEvent> {
    for (const filter of filtersOf(options)) checkFilter(filter);
    return watchState({
      network: this.#network,
      client: this.#client,
      closing: this.#closing,
      options,
      name: this.name,
      state: () => this.#state(),
    });
  }

  #checkWrite(key: string, value: Uint8Array): void {
    checkKey(key);
    const { maxPayloadBytes } = this.#network;
    checkSize(value, { 'Nats-Expected-Last-Subject-Sequence': '0' }, maxPayloadBytes, key);
  }

  /** A missing file bucket is an error. A missing memory bucket is re-created. */
  #state(): BucketState {
    const state = this.#network.buckets.get(this.name);
    if (state) return state;
    if (this.#settings.storage === 'memory') return openState(this.#network, this.name, this.#settings);
    throw new TroupeError('NOT_FOUND', `bucket "${this.name}" no longer exists on the server`);
  }

  #noQuorumError(): TroupeError {
    return new TroupeError('UNAVAILABLE', `bucket "${this.name}": its leader is not confirmed by a quorum`);
  }

  #requireConnection(): void {
    if (this.#closing.aborted || !this.#network.isConnected(this.#client)) {
      throw new TroupeError('UNAVAILABLE', `bucket "${this.name}": there is no connection to NATS`);
    }
  }

  async #read<T>(
    key: string,
    read: (state: BucketState, nowMs: number, isFromDeposedLeader: boolean) => T,
  ): Promise<T> {
    if (!this.#client.alive) return new Promise(() => {});
    this.#requireConnection();
    const network = this.#network;
    const hook = network.faults.onRead;
    const fate: ReadFate = hook ? hook.call(network.faults, this.#client.name, this.name, key) : 'ok';
    if (fate === 'ok' || fate === undefined || fate === 'before') {
      return read(this.#state(), network.clock.now(), fate === 'before');
    }
    const delayMs = fate === 'lose' ? Number.POSITIVE_INFINITY : fate.delayMs;
    await this.#wait(Math.min(delayMs, network.writeTimeoutMs));
    if (delayMs > network.writeTimeoutMs || !network.isConnected(this.#client)) {
      throw new TroupeError(
        'TIMEOUT',
        `bucket "${this.name}": no response within ${network.writeTimeoutMs} ms`,
      );
    }
    return read(this.#state(), network.clock.now(), false);
  }

  #write(write: Write): Promise<number> {
    return this.#batcher?.write(write) ?? this.#send([write]);
  }

  /** Stores all of the writes or none, and returns the last revision. A fault of one write is a fault of all. */
  async #send(writes: readonly Write[]): Promise<number> {
    if (!this.#client.alive) return new Promise(() => {});
    this.#requireConnection();
    for (const { key } of writes) {
      const fate = this.#network.faults.onWrite?.(this.#client.name, this.name, key) ?? 'ok';
      if (fate === 'ok') continue;
      const copies = writes.map((write) => ({ ...write, value: copyBytes(write.value) }));
      return new Promise((resolve, reject) =>
        this.#writeWithFault(fate, key, () => this.#store(copies), resolve, reject),
      );
    }
    return this.#store(writes);
  }

  #store(writes: readonly Write[]): number {
    const state = this.#state();
    const nowMs = this.#network.clock.now();
    for (const { key, expected } of writes) if (expected !== undefined) state.compare(key, expected, nowMs);
    let revision = 0;
    for (const { key, value, operation, deletedBy, terms, origin } of writes)
      revision = state.append(key, value, operation, nowMs, deletedBy, terms, origin);
    return revision;
  }

  #writeWithFault(
    fate: Exclude<WriteFate, 'ok'>,
    key: string,
    store: () => number,
    resolve: (revision: number) => void,
    reject: (error: unknown) => void,
  ): void {
    const network = this.#network;
    const client = this.#client;
    const clock = crashAwareClock(client, network.clock);
    const end = (settle: () => void) => {
      timer.cancel();
      client.listeners.delete(onConnection);
      if (client.alive) settle();
    };
    const unsure = (why: string) => end(() => reject(new TroupeError('UNSURE', `${key}: ${why}`)));
    const onConnection = (connected: boolean) => {
      if (!connected) unsure('the connection was lost before the write was acknowledged');
    };
    const timer = clock.after(network.writeTimeoutMs, () =>
      unsure(`the write was not acknowledged within ${network.writeTimeoutMs} ms`),
    );
    client.listeners.add(onConnection);
    if (fate === 'loseRequest') return;
    const delayMs = typeof fate === 'object' ? fate.delayMs : 0;
    const replyDelayMs = typeof fate === 'object' ? (fate.replyDelayMs ?? 0) : Number.POSITIVE_INFINITY;
    // The request is in flight, so it arrives even if its sender has crashed by then.
    network.clock.after(delayMs, () => {
      const outcome = attempt(store);
      if (replyDelayMs > network.writeTimeoutMs) return;
      const acknowledge = () =>
        end(() => ('error' in outcome ? reject(outcome.error) : resolve(outcome.revision)));
      if (replyDelayMs > 0) clock.after(replyDelayMs, acknowledge);
      else acknowledge();
    });
  }

  #wait(ms: number): Promise<void> {
    const clock = crashAwareClock(this.#client, this.#network.clock);
    return new Promise((resolve) => clock.after(ms, resolve));
  }
}

function attempt(store: () => number): { revision: number } | { error: unknown } {
  try {
    return { revision: store() };
  } catch (error) {
    return { error };
  }
}

function copyOf(entry: Entry | undefined): Entry | undefined {
  return entry && { ...entry, value: copyBytes(entry.value) };
}
