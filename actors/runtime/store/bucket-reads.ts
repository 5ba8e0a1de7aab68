// Reads of the object bucket for the index and for compaction. A view needs its consumer more than they do. So they
// hold none where consumers are scarce, and use single requests if they get none.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import type { Clock, Entry, WatchEvent, WatchOptions } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { EpochBucket } from './epoch.ts';

/** Consumers are scarce under a lower limit than this. */
export const MANY_WATCHES = 256;
const POLL_MS = 500;
/** More entries than this pay for a consumer. */
const POLLED_ENTRIES = 16;

export interface EntryRange extends Pick<WatchOptions, 'filter' | 'headersOnly' | 'signal'> {
  /** 0 is the start of the log in any epoch. Without it, the read may leave out entries that were replaced. */
  readonly after?: number;
}

export function headersAfter(
  bucket: EpochBucket,
  after: number,
  options: EntryRange,
): AsyncIterable<WatchEvent> {
  return readEntries(bucket, { ...options, after, headersOnly: true });
}

/** Yields the retained entries, and ends with `current`. */
export async function* readEntries(bucket: EpochBucket, options: EntryRange): AsyncGenerator<WatchEvent> {
  let { after = 0 } = options;
  try {
    for await (const event of watch(bucket, options)) {
      yield event;
      if (event.type === 'current') return;
      after = event.entry.revision;
    }
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN') || !bucket.next) throw error;
    yield* requestEach(bucket, { ...options, after });
  }
}

/** Like {@link readEntries}, and then yields each new entry. */
export async function* followEntries(
  bucket: EpochBucket,
  clock: Clock,
  options: EntryRange & { readonly after: number },
): AsyncGenerator<WatchEvent> {
  const { maxWatches = MANY_WATCHES } = await bucket.usage();
  let { after } = options;
  try {
    for await (const event of maxWatches < MANY_WATCHES ? [] : watch(bucket, options)) {
      if (event.type === 'entry') after = event.entry.revision;
      yield event;
    }
    if (maxWatches >= MANY_WATCHES) return;
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN') || !bucket.next) throw error;
  }
  for (let isFirst = true; !options.signal?.aborted; isFirst = false) {
    for await (const event of requestEach(bucket, { ...options, after }, POLLED_ENTRIES)) {
      after = Math.max(after, event.type === 'entry' ? event.entry.revision : event.revision);
      if (event.type === 'entry' || isFirst) yield event;
    }
    await backgroundOf(clock).sleep(POLL_MS, options.signal);
  }
}

function watch(bucket: EpochBucket, { after, ...options }: EntryRange): AsyncIterable<WatchEvent> {
  const fromRevision = after === undefined ? undefined : (after || (bucket.epoch?.revision ?? 0)) + 1;
  return bucket.watch({ ...options, fromRevision });
}

/** After `maxRequests`, it tries a consumer for the rest. Errors: those of the store; `GONE` in a new epoch. */
async function* requestEach(
  bucket: EpochBucket,
  options: EntryRange,
  maxRequests = Number.POSITIVE_INFINITY,
): AsyncGenerator<WatchEvent> {
  const revision = await bucket.lastRevision();
  let after = options.after || (bucket.epoch?.revision ?? 0);
  for (let count = 0; after < revision; count += 1) {
    if (options.signal?.aborted) return;
    if (count === maxRequests) return yield* readEntries(bucket, { ...options, after });
    const entry = await bucket.next!(options.filter ?? '>', after + 1);
    if (after < (bucket.epoch?.revision ?? 0))
      throw new TroupeError('GONE', 'the store has begun a new epoch');
    if (!entry || entry.revision > revision) break;
    after = entry.revision;
    yield { type: 'entry', entry };
  }
  yield { type: 'current', revision };
}

/** Resolves to the revision at which the watch was current. Errors: those of the watch; `UNAVAILABLE` if it ends. */
export async function untilCurrent(
  events: AsyncIterable<WatchEvent>,
  onEntry: (entry: Entry) => unknown,
): Promise<number> {
  for await (const event of events) {
    if (event.type === 'current') return event.revision;
    const result = onEntry(event.entry);
    if (result instanceof Promise) await result;
  }
  throw new TroupeError('UNAVAILABLE', 'the read of the store was interrupted');
}
