// A bucket watch that survives the loss of its server.
//
// It reads from an ephemeral pull consumer. The server sends only what was pulled, so a slow reader buffers at most one
// batch. When a consumer ends (a lost connection, a server restart, missed heartbeats, a sequence gap), a new one
// starts after the last revision that was yielded. Each revision is therefore yielded once, in order. If that revision
// is no longer retained, or the bucket was re-created, the watch fails with GONE and its reader starts over. A consumer
// is deleted when it ends, and again once its successor is running: a partitioned server misses the first deletion, and
// a cluster takes minutes to remove inactive consumers by itself.
//
// Without `fromRevision`, the newest entry of each key comes first. That snapshot is complete when the server has
// nothing pending, or when a revision arrives that is newer than the bucket was once the consumer existed.

import { backOff } from '../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { WatchEvent, WatchOptions } from '../ports.ts';
import { onCodes, retry } from '../retry.ts';
import { isJetStreamError, isRefusal, JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import type { RemovalRecords } from './removal-list.ts';
import type { StreamApi, StreamInfo } from './stream-api.ts';
import { WatchConsumer } from './watch-consumer.ts';
import { WatchCursor } from './watch-cursor.ts';

/** The bounds of the exponential backoff between consumers, before jitter. */
const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 5_000;
/**
 * The timeout for creating a consumer. A new consumer can be assigned to a lost server and get no response, while a
 * retry is likely to be assigned to another. The timeout grows with each failure, for busy clusters.
 */
const CREATE_TIMEOUT_MS = 500;
const MAX_CREATE_TIMEOUT_MS = 5_000;
/** A server locks the stream while it selects a snapshot, for seconds with a million keys, and again for each retry. */
const SNAPSHOT_KEYS_PER_MS = 100;
/** The maximum number of earlier consumers to track until their deletion is confirmed. */
const MAX_STALE_CONSUMERS = 16;
/** How long a file bucket may be missing while its server starts. */
const MISSING_MS = 5_000;
const DROPS_TO_WARN = 3;
const DROPS_WARNING =
  'NATS keeps closing the connection during a read: check its "max_pending" and "write_deadline"';
const REFUSALS_TO_WARN = 3;
const REFUSALS_WARNING =
  'NATS has no server for a consumer: check that the servers run, and their "max_ha_assets"';

export interface StreamWatchInput {
  readonly link: Link;
  readonly api: StreamApi;
  readonly name: string;
  readonly stream: string;
  /** `$KV.<bucket>.` */
  readonly prefix: string;
  readonly removals: RemovalRecords | undefined;
  readonly options: WatchOptions;
  readonly closing: AbortSignal;
  readonly ensureStream: () => Promise<StreamInfo>;
}

export function watchStream(input: StreamWatchInput): AsyncIterable<WatchEvent> {
  return { [Symbol.asyncIterator]: () => run(input) };
}

async function* run(input: StreamWatchInput): AsyncGenerator<WatchEvent> {
  const end = new AbortController();
  const stop = () => end.abort();
  for (const signal of [input.closing, input.options.signal]) {
    if (signal?.aborted) return;
    signal?.addEventListener('abort', stop);
  }
  const cursor = new WatchCursor(input);
  const stale = new Set<string>();
  let active: WatchConsumer | undefined;
  let drops = 0;
  try {
    // Not retry(): it yields events, and each one resets the back-off.
    for (let failures = 0; !end.signal.aborted; ) {
      active = await openConsumer(input, cursor, stale, { failures, drops, end: end.signal });
      if (!active) {
        failures += 1;
        await pause(input, failures, end.signal);
        continue;
      }
      if (stale.size > 0) input.options.onInterrupted?.();
      void deleteStaleConsumers(input, stale);
      for (;;) {
        const event = await active.next();
        if (!event) break;
        failures = 0;
        const yielded = cursor.accept(event);
        if (yielded && (yielded.type === 'current' || active.isWanted(yielded.entry.key))) yield yielded;
      }
      active.close();
      stale.add(active.consumer);
      // In a cluster this is usually a failover, which the reader should not delay with requests to the lost server.
      if (!end.signal.aborted && !input.link.isClustered) input.options.onInterrupted?.();
      drops = active.drops;
      if (drops === DROPS_TO_WARN) input.link.trace.log('warn', DROPS_WARNING, { bucket: input.name });
      failures += 1;
      await pause(input, failures, end.signal);
    }
  } finally {
    active?.close();
    for (const signal of [input.closing, input.options.signal]) signal?.removeEventListener('abort', stop);
  }
}

/** Deletes earlier consumers. One that no longer exists counts as deleted, and a failed deletion is retried later. */
async function deleteStaleConsumers({ api, stream }: StreamWatchInput, stale: Set<string>): Promise<void> {
  for (const name of [...stale].slice(0, -MAX_STALE_CONSUMERS)) stale.delete(name);
  for (const name of [...stale]) {
    try {
      await api.removeConsumer(stream, name);
      stale.delete(name);
    } catch (error) {
      if (isJetStreamError(error, JS_ERROR.consumerNotFound)) stale.delete(name);
    }
  }
}

/** Creates a new consumer. Returns undefined if the server is temporarily unavailable. */
async function openConsumer(
  input: StreamWatchInput,
  cursor: WatchCursor,
  stale: Set<string>,
  { failures, drops, end }: { readonly failures: number; readonly drops: number; readonly end: AbortSignal },
): Promise<WatchConsumer | undefined> {
  const { link } = input;
  if (!(await link.whenConnected(end))) {
    if (link.status === 'closed' && !end.aborted)
      throw new TroupeError('UNAVAILABLE', 'the connection was closed');
    return undefined;
  }
  link.subscriptionErrors.throwIfRecent();
  try {
    const info = await streamInfo(input, end);
    const { fromRevision } = cursor.resume(info);
    const active = new WatchConsumer(input, end, drops);
    // Tracked until its creation is confirmed, because the consumer can exist even if the reply is lost.
    stale.add(active.consumer);
    const keys = fromRevision === undefined ? (info.state.num_subjects ?? 0) : 0;
    await active.open(fromRevision, {
      lastRevision: info.state.last_seq,
      isCurrent: cursor.isCurrent,
      maxInactiveNanos: info.config.consumer_limits?.inactive_threshold,
      withinMs:
        Math.min(MAX_CREATE_TIMEOUT_MS, CREATE_TIMEOUT_MS * Math.max(1, failures)) +
        Math.floor(keys / SNAPSHOT_KEYS_PER_MS),
    });
    stale.delete(active.consumer);
    return active;
  } catch (error) {
    if (failures >= REFUSALS_TO_WARN && isRefusal(error, JS_ERROR.serverResourcesExceeded))
      link.trace.log('warn', REFUSALS_WARNING, { bucket: input.name });
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  }
}

/** Fetches the stream's info. Waits a while for a missing file stream, because its server may be starting. */
async function streamInfo(input: StreamWatchInput, end: AbortSignal): Promise<StreamInfo> {
  const policy = { clock: input.link.clock, delayMs: RETRY_MIN_MS, withinMs: MISSING_MS };
  return retry({ ...policy, retryIf: onCodes('NOT_FOUND') }, end, () => input.ensureStream());
}

async function pause(input: StreamWatchInput, failures: number, end: AbortSignal): Promise<void> {
  const { clock, random } = input.link;
  const longestMs = backOff(failures - 1, RETRY_MIN_MS, RETRY_MAX_MS);
  await clock.sleep(longestMs * (0.5 + random.next() / 2), end);
}
