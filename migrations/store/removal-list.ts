// Gives a store of 0.4.0 or earlier its first removal list (docs/decisions/0082-removal-list.md).
import { type HeaderSource, readHeaders } from '../../messaging/nats/header-reader.ts';
import type { Bucket, World } from '../../messaging/ports.ts';

const SUSPECT = 'this object may have been deleted before nats-server crashed: if so, delete it again';

/** Those releases removed tombstones without recording their values as removed. The compactor tries again. */
export async function recordEarlierRemovals(
  objects: Bucket,
  readMark: (objects: Bucket) => Promise<{ readonly tombstoneRevision: number }>,
  { trace }: World,
): Promise<void> {
  try {
    await objects.recordRemovals?.((await readMark(objects)).tombstoneRevision, new Set());
  } catch (error) {
    trace.log('warn', 'earlier removals are not recorded yet', { message: String(error) });
  }
}

/**
 * Without a list, a crash may have revived objects. Compaction has removed the predecessor of each entry up to `upTo`,
 * so a current value that has one is suspect. That is no proof, because nats-server 2.10 can also revive the
 * predecessor of a live value.
 */
export async function warnOfUnlisted(
  input: HeaderSource & { readonly bucket: Bucket },
  upTo: number,
): Promise<void> {
  const { bucket, link } = input;
  const stored = new Set<number>();
  const suspects = new Map<string, number>();
  await readHeaders(input, { from: 1, to: upTo + 1 }, (entry) => {
    const { key, revision } = entry;
    stored.add(revision);
    // The reserve keeps its old values on purpose.
    if (revision <= upTo && stored.has(entry.replaced) && !entry.isDeletion && !key.startsWith('reserves.'))
      suspects.set(key, revision);
  });
  for (const [key, revision] of suspects)
    if ((await bucket.history(key)).at(-1)?.revision === revision) link.trace.log('warn', SUSPECT, { key });
}
