// One ephemeral pull consumer of a watch. It is created, pulls batches as the reader consumes entries, and is deleted.
// It ends without reporting a cause: the watch checks the stream and creates a new consumer.
//
// The consumer's server can lag behind the stream leader, and nats-server 2.9 can stay behind forever. So an idle
// consumer does not prove that the watch is current. The leader is queried for the newest entry before the watch
// reports `current`, and periodically afterwards. A consumer whose server does not catch up is replaced.
//
// A `last_per_subject` consumer drops the entry that it has selected if the pull has ended by then, with no gap in
// its sequences. So during a snapshot, a pull follows only a pull that was filled. Otherwise the consumer is replaced.

import type { Msg, Subscription } from '@nats-io/transport-node';
import { filtersOf } from '../buckets.ts';
import { encode } from '../envelope.ts';
import { matchesAny } from '../memory/subject-tree.ts';
import type { Entry, Timer, WatchEvent } from '../ports.ts';
import { featuresOf } from './features.ts';
import { fromJetStreamError, JetStreamError } from './jetstream-errors.ts';
import { RemovalList } from './removal-list.ts';
import { EXPECTED_HEADER, MARKER_HEADER, TERMS_HEADER } from './stream-api.ts';
import type { StreamWatchInput } from './watch.ts';
import { NANOS_PER_MS, type Position, positionOf } from './watch-cursor.ts';
import { controlStatusOf, fromWire } from './wire.ts';

/** The number of entries per pull, chosen so that at most about BATCH_BYTES are buffered for the reader. */
const FIRST_BATCH = 64;
const MIN_BATCH = 4;
const MAX_BATCH = 512;
const BATCH_BYTES = 8 * 1_048_576;
/** The factor by which the largest recent entry size decays with each new entry. */
const SIZE_DECAY = 0.98;
/** How long a pull waits, and the interval of the server's idle heartbeats. */
export const WATCH_LIMITS = { pullMs: 30_000, heartbeatMs: 500 };
/** The consumer is considered lost after this long without a message or heartbeat. */
const SILENCE_MS = 1_500;
const SILENCE_CHECK_MS = 500;
/** The server deletes a consumer that receives no pull for this long. */
const INACTIVE_MS = 15_000;
/** In a cluster, how often an idle watch checks with the stream leader that it has missed nothing. */
const LEADER_CHECK_MS = 5_000;
/** A consumer that lags behind the leader for this long is replaced. */
const MAX_LAG_MS = 3_000;

const EMPTY = new Uint8Array(0);

export class WatchConsumer {
  readonly #input: StreamWatchInput;
  readonly #consumer: string;
  readonly #inbox: string;
  readonly #pullSubject: string;
  readonly #stopSignal: AbortSignal;
  /** The subjects that the server selects. */
  readonly #subjects: readonly string[];
  readonly #buffered: (Entry | 'current')[] = [];
  #subscription: Subscription | undefined;
  #stopStatus: () => void = () => {};
  #stopDenials: () => void = () => {};
  #denial: Error | undefined;
  #heartbeatTimer: Timer | undefined;
  #lastMessageAt = 0;
  /** The messages still outstanding from the current pull. */
  #outstanding = 0;
  #batch = FIRST_BATCH;
  /** Lower if the server has a `max_request_batch`. */
  #maxBatch = MAX_BATCH;
  /** The last consumer sequence, used to detect gaps. */
  #delivered = 0;
  /** The size of the largest recent entry, which limits the next batch. */
  #largestBytes = BATCH_BYTES / FIRST_BATCH;
  #isEnded = false;
  #isCurrent = true;
  #isSnapshot = false;
  #removed = RemovalList.EMPTY;
  #lastRevision = 0;
  /** The newest revision received by this or an earlier consumer. */
  #receivedRevision = 0;
  #isCheckingLeader = false;
  #leaderCheckedAt = 0;
  /** When the leader was first found to have newer entries than were received. */
  #behindSince: number | undefined;
  #wake: (() => void) | undefined;

  /**
   * How many consumers of this watch in a row lost their connection before they had caught up. A server closes a
   * connection when a batch exceeds its `max_pending`, without naming the cause, so each loss shrinks the batches.
   */
  drops: number;

  constructor(input: StreamWatchInput, end: AbortSignal, drops = 0) {
    this.drops = drops;
    this.#input = input;
    this.#stopSignal = end;
    const filters = filtersOf(input.options);
    const canSelect = filters.length === 1 || featuresOf(input.link.serverVersion).metadata;
    this.#subjects = (canSelect ? filters : ['>']).map((filter) => input.prefix + filter);
    this.#consumer = `troupe_${input.link.random.token(16)}`;
    this.#inbox = input.link.newInbox();
    this.#pullSubject = input.link.route(`$JS.API.CONSUMER.MSG.NEXT.${input.stream}.${this.#consumer}`);
  }

  get consumer(): string {
    return this.#consumer;
  }

  /** A consumer of nats-server 2.9 has only one filter, so a watch with several receives every key. */
  isWanted(key: string): boolean {
    const { filters } = this.#input.options;
    return !filters || filters.length === this.#subjects.length || matchesAny(filters, key);
  }

  async open(
    fromRevision: number | undefined,
    initial: { lastRevision: number; isCurrent: boolean; withinMs: number; maxInactiveNanos?: number },
  ): Promise<void> {
    const { link, api, stream, removals } = this.#input;
    this.#isSnapshot = fromRevision === undefined;
    this.#lastRevision = initial.lastRevision;
    this.#isCurrent = initial.isCurrent;
    this.#receivedRevision = (fromRevision ?? 1) - 1;
    const filter = this.#subjects.length === 1 ? this.#subjects[0] : undefined;
    const request = {
      stream_name: stream,
      config: this.#config(fromRevision, filter, initial.maxInactiveNanos),
    };
    this.#subscription = link.connection.subscribe(this.#inbox, {
      callback: (error, message) => (error ? this.#finish() : this.#receive(message)),
    });
    this.#stopStatus = link.onStatus(() => {
      this.drops += 1;
      this.#finish();
    });
    this.#stopDenials = link.onDenied(this.#pullSubject, (error) => {
      this.#denial = error;
      this.#finish();
    });
    this.#stopSignal.addEventListener('abort', this.#onEnd);
    let pending: number;
    try {
      if (removals) this.#removed = (await removals.read()).list;
      const verb = `CONSUMER.CREATE.${stream}.${this.#consumer}${filter ? `.${filter}` : ''}`;
      const created: CreatedConsumer = await api.call(verb, request, initial.withinMs);
      pending = created.num_pending ?? 0;
      this.#maxBatch = Math.min(MAX_BATCH, created.config?.max_batch || MAX_BATCH);
      // The snapshot has only the new entry of a key that was written just before the consumer was created.
      if (this.#isSnapshot)
        this.#lastRevision = Math.max(this.#lastRevision, (await api.info(stream)).state.last_seq);
    } catch (error) {
      this.close();
      throw error instanceof JetStreamError
        ? fromJetStreamError(error, `watch of "${this.#input.name}"`)
        : error;
    }
    if (pending === 0) this.#onIdle();
    this.#pull();
    this.#monitorHeartbeats();
  }

  /** The next event, or undefined when the consumer has ended. */
  async next(): Promise<WatchEvent | undefined> {
    for (;;) {
      // Buffered events are yielded even after the consumer is lost, because they are in order and have no gaps.
      const event = this.#buffered.shift();
      if (this.#stopSignal.aborted) return undefined;
      if (event !== undefined) {
        if (this.#outstanding === 0 && this.#buffered.length < this.#batch / 2) this.#pull();
        if (event === 'current') return { type: 'current', revision: this.#lastRevision };
        return { type: 'entry', entry: event };
      }
      if (this.#denial) throw this.#denial;
      if (this.#isEnded) return undefined;
      if (this.#outstanding === 0) this.#pull();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
  }

  /** Stops receiving and deletes the consumer, without waiting for the deletion. */
  close(): void {
    this.#finish();
    if (!this.#subscription) return;
    this.#subscription.unsubscribe();
    this.#subscription = undefined;
    this.#stopSignal.removeEventListener('abort', this.#onEnd);
    const { link, stream } = this.#input;
    if (link.status !== 'connected') return;
    link.connection.publish(link.route(`$JS.API.CONSUMER.DELETE.${stream}.${this.#consumer}`), EMPTY);
  }

  #config(
    fromRevision: number | undefined,
    filter: string | undefined,
    maxInactiveNanos: number | undefined,
  ): object {
    const start =
      fromRevision === undefined
        ? { deliver_policy: 'last_per_subject' }
        : { deliver_policy: 'by_start_sequence', opt_start_seq: fromRevision };
    return {
      name: this.#consumer,
      ...start,
      ...(this.#input.options.headersOnly && { headers_only: true }),
      ack_policy: 'none',
      replay_policy: 'instant',
      ...(filter ? { filter_subject: filter } : { filter_subjects: this.#subjects }),
      inactive_threshold: Math.min(INACTIVE_MS * NANOS_PER_MS, maxInactiveNanos || Infinity),
      mem_storage: true,
      num_replicas: 1,
    };
  }

  #pull(): void {
    const { link } = this.#input;
    if (this.#isEnded || link.status !== 'connected') return;
    // Not `max_bytes`: nats-server 2.9 loses the message that does not fit.
    const fitting = Math.floor(BATCH_BYTES / this.#largestBytes);
    const afterDrops =
      this.drops > 0 ? Math.ceil((2 * FIRST_BATCH) / 4 ** Math.min(this.drops, 4)) : MAX_BATCH;
    this.#outstanding = Math.min(this.#maxBatch, afterDrops, Math.max(MIN_BATCH, fitting));
    this.#batch = this.#outstanding;
    const pull = {
      batch: this.#outstanding,
      expires: WATCH_LIMITS.pullMs * NANOS_PER_MS,
      idle_heartbeat: WATCH_LIMITS.heartbeatMs * NANOS_PER_MS,
    };
    this.#lastMessageAt = link.clock.monotonic();
    link.connection.publish(this.#pullSubject, encode(pull), { reply: this.#inbox });
  }

  #receive(message: Msg): void {
    this.#lastMessageAt = this.#input.link.clock.monotonic();
    const { data } = message;
    const status = message.reply ? 0 : controlStatusOf(message);
    if (status !== 0) this.#control(status, message);
    else if (!this.#isEnded) this.#onEntry(message, data);
  }

  #control(status: number, message: Msg): void {
    if (status === 100) {
      this.#onIdle();
      return;
    }
    const text = message.headers?.description ?? '';
    const isPullOver = status === 408 || status === 404 || (status === 409 && /batch completed/i.test(text));
    if (isPullOver && (this.#isCurrent || !this.#isSnapshot)) {
      this.#outstanding = 0;
      if (this.#buffered.length < this.#batch / 2) this.#pull();
      return;
    }
    this.#finish();
  }

  #onEntry(message: Msg, data: Uint8Array): void {
    const position = positionOf(message.reply ?? '');
    if (!position || position.delivered !== this.#delivered + 1) {
      this.#finish();
      return;
    }
    this.#delivered = position.delivered;
    this.#outstanding -= 1;
    this.#largestBytes = Math.max(this.#largestBytes * SIZE_DECAY, data.length, 1);
    const { revision } = position;
    if (revision > this.#lastRevision) this.#reachCurrent();
    if (this.#removed.has(position)) this.#input.removals!.hasRevived = true;
    else this.#push(this.#entry(message, data, position));
    this.#receivedRevision = Math.max(this.#receivedRevision, revision);
    this.#behindSince = undefined;
    if (revision >= this.#lastRevision) this.#reachCurrent();
    else if (position.pending === 0) this.#onIdle();
    if (this.#outstanding === 0 && this.#buffered.length < this.#batch / 2) this.#pull();
  }

  #entry(message: Msg, data: Uint8Array, { revision, createdAt, pending }: Position): Entry {
    // Only an empty message can be a delete marker, and parsing headers is costly.
    const headers = data.length === 0 ? fromWire(message) : undefined;
    const kind = headers?.['KV-Operation'];
    const deleted = kind === 'DEL' || kind === 'PURGE' || headers?.['Nats-Marker-Reason'] !== undefined;
    const key = message.subject.slice(this.#input.prefix.length);
    const operation = deleted ? 'delete' : 'put';
    if (headers && this.#input.options.headersOnly) {
      const { [TERMS_HEADER]: terms, [EXPECTED_HEADER]: expected } = headers;
      const sizeBytes = Number(headers['Nats-Msg-Size']) || 0;
      const replaced = expected ? Number(expected) : undefined;
      return { key, value: EMPTY, revision, operation, createdAt, terms, sizeBytes, replaced };
    }
    const entry: Entry = {
      key,
      // Copied, because the payload is a view of a larger buffer that it would keep alive.
      value: new Uint8Array(deleted ? Buffer.from(headers![MARKER_HEADER] ?? '') : data),
      revision,
      operation,
      createdAt,
    };
    const { filters } = this.#input.options;
    if (!filters) return entry;
    const expected = (headers ?? fromWire(message))[EXPECTED_HEADER];
    const replaced = expected ? Number(expected) : undefined;
    return { ...entry, replaced, pending: filters.length === this.#subjects.length ? pending : undefined };
  }

  /** Called when the consumer's server has sent all its entries, and on each idle heartbeat after that. */
  #onIdle(): void {
    if (!this.#isEnded) this.drops = 0;
    if (this.#isCheckingLeader || this.#isEnded) return;
    if (!this.#isCurrent && this.#receivedRevision >= this.#lastRevision) this.#reachCurrent();
    const { clock, isClustered } = this.#input.link;
    const isDue = isClustered && clock.monotonic() - this.#leaderCheckedAt >= LEADER_CHECK_MS;
    if (!this.#isCurrent || this.#behindSince !== undefined || isDue) void this.#checkLeader();
  }

  /**
   * Compares with the leader's newest matching entry. That can be older than the bucket's last revision, because later
   * entries were removed or do not match the filter.
   */
  async #checkLeader(): Promise<void> {
    const { link, options } = this.#input;
    this.#isCheckingLeader = true;
    this.#leaderCheckedAt = link.clock.monotonic();
    const received = this.#receivedRevision;
    try {
      const newest = Math.max(...(await Promise.all(this.#subjects.map((one) => this.#newestOf(one)))));
      if (this.#isEnded) return;
      // A consumer can outlive the end of its stream, when the replicas that had it are lost.
      if (newest < received && !options.filter && !options.filters) options.onInterrupted?.();
      if (this.#receivedRevision >= newest) {
        this.#behindSince = undefined;
        this.#reachCurrent();
        return;
      }
      this.#behindSince ??= this.#leaderCheckedAt;
      if (link.clock.monotonic() - this.#behindSince >= MAX_LAG_MS + link.storeAllowanceMs) this.#finish();
    } catch {
      // The stream has no leader at the moment.
    } finally {
      this.#isCheckingLeader = false;
    }
  }

  async #newestOf(subject: string): Promise<number> {
    const { api, link, stream } = this.#input;
    let found = await api.message(stream, { last_by_subj: subject });
    // A leader that cannot read its newest entry reports none, so an empty replica would seem to be current.
    if (!found && link.isClustered && !this.#isCurrent)
      found = await api.message(stream, { seq: this.#receivedRevision + 1, next_by_subj: subject });
    return found?.seq ?? 0;
  }

  #reachCurrent(): void {
    if (this.#isCurrent) return;
    this.#isCurrent = true;
    this.#push('current');
  }

  #push(event: Entry | 'current'): void {
    this.#buffered.push(event);
    this.#wake?.();
  }

  /** Periodically checks for missed heartbeats. Silence counts only while a pull is outstanding. */
  #monitorHeartbeats(): void {
    const { clock } = this.#input.link;
    if (this.#isEnded) return;
    const startedAt = clock.monotonic();
    this.#heartbeatTimer = clock.after(SILENCE_CHECK_MS, () => {
      const now = clock.monotonic();
      // After a stall of this process, messages may be waiting unread.
      if (now - startedAt > 2 * SILENCE_CHECK_MS) this.#lastMessageAt = now;
      const silentMs = now - this.#lastMessageAt - this.#input.link.storeAllowanceMs;
      if (this.#outstanding > 0 && silentMs > SILENCE_MS) this.#finish();
      else this.#monitorHeartbeats();
    });
  }

  #finish(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#stopStatus();
    this.#stopDenials();
    this.#heartbeatTimer?.cancel();
    this.#wake?.();
  }

  readonly #onEnd = (): void => {
    this.#finish();
    this.#wake?.();
  };
}

interface CreatedConsumer {
  readonly num_pending?: number;
  readonly config?: { readonly max_batch?: number };
}
