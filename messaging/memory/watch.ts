// One watch of a memory bucket. Normally the bucket pushes each entry into a bounded queue. After an overflow, a lost
// connection or an injected break, the queue is dropped and the watch resumes after the last entry that it yielded.
// Like a NATS watch, it fails with GONE if that revision is no longer retained.
import { TroupeError } from '../../schemas/errors.ts';
import { filtersOf } from '../buckets.ts';
import { copyBytes } from '../bytes.ts';
import type { Entry, WatchEvent, WatchOptions } from '../ports.ts';
import type { BucketState, Observer } from './bucket-state.ts';
import { type Client, crashAwareClock } from './client.ts';
import type { WatchFate } from './faults.ts';
import type { MemoryNetwork } from './network.ts';

/** The maximum number of unread entries. */
const MAX_WAITING = 8_192;
/** The largest batch of a NATS watch. A reader that lags further gets only what the bucket still has. */
const PREFETCH = 512;

export interface WatchInput {
  readonly network: MemoryNetwork;
  readonly client: Client;
  readonly closing: AbortSignal;
  readonly options: WatchOptions;
  readonly name: string;
  readonly state: () => BucketState;
}

export function watchState(input: WatchInput): AsyncIterable<WatchEvent> {
  return { [Symbol.asyncIterator]: () => run(new Watch(input)) };
}

async function* run(watch: Watch): AsyncGenerator<WatchEvent> {
  try {
    if (!(await watch.connected())) return;
    const revision = watch.start();
    while ((await watch.ready(false)) && watch.nextRevision <= revision) {
      const entry = await watch.take();
      if (entry) yield { type: 'entry', entry };
    }
    if (watch.ended) return;
    yield { type: 'current', revision };
    watch.initial = false;
    while (await watch.ready(true)) {
      const entry = await watch.take();
      if (entry) yield { type: 'entry', entry };
    }
  } finally {
    watch.stop();
  }
}

class Watch implements Observer {
  readonly #input: WatchInput;
  readonly #filters: readonly string[];
  #state!: BucketState;
  #unobserve: (() => void)[] = [];
  #queue: Entry[] = [];
  #next = 0;
  /** The last revision that was yielded or permanently skipped. */
  #cursor = 0;
  /** The bucket's revision when the watch started. Deletions up to it are skipped. */
  #startRevision = 0;
  /** True until `current` was yielded. */
  initial = true;
  #needsReplay = false;
  #isBucketClosed = false;
  #wake: (() => void) | undefined;

  constructor(input: WatchInput) {
    this.#input = input;
    this.#filters = filtersOf(input.options);
    input.client.listeners.add(this.#onConnection);
    input.options.signal?.addEventListener('abort', this.#onEnd);
    input.closing.addEventListener('abort', this.#onEnd);
  }

  get ended(): boolean {
    return this.#input.closing.aborted || (this.#input.options.signal?.aborted ?? false);
  }

  /** Waits for the connection. Returns false if the watch ended in the meantime. */
  async connected(): Promise<boolean> {
    const { network, client } = this.#input;
    while (!this.ended && !network.isConnected(client)) await this.#sleep();
    return !this.ended;
  }

  /** Queues the existing entries, and returns the bucket's current revision. */
  start(): number {
    this.#state = this.#input.state();
    this.#startRevision = this.#state.lastRevision;
    this.#unobserve = this.#filters.map((filter) => this.#state.observe(filter, this));
    const { fromRevision } = this.#input.options;
    if (fromRevision !== undefined) this.#cursor = fromRevision - 1;
    this.#replay();
    return this.#startRevision;
  }

  /** Returns false if the watch has ended. With `wait`, first waits until {@link take} has an entry. */
  async ready(wait: boolean): Promise<boolean> {
    const { network, client } = this.#input;
    for (;;) {
      if (this.ended) return false;
      if (!network.isConnected(client) && !(await this.connected())) return false;
      if (this.#isBucketClosed) throw this.#bucketLostError();
      if (this.#needsReplay) this.#replay();
      if (!wait || this.#next < this.#queue.length) return true;
      await this.#sleep();
    }
  }

  /** The revision of the next entry, or infinity if the queue is empty. */
  get nextRevision(): number {
    return this.#queue[this.#next]?.revision ?? Number.POSITIVE_INFINITY;
  }

  /** The next entry, or undefined if it was removed or the watch broke here and will resume. */
  async take(): Promise<Entry | undefined> {
    const { network, client, name } = this.#input;
    const entry = this.#queue[this.#next]!;
    const hook = network.faults.onWatch;
    const fate: WatchFate = (hook ? hook.call(network.faults, client.name, name, entry.key) : 'ok') ?? 'ok';
    if (fate === 'break') {
      this.#dropQueue();
      return undefined;
    }
    const isRemoved =
      this.#queue.length - this.#next > PREFETCH &&
      !this.#state.at(entry.key, entry.revision, network.clock.now());
    this.#next += 1;
    if (this.#next === this.#queue.length) this.#queue = [];
    else if (this.#next > 1_024) this.#queue.splice(0, this.#next);
    if (this.#queue.length === 0 || this.#next > 1_024) this.#next = 0;
    this.#cursor = entry.revision;
    if (isRemoved) return undefined;
    const pending = this.#queue.length - this.#next;
    if (fate !== 'ok') {
      const clock = crashAwareClock(client, network.clock);
      await new Promise<void>((resolve) => clock.after(fate.delayMs, resolve));
    }
    if (this.#input.options.headersOnly) return this.#state.headerOf(entry);
    const copy = { ...entry, value: copyBytes(entry.value) };
    return this.#input.options.filters || entry.origin
      ? { ...copy, replaced: this.#state.replaced.get(entry) ?? 0, pending }
      : copy;
  }

  onEntry(entry: Entry): void {
    // A consumer does not rewind when the bucket is rolled back.
    if (entry.revision <= this.#cursor) this.#input.options.onInterrupted?.();
    if (this.#needsReplay || entry.revision <= (this.#queue.at(-1)?.revision ?? this.#cursor)) return;
    if (this.#queue.length - this.#next >= MAX_WAITING) {
      this.#dropQueue();
      return;
    }
    this.#queue.push(entry);
    this.#wake?.();
  }

  onBucketClosed(): void {
    this.#isBucketClosed = true;
    this.#wake?.();
  }

  stop(): void {
    for (const unobserve of this.#unobserve) unobserve();
    this.#input.client.listeners.delete(this.#onConnection);
    this.#input.options.signal?.removeEventListener('abort', this.#onEnd);
    this.#input.closing.removeEventListener('abort', this.#onEnd);
  }

  readonly #onConnection = (connected: boolean): void => {
    if (!this.#input.client.alive) {
      this.stop();
      return;
    }
    if (!connected) this.#dropQueue();
    this.#wake?.();
  };

  readonly #onEnd = (): void => {
    this.#wake?.();
  };

  #dropQueue(): void {
    this.#queue = [];
    this.#next = 0;
    this.#needsReplay = true;
    this.#wake?.();
  }

  #replay(): void {
    const state = this.#state;
    const nowMs = this.#input.network.clock.now();
    this.#needsReplay = false;
    this.#next = 0;
    if (this.initial && this.#input.options.fromRevision === undefined) {
      const before = state.snapshot(this.#filters, nowMs).filter((entry) => this.#isWanted(entry.revision));
      this.#queue = [...before, ...state.since(this.#startRevision + 1, this.#filters, nowMs)];
      return;
    }
    const first = state.firstRevision(nowMs);
    const from = Math.max(this.#cursor + 1, this.#input.options.headersOnly ? first : 0);
    if (from > state.lastRevision + 1 || (from < first && from <= state.lastRevision)) {
      throw new TroupeError('GONE', `revision ${from} of bucket "${this.#input.name}" is no longer retained`);
    }
    this.#queue = state.since(from, this.#filters, nowMs);
  }

  #isWanted(revision: number): boolean {
    return revision > this.#cursor && revision <= this.#startRevision;
  }

  #bucketLostError(): TroupeError {
    const text = `bucket "${this.#input.name}" was lost by the server`;
    const volatile = this.#state.settings.storage === 'memory';
    return new TroupeError(volatile ? 'GONE' : 'NOT_FOUND', text);
  }

  #sleep(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
