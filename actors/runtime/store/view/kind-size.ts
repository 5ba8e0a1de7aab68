// Finds out from headers that a kind is large, so that its records need not be read up to the limit.
import type { Entry } from '../../../../messaging/ports.ts';
import { headersAfter, readEntries } from '../bucket-reads.ts';
import type { EpochBucket } from '../epoch.ts';
import { decodeTerms, GC_TERM, STUCK_TERM, WAKE_TERM } from '../index/index-terms.ts';
import { OVERHEAD_BYTES } from './idle-totals.ts';

/** nats-server locks the stream while it selects a snapshot. With more keys in the store, writers would notice. */
export const SNAPSHOT_LIMITS = { keys: 200_000 };
/** The revisions in the first read of the log. Each further read covers twice as many. */
const FIRST_SPAN = 256;
const MAX_KEYS = 200_000;

/** True if the actors that are idle by their terms exceed `maxBytes`. False proves nothing. Errors: the store's. */
export async function isLargeByHeaders(
  bucket: EpochBucket,
  plural: string,
  maxBytes: number,
  signal: AbortSignal,
): Promise<boolean> {
  const { sizeBytes, keys, firstRevision } = await bucket.usage();
  if (sizeBytes + keys * OVERHEAD_BYTES <= maxBytes) return false;
  const options = { filter: `${plural}.>`, signal };
  const avoidsSnapshot = keys > SNAPSHOT_LIMITS.keys;
  let [idleBytes, otherBytes] = [0, 0];
  for await (const entry of avoidsSnapshot
    ? fromLog(bucket, firstRevision, options)
    : fromSnapshot(bucket, options)) {
    if (entry.operation === 'delete') continue;
    const terms = decodeTerms(entry.terms)?.terms;
    // Only a snapshot of the records could tell whether those without a header are idle.
    const isIdle = terms
      ? terms[WAKE_TERM] !== 0 && !(GC_TERM in terms || STUCK_TERM in terms)
      : avoidsSnapshot;
    // A read without a consumer has no sizes, and may include replaced values.
    if (entry.sizeBytes === undefined) return false;
    if (isIdle) idleBytes += entry.sizeBytes + OVERHEAD_BYTES;
    else otherBytes += entry.sizeBytes + OVERHEAD_BYTES;
    if (Math.max(idleBytes, otherBytes) > maxBytes) break;
  }
  return idleBytes > maxBytes;
}

type Range = { readonly filter: string; readonly signal: AbortSignal };

async function* fromSnapshot(bucket: EpochBucket, range: Range): AsyncGenerator<Entry> {
  for await (const event of readEntries(bucket, { ...range, headersOnly: true }))
    if (event.type === 'entry') yield event.entry;
}

/** The last headers of up to `MAX_KEYS` keys, from the end of the log backwards. */
async function* fromLog(bucket: EpochBucket, first: number, range: Range): AsyncGenerator<Entry> {
  const seen = new Set<string>();
  for (let [end, span] = [await bucket.lastRevision(), FIRST_SPAN]; end >= first; span *= 2) {
    const after = Math.max(end - span, first - 1);
    const last = new Map<string, Entry>();
    for await (const event of headersAfter(bucket, after, range)) {
      if (event.type === 'current' || event.entry.revision > end) break;
      const { entry } = event;
      if (last.has(entry.key) || (!seen.has(entry.key) && seen.size + last.size < MAX_KEYS))
        last.set(entry.key, entry);
    }
    for (const key of last.keys()) seen.add(key);
    yield* last.values();
    if (seen.size >= MAX_KEYS) return;
    end = after;
  }
}
