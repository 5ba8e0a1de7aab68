// The retention window: the oldest point at which the store can be read.
import type { Point } from '../../../messaging/history.ts';
import { keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Clock, Entry, WatchOptions } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { preciseTimestamp } from '../../../schemas/time.ts';
import { clusterId, decodeRecord, epochIn, readCompactedAt, readMark } from '../../runtime/index.ts';

const SCAN_MS = 30_000;

export type Stamp = Pick<Entry, 'revision' | 'createdAt'>;

export interface HistorySource {
  readonly bucket: Bucket;
  readonly cluster: string;
  readonly world: { readonly clock: Clock };
}

/** The cluster record is the first write of a new store, and the last write of a restore. */
export async function storeStart({ bucket, cluster }: HistorySource): Promise<Stamp> {
  return (await bucket.history(keyOf(clusterId(cluster))))[0] ?? { revision: 1, createdAt: 0 };
}

/** The write that began the current epoch. Earlier entries were issued under other revisions. */
export async function epochStart({ bucket, cluster }: HistorySource): Promise<Stamp> {
  const entries = (await bucket.history(keyOf(clusterId(cluster)))).filter(
    ({ operation }) => operation === 'put',
  );
  const epochs = entries.map(({ key, value }) => epochIn(decodeRecord(value, key)).revision);
  return entries[epochs.indexOf(epochs.at(-1)!)] ?? { revision: 1, createdAt: 0 };
}

/** The start of the retention window. Call it after reading entries: the mark advances before they are removed. */
export async function windowStart(source: HistorySource): Promise<Stamp> {
  const { bucket, world } = source;
  const start = await epochStart(source);
  const { compactedRevision: revision } = await readMark(bucket);
  if (revision <= start.revision) return start;
  const compactedAt = (await readCompactedAt(bucket)) ?? world.clock.now();
  for await (const next of scan(source, { fromRevision: revision })) {
    return next.revision === revision ? next : { revision, createdAt: Math.min(compactedAt, next.createdAt) };
  }
  return { revision, createdAt: compactedAt };
}

/** The retained entries, oldest first. Errors: `TIMEOUT`. */
export async function* scan({ bucket, world }: HistorySource, options: WatchOptions): AsyncGenerator<Entry> {
  let fromRevision = Math.max(options.fromRevision ?? 1, (await bucket.usage()).firstRevision);
  const stop = new AbortController();
  const timer = world.clock.after(SCAN_MS, () => stop.abort());
  try {
    // Not retry(): it yields entries. The cleaner can move the start of the log before the watch has begun.
    for (let hasBegun = false; ; ) {
      try {
        for await (const event of bucket.watch({ ...options, fromRevision, signal: stop.signal })) {
          if (event.type === 'current') return;
          hasBegun = true;
          yield event.entry;
        }
        break;
      } catch (error) {
        const first = !hasBegun && hasCode(error, 'GONE') ? (await bucket.usage()).firstRevision : 0;
        if (first <= fromRevision) throw error;
        fromRevision = first;
      }
    }
  } finally {
    timer.cancel();
  }
  throw new TroupeError('TIMEOUT', `the history was not read within ${SCAN_MS} ms`);
}

/** Without `why`, the point is outside the retention window. */
export function tooOldError(point: Point, oldest: Stamp, why?: string): TroupeError {
  const requested = point.by === 'revision' ? `revision ${point.value}` : preciseTimestamp(point.value);
  const details = { oldestRevision: String(oldest.revision), oldestTime: preciseTimestamp(oldest.createdAt) };
  const available = `the oldest revision available is ${details.oldestRevision} (${details.oldestTime})`;
  const text = `${requested} is too old: ${why ?? 'it is outside the retention window'}; ${available}`;
  return new TroupeError('GONE', text, { details: { ...details, isOutsideWindow: why === undefined } });
}
