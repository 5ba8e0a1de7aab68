// A watch of a bucket that does not end when its server does.
//
// Underneath is an ephemeral pull consumer: the server sends only what was asked for, so a slow reader holds at most
// a batch and nothing grows. Whatever ends a consumer (a lost connection, a restarted server, missing heartbeats, a
// gap in its numbering) ends one *attachment*; the next attaches behind the last revision that was yielded. So each
// revision is yielded once, in order. Where that place is no longer kept, or the bucket is not the one the watch began
// with, the watch ends with GONE and its reader starts anew. Consumers are removed when an attachment ends, and once
// more when the next one holds: a server that was cut off did not hear of it, and in a cluster it takes minutes until
// the servers remove by themselves what nobody asks any more.
//
// Without `fromRevision` the newest entry of each key comes first. It is complete when the server has nothing more
// waiting, or when a revision appears that is newer than the bucket was when the watch began.
import { backOff } from '../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { WatchEvent, WatchOptions } from '../ports.ts';
import { Attachment } from './attachment.ts';
import type { Link } from './link.ts';
import { Place } from './place.ts';
import { isRefused, REFUSAL } from './refusals.ts';
import type { StreamApi, StreamInfo } from './stream-api.ts';

/** Pauses between attachments grow from the first to the last, each shortened by chance. */
const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 5_000;
/**
 * After a server was lost a consumer may be given to it, and nobody answers: the next one is likely to be given to
 * another. A busy cluster gets more time with each.
 */
const MADE_MS = 500;
const MADE_MOST_MS = 5_000;
/** Consumers of former attachments that are remembered until it is sure that they are gone. */
const MOST_FORMER = 16;
/** A bucket kept on disk may be missing for so long while its server starts. */
const MISSING_MS = 5_000;

export interface StreamWatchInput {
  readonly link: Link;
  readonly api: StreamApi;
  readonly name: string;
  readonly stream: string;
  /** `$KV.<bucket>.` */
  readonly prefix: string;
  readonly options: WatchOptions;
  readonly closing: AbortSignal;
  readonly revive: () => Promise<StreamInfo>;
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
  const place = new Place(input);
  const former = new Set<string>();
  let attachment: Attachment | undefined;
  try {
    for (let failures = 0; !end.signal.aborted; ) {
      attachment = await attach(input, place, former, { failures, end: end.signal });
      if (!attachment) {
        failures += 1;
        await pause(input, failures, end.signal);
        continue;
      }
      void removeFormer(input, former);
      for (;;) {
        const event = await attachment.next();
        if (!event) break;
        failures = 0;
        const yielded = place.pass(event);
        if (yielded) yield yielded;
      }
      attachment.close();
      former.add(attachment.consumer);
      failures += 1;
      await pause(input, failures, end.signal);
    }
  } finally {
    attachment?.close();
    for (const signal of [input.closing, input.options.signal]) signal?.removeEventListener('abort', stop);
  }
}

/** One that is not there any more is as good as removed; one that cannot be removed now is tried again. */
async function removeFormer({ api, stream }: StreamWatchInput, former: Set<string>): Promise<void> {
  for (const name of [...former].slice(0, -MOST_FORMER)) former.delete(name);
  for (const name of [...former]) {
    try {
      await api.removeConsumer(stream, name);
      former.delete(name);
    } catch (error) {
      if (isRefused(error, REFUSAL.consumerNotFound)) former.delete(name);
    }
  }
}

/** A new attachment; undefined when the server is away, which passes. */
async function attach(
  input: StreamWatchInput,
  place: Place,
  former: Set<string>,
  { failures, end }: { readonly failures: number; readonly end: AbortSignal },
): Promise<Attachment | undefined> {
  const { link } = input;
  if (!(await link.up(end))) {
    if (link.status === 'closed' && !end.aborted)
      throw new TroupeError('UNAVAILABLE', 'the connection was closed');
    return undefined;
  }
  try {
    const info = await streamInfo(input, end);
    const { fromRevision } = place.resume(info);
    const attachment = new Attachment(input, end);
    // Until it is known that it holds: the answer may be lost although there is a consumer.
    former.add(attachment.consumer);
    await attachment.open(fromRevision, {
      lastRevision: info.state.last_seq,
      isCurrent: place.isCurrent,
      withinMs: Math.min(MADE_MOST_MS, MADE_MS * Math.max(1, failures)),
    });
    former.delete(attachment.consumer);
    return attachment;
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    throw error;
  }
}

/** Looks at the stream; one on disk that is missing gets some time to appear, since its server may be starting. */
async function streamInfo(input: StreamWatchInput, end: AbortSignal): Promise<StreamInfo> {
  const { link } = input;
  const since = link.clock.monotonic();
  for (;;) {
    try {
      return await input.revive();
    } catch (error) {
      const missingMs = link.clock.monotonic() - since;
      if (!hasCode(error, 'NOT_FOUND') || missingMs > MISSING_MS || end.aborted) throw error;
    }
    await link.clock.sleep(RETRY_MIN_MS, end);
  }
}

async function pause(input: StreamWatchInput, failures: number, end: AbortSignal): Promise<void> {
  const { clock, random } = input.link;
  const longestMs = backOff(failures - 1, RETRY_MIN_MS, RETRY_MAX_MS);
  await clock.sleep(longestMs * (0.5 + random.next() / 2), end);
}
