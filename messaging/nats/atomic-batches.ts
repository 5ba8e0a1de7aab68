// Sends the writes of a bucket in JetStream's atomic batches (ADR-50), where that saves disk syncs: on a standalone
// server that syncs each write. Replicas group their syncs themselves, and a batch only adds syncs to other servers.
//
// A bucket starts with single writes. After a burst of them, this checks the server and allows batches on the stream.
// Any failure of a batch other than a conflict returns it to single writes, which report exact errors, until a later
// burst succeeds. So does an edit of the stream that makes batches unsafe.

import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Headers } from '../ports.ts';
import { type BatchSender, type KeyedWrite, WriteBatcher } from '../write-batcher.ts';
import { sendNow } from './dial.ts';
import { supports } from './features.ts';
import { JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { secretToken } from './secret-token.ts';
import type { StreamApi, StreamConfig } from './stream-api.ts';
import { usageOf } from './usage.ts';
import { toWire } from './wire.ts';
import { parseAcknowledgement, unacknowledged } from './write-outcome.ts';

/** A batch costs the server four syncs and a temporary store, which on ext4 take as long as about 12 single writes. */
const MIN_WRITES = 12;
/** This many single writes in flight are a burst. */
const BURST_WRITES = 24;
const CHECK_INTERVAL_MS = 10_000;
/** A server that runs out of quota stores only a part of a batch. */
const MIN_FREE_BYTES = 256 * 2 ** 20;
/** A server that stores two writes within this time does not sync them, or does so too fast for batches to pay. */
const MIN_SYNC_MS = 0.08;

const BATCH_ID = 'Nats-Batch-Id';
const BATCH_SEQUENCE = 'Nats-Batch-Sequence';
const CONFLICTS: readonly unknown[] = [JS_ERROR.wrongLastSequence, JS_ERROR.wrongLastSequenceConstant];
/** With the conflicts, these are the only errors that the server finds before it stores the first message. */
const REFUSALS: readonly unknown[] = [
  JS_ERROR.batchesDisabled,
  JS_ERROR.batchIncomplete,
  JS_ERROR.batchTooLarge,
];

export interface BucketWrite extends KeyedWrite {
  readonly headers: Headers | undefined;
}

export interface AtomicBatchesInput {
  readonly link: Link;
  readonly api: StreamApi;
  readonly stream: string;
  /** `$KV.<bucket>.` */
  readonly prefix: string;
  readonly writeTimeoutMs: number;
  /** Whether the server syncs each write, if the caller knows. */
  readonly syncAlways: boolean | undefined;
  sendOne(write: BucketWrite): Promise<number>;
}

export class AtomicBatches implements BatchSender<BucketWrite> {
  readonly minWrites = MIN_WRITES;
  readonly sendOne: AtomicBatchesInput['sendOne'];
  readonly #input: AtomicBatchesInput;
  readonly #batcher = new WriteBatcher(this);
  /** The ID of the server on which batches were found to pay. A server gets a new one at each start. */
  #checkedServer: string | undefined;
  #nextCheckAt = 0;
  #singlesInFlight = 0;

  constructor(input: AtomicBatchesInput) {
    this.#input = input;
    this.sendOne = input.sendOne;
  }

  write(write: BucketWrite): Promise<number> {
    return this.#isEnabled || !this.#batcher.isIdle ? this.#batcher.write(write) : this.#sendAndCount(write);
  }

  get #isEnabled(): boolean {
    return this.#checkedServer === (this.#input.link.connection.info?.server_id ?? '');
  }

  async sendBatch(writes: readonly BucketWrite[]): Promise<number | undefined> {
    const { link, stream, writeTimeoutMs } = this.#input;
    if (!this.#isEnabled || link.status !== 'connected') return undefined;
    if (link.clock.monotonic() >= this.#nextCheckAt) void this.#checkHistory();
    const id = secretToken();
    const what = `a batch of ${writes.length} writes to ${stream}`;
    let reply: Uint8Array;
    try {
      reply = await this.#request(id, writes);
    } catch (why) {
      this.#disable();
      // Unless a reply is missing, the last message was not delivered, and the server discards the others.
      if (typeof why !== 'string' || why === 'noResponders') return undefined;
      throw unacknowledged(why, what, writeTimeoutMs);
    }
    const { seq, batch, count, error } = parseAcknowledgement(reply);
    if (!error && batch === id && count === writes.length && typeof seq === 'number') return seq;
    if (CONFLICTS.includes(error?.err_code)) return undefined;
    this.#disable();
    if (REFUSALS.includes(error?.err_code)) return undefined;
    const cause = error?.description ?? 'the reply does not acknowledge the batch';
    throw new TroupeError('UNSURE', `${what}: the outcome is unknown: ${cause}`);
  }

  flush(): void {
    sendNow(this.#input.link.connection);
  }

  /** Only the last message commits the batch, and gets a reply. */
  async #request(id: string, writes: readonly BucketWrite[]): Promise<Uint8Array> {
    const { link, prefix, writeTimeoutMs } = this.#input;
    for (let sequence = 1; ; sequence += 1) {
      const { key, value, headers } = writes[sequence - 1]!;
      const subject = prefix + key;
      if (sequence === writes.length) {
        const commit = {
          [BATCH_ID]: id,
          [BATCH_SEQUENCE]: `${sequence}`,
          ...headers,
          'Nats-Batch-Commit': '1',
        };
        return (await link.rawRequest(subject, value, commit, writeTimeoutMs)).data;
      }
      link.controlLine.check(subject);
      const position = `${BATCH_ID}: ${id}\r\n${BATCH_SEQUENCE}: ${sequence}\r\n`;
      link.connection.publish(subject, value, { headers: toWire(headers, position) });
    }
  }

  #disable(): void {
    this.#checkedServer = undefined;
    this.#nextCheckAt = this.#input.link.clock.monotonic() + CHECK_INTERVAL_MS;
  }

  async #sendAndCount(write: BucketWrite): Promise<number> {
    const endsBurst = ++this.#singlesInFlight === BURST_WRITES;
    try {
      const revision = await this.sendOne(write);
      if (endsBurst && this.#input.link.clock.monotonic() >= this.#nextCheckAt) void this.#check(revision);
      return revision;
    } finally {
      this.#singlesInFlight -= 1;
    }
  }

  /** Enables batches if they pay. `revision` is that of the last write of a burst. */
  async #check(revision: number): Promise<void> {
    const { link, api, stream, syncAlways } = this.#input;
    const { server_id: server, jetstream: isLocal } = link.connection.info ?? {};
    this.#disable();
    if (!isLocal || link.mayBeReplicated || !supports(link.serverVersion, 'sharedSyncs')) return;
    try {
      if (!(syncAlways ?? (await this.#wasBurstSynced(revision)))) return;
      const info = await api.info(stream);
      if (!keepsPreviousValue(info.config)) return;
      const account = await api.account();
      if ((usageOf(info, account).freeBytes ?? MIN_FREE_BYTES) < MIN_FREE_BYTES) return;
      if (!info.config.allow_atomic) await api.update({ ...info.config, allow_atomic: true });
      this.#checkedServer = server;
    } catch (error) {
      if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return;
      this.#nextCheckAt = Number.POSITIVE_INFINITY;
      link.trace.log('info', 'writes are not batched: cannot set allow_atomic', {
        stream,
        error: String(error),
      });
    }
  }

  /** An operator can shorten the history while batches are in use. */
  async #checkHistory(): Promise<void> {
    const { link, api, stream } = this.#input;
    this.#nextCheckAt = link.clock.monotonic() + CHECK_INTERVAL_MS;
    const info = await api.info(stream).catch(() => undefined);
    if (info && !keepsPreviousValue(info.config)) this.#disable();
  }

  /**
   * Only the system account can read a server's settings. But the writes of a burst wait in the server, so the
   * shortest time between their timestamps is that of storing one. Batches of other processes can lie between them.
   */
  async #wasBurstSynced(revision: number): Promise<boolean> {
    const { api, stream } = this.#input;
    const reads = Array.from({ length: Math.min(BURST_WRITES, revision) }, (_, back) =>
      api.message(stream, { seq: revision - back }),
    );
    const singles = (await Promise.all(reads)).filter(
      (message) => !Buffer.from(message?.hdrs ?? '', 'base64').includes(BATCH_ID),
    );
    const times = singles.map((message) => preciseMs(message?.time ?? ''));
    return times.slice(1).every((earlier, index) => times[index]! - earlier >= MIN_SYNC_MS);
  }
}

/**
 * The server removes the values that a batch pushes out of the history before it syncs the batch, so a power cut can
 * lose both. A batch writes each key once, so a history of two keeps the last acknowledged value.
 */
function keepsPreviousValue(config: StreamConfig): boolean {
  return config.max_msgs_per_subject !== 1;
}

/** Parses an RFC 3339 time with its fraction of a millisecond. */
function preciseMs(time: string): number {
  return Date.parse(time) + Number(`0.${/\.\d{3}(\d+)/.exec(time)?.[1] ?? 0}`);
}
