// Finds the revision that each key had at a point in the past. It holds no values.
//
// Compaction, Secret erasure and the per-key limit all remove a key's oldest entries first. So the last retained entry
// up to the point is the right one. A key with only later entries did not exist then, provided that the first of them
// is a creation and nothing before it was dropped. Otherwise its past is unknown, and the read fails.
import { MAX_HISTORY } from '../../../messaging/buckets.ts';
import { asVersion } from '../../../messaging/copies.ts';
import type { Point } from '../../../messaging/history.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { isErasure, recordIn } from '../../runtime/index.ts';
import { isCreation, isOutcomeOnly } from './changes.ts';
import { isFormerDeletion } from './namespace-start.ts';
import { type HistorySource, type Stamp, tooOldError, windowStart } from './window.ts';

export interface PastIndex {
  readonly revision: number;
  /** In key order. */
  readonly versions: readonly Pick<Entry, 'key' | 'revision'>[];
}

interface KeyHistory {
  readonly first: Stamp;
  readonly isCreatedLater: boolean;
  last: Stamp;
  count: number;
  found?: Pick<Entry, 'revision' | 'operation'>;
}

/**
 * `start` is that of the reader's namespace. Errors: `GONE`, with the oldest revision at which all these keys can be
 * read.
 */
export async function indexAt(
  source: HistorySource,
  entries: AsyncIterable<Entry> | Iterable<Entry>,
  point: Point,
  isConfidential = false,
  start?: Stamp,
): Promise<PastIndex> {
  const keys = await summarise(entries, point, start);
  let oldest = await windowStart(source);
  const isOutsideWindow = point.value < oldest[point.by];
  let why: string | undefined;
  let revision = point.by === 'revision' ? point.value : oldest.revision;
  const versions: Pick<Entry, 'key' | 'revision'>[] = [];
  for (const [key, { first, last, count, found, isCreatedLater }] of keys) {
    const isReplaced = found?.revision !== last.revision;
    const isKnown = found ? !(isConfidential && isReplaced) : isCreatedLater && count < MAX_HISTORY;
    const available = isConfidential ? last : first;
    if (!isKnown && available.revision > oldest.revision) {
      oldest = available;
      why = `older versions of ${key} are not retained`;
    }
    revision = Math.max(revision, found?.revision ?? 0);
    if (found?.operation === 'put') versions.push({ key, revision: found.revision });
  }
  if (why || isOutsideWindow) throw tooOldError(point, oldest, why);
  return { revision, versions: versions.sort((left, right) => (left.key < right.key ? -1 : 1)) };
}

async function summarise(
  entries: AsyncIterable<Entry> | Iterable<Entry>,
  point: Point,
  start: Stamp | undefined,
): Promise<Map<string, KeyHistory>> {
  const keys = new Map<string, KeyHistory>();
  for await (const stored of entries) {
    const entry = asVersion(stored);
    const { key, revision, createdAt, operation } = entry;
    const stamp = { revision, createdAt };
    const isLater = entry[point.by] > point.value;
    // An erased object is absent from all of the past, and so is one of a former namespace.
    const isErased = isErasure(entry) || isFormerDeletion(entry, start);
    const history: KeyHistory = (isErased ? undefined : keys.get(key)) ?? {
      first: stamp,
      last: stamp,
      count: 0,
      isCreatedLater:
        isLater && (operation === 'put' ? isCreation(recordIn(entry)) : isErased || isOutcomeOnly(entry)),
    };
    history.last = stamp;
    history.count += 1;
    if (!isLater) history.found = { revision, operation };
    keys.set(key, history);
  }
  return keys;
}
