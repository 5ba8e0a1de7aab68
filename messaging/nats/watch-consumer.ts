// One ephemeral pull consumer of a watch. It is created, pulls batches as the reader consumes entries, and is deleted.
// It ends without reporting a cause: the watch checks the stream and creates a new consumer.
//
// The consumer's server can lag behind the stream leader, and nats-server 2.9 can stay behind forever. So an idle
// consumer does not prove that the watch is current. The leader is queried for the newest entry before the watch
// reports `current`, and periodically afterwards. A consumer whose server does not catch up is replaced.
//
// A `last_per_subject` consumer drops the entry that it has selected if the pull has ended by then, with no gap in
// its sequences. So during a snapshot, a pull follows only a pull that was filled. Otherwise the consumer is replaced.

import type { Msg } from '@nats-io/transport-node';
import { filtersOf } from '../buckets.ts';
import { ORIGIN_HEADER, withOrigin } from '../copies.ts';
import { matchesAny } from '../memory/subject-tree.ts';
import type { Entry, Timer, WatchEvent } from '../ports.ts';
import { supports } from './features.ts';
import { fromJetStreamError, isJetStreamError, JetStreamError, JS_ERROR } from './jetstream-errors.ts';
import {
  createEphemeral,
  dropEphemeral,
  type EphemeralOptions,
  NANOS_PER_MS,
  type Position,
  PullConsumer,
  type PullEnd,
} from './pull-consumer.ts';
import { RemovalList } from './removal-list.ts';
import { isDeleteMarker } from './stored-message.ts';
import { EXPECTED_HEADER, MARKER_HEADER, TERMS_HEADER } from './stream-api.ts';
import type { StreamWatchInput } from './watch.ts';
import { fromWire, mayHaveHeader } from './wire.ts';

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
/**
 * While the store is slow, that time grows by this many allowances, each of two round trips. After an interruption the
 * reader checks the store, and takes no entry meanwhile. If the new consumer expired during that check, each
 * interruption would cause the next one.
 */
const INACTIVE_ALLOWANCES = 15;
/** In a cluster, how often an idle watch checks with the stream leader that it has missed nothing. */
const LEADER_CHECK_MS = 5_000;
/** A consumer that lags behind the leader for this long is replaced. */
const MAX_LAG_MS = 3_000;

/** With `gatherMs`, a reader that is this many entries behind does not wait for more. */
const GATHERED_ENTRIES = 16;

const ORIGIN_NAME = Buffer.from(ORIGIN_HEADER);
const EMPTY = new Uint8Array(0);

export class WatchConsumer {
  readonly #input: StreamWatchInput;
  readonly #consumer: string;
  readonly #stopSignal: AbortSignal;
  /** The subjects that the server selects. */
  #subjects: readonly string[];
  readonly #buffered: (Entry | 'current')[] = [];
  /** Set from `open` until `close`. */
  #puller: PullConsumer | undefined;
  #denial: Error | undefined;
  #heartbeatTimer: Timer | undefined;
  #lastMessageAt = 0;
  #batch = FIRST_BATCH;
  /** Lower if the server has a `max_request_batch`. */
  #maxBatch = MAX_BATCH;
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
  /** The entries that the server had left after the last one received. */
  #pending = 0;
  #gatherTimer: Timer | undefined;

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
    const canSelect = filters.length === 1 || supports(input.link.serverVersion, 'severalFilters');
    this.#subjects = (canSelect ? filters : ['>']).map((filter) => input.prefix + filter);
    this.#consumer = `troupe_${input.link.random.token(16)}`;
  }

  get consumer(): string {
    return this.#consumer;
  }

  /** Before nats-server 2.10.5 the consumer has one filter, so a watch with several receives every key. */
  isWanted(key: string): boolean {
    const { filters } = this.#input.options;
    return !filters || filters.length === this.#subjects.length || matchesAny(filters, key);
  }

  async open(
    fromRevision: number | undefined,
    initial: { lastRevision: number; isCurrent: boolean; withinMs: number; maxInactiveNanos?: number },
  ): Promise<void> {
    const { api, link, stream, removals, options } = this.#input;
    this.#isSnapshot = fromRevision === undefined;
    this.#lastRevision = initial.lastRevision;
    this.#isCurrent = initial.isCurrent;
    this.#receivedRevision = (fromRevision ?? 1) - 1;
    const start = this.#isSnapshot
      ? { deliver_policy: 'last_per_subject' }
      : { deliver_policy: 'by_start_sequence', opt_start_seq: fromRevision };
    this.#puller = this.#listen();
    this.#stopSignal.addEventListener('abort', this.#onEnd);
    let pending: number;
    try {
      if (removals) this.#removed = (await removals.read()).list;
      const created = await this.#create({
        name: this.#consumer,
        config: { ...start, ...(options.headersOnly && { headers_only: true }) },
        inactiveMs: INACTIVE_MS + Math.round(INACTIVE_ALLOWANCES * link.storeAllowanceMs),
        maxInactiveNanos: initial.maxInactiveNanos,
        withinMs: initial.withinMs,
      });
      pending = created.num_pending ?? 0;
      this.#maxBatch = Math.min(MAX_BATCH, Number(created.config?.max_batch) || MAX_BATCH);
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
    this.#refill();
    this.#monitorHeartbeats();
  }

  /**
   * The stream's server can be older than the connected one, behind a leaf node or during an upgrade. If it refuses or
   * ignores several filters, the watch receives every key.
   */
  async #create(options: Omit<EphemeralOptions, 'filters'>): ReturnType<typeof createEphemeral> {
    const { api, stream, prefix } = this.#input;
    const create = () => createEphemeral(api, stream, { ...options, filters: this.#subjects });
    if (this.#subjects.length <= 1) return create();
    const created = await create().catch((error: unknown) => {
      if (!isJetStreamError(error, JS_ERROR.invalidDeliverPolicy)) throw error;
      return undefined;
    });
    if (!created?.config?.filter_subjects) this.#subjects = [`${prefix}>`];
    return created ?? create();
  }

  /** The next event, or undefined when the consumer has ended. */
  async next(): Promise<WatchEvent | undefined> {
    for (;;) {
      // Buffered events are yielded even after the consumer is lost, because they are in order and have no gaps.
      const event = this.#buffered.shift();
      if (this.#stopSignal.aborted) return undefined;
      if (event !== undefined) {
        this.#refill();
        if (event === 'current') return { type: 'current', revision: this.#lastRevision };
        return { type: 'entry', entry: event };
      }
      if (this.#denial) throw this.#denial;
      if (this.#isEnded) return undefined;
      this.#refill();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
  }

  /** Stops receiving and deletes the consumer, without waiting for the deletion. */
  close(): void {
    this.#finish();
    if (!this.#puller) return;
    this.#puller = undefined;
    this.#stopSignal.removeEventListener('abort', this.#onEnd);
    dropEphemeral(this.#input.link, this.#input.stream, this.#consumer);
  }

  #listen(): PullConsumer {
    const { link, stream } = this.#input;
    const target = { stream, consumer: this.#consumer, isEphemeral: true };
    return new PullConsumer(link, target, {
      onMessage: (message, position) => this.#onEntry(message, position),
      onHeartbeat: () => {
        this.#lastMessageAt = link.clock.monotonic();
        this.#onIdle();
      },
      onPullEnd: (end) => this.#onPullEnd(end),
      onFailure: (error, cause) => {
        if (cause === 'connection') this.drops += 1;
        if (cause === 'denial') this.#denial = error;
        this.#finish();
      },
    });
  }

  /** Pulls the next batch when the last pull is over and the reader has taken half of it. */
  #refill(hasGathered = false): void {
    const { link, options } = this.#input;
    if (this.#isEnded || link.status !== 'connected' || this.#gatherTimer) return;
    if (this.#puller!.outstanding > 0 || this.#buffered.length >= this.#batch / 2) return;
    const gatherMs = this.#isCurrent ? options.gatherMs : undefined;
    if (gatherMs && !hasGathered && this.#pending < GATHERED_ENTRIES) {
      this.#gatherTimer = link.clock.after(gatherMs, () => {
        this.#gatherTimer = undefined;
        this.#refill(true);
      });
      return;
    }
    // Not `max_bytes`: nats-server 2.9 loses the message that does not fit.
    const fitting = Math.floor(BATCH_BYTES / this.#largestBytes);
    const afterDrops =
      this.drops > 0 ? Math.ceil((2 * FIRST_BATCH) / 4 ** Math.min(this.drops, 4)) : MAX_BATCH;
    this.#batch = Math.min(this.#maxBatch, afterDrops, Math.max(MIN_BATCH, fitting));
    this.#lastMessageAt = link.clock.monotonic();
    this.#puller!.pull({
      // The server sends each new entry at once while a pull is open.
      batch: gatherMs ? Math.min(this.#batch, this.#pending + 1) : this.#batch,
      expires: WATCH_LIMITS.pullMs * NANOS_PER_MS,
      idle_heartbeat: WATCH_LIMITS.heartbeatMs * NANOS_PER_MS,
    });
  }

  #onPullEnd(end: PullEnd): void {
    if (end === 'filled' || this.#isCurrent || !this.#isSnapshot) this.#refill();
    else this.#finish();
  }

  #onEntry(message: Msg, position: Position): void {
    const { data } = message;
    this.#lastMessageAt = this.#input.link.clock.monotonic();
    this.#largestBytes = Math.max(this.#largestBytes * SIZE_DECAY, data.length, 1);
    const { revision } = position;
    this.#pending = position.pending;
    if (revision > this.#lastRevision) this.#reachCurrent();
    if (this.#removed.has(position)) this.#input.removals!.hasRevived = true;
    else this.#push(this.#entry(message, data, position));
    this.#receivedRevision = Math.max(this.#receivedRevision, revision);
    this.#behindSince = undefined;
    if (revision >= this.#lastRevision) this.#reachCurrent();
    else if (position.pending === 0) this.#onIdle();
  }

  #entry(message: Msg, data: Uint8Array, { revision, createdAt, pending }: Position): Entry {
    // Only an empty message can be a delete marker, and parsing headers is costly.
    const headers = data.length === 0 || mayHaveHeader(message, ORIGIN_NAME) ? fromWire(message) : undefined;
    const deleted = data.length === 0 && isDeleteMarker(headers!);
    const origin = headers?.[ORIGIN_HEADER];
    const key = message.subject.slice(this.#input.prefix.length);
    const operation = deleted ? 'delete' : 'put';
    if (headers && this.#input.options.headersOnly) {
      const { [TERMS_HEADER]: terms, [EXPECTED_HEADER]: expected } = headers;
      const sizeBytes = Number(headers['Nats-Msg-Size']) || 0;
      const replaced = expected ? Number(expected) : undefined;
      const header: Entry = { key, value: EMPTY, revision, operation, createdAt, terms, sizeBytes, replaced };
      return origin ? withOrigin(header, origin) : header;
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
    if (!filters && !origin) return entry;
    const expected = (headers ?? fromWire(message))[EXPECTED_HEADER];
    const replaced = expected ? Number(expected) : undefined;
    const whole = {
      ...entry,
      replaced,
      pending: filters?.length === this.#subjects.length ? pending : undefined,
    };
    return origin ? withOrigin(whole, origin) : whole;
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
      if (this.#puller!.outstanding > 0 && silentMs > SILENCE_MS) this.#finish();
      else this.#monitorHeartbeats();
    });
  }

  #finish(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#puller?.close();
    this.#heartbeatTimer?.cancel();
    this.#gatherTimer?.cancel();
    this.#wake?.();
  }

  readonly #onEnd = (): void => {
    this.#finish();
    this.#wake?.();
  };
}
