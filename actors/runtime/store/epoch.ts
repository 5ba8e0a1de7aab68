// The epoch of the object store. A new one begins when the store is restored or is found to have gone back, and all its
// revisions are above those of earlier epochs. It is stored in the cluster record. Pure.
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { RecordOf } from './record/record.ts';

export interface Epoch {
  /** Identifies the epoch. Its revisions are higher, and those of earlier epochs are lower. */
  readonly revision: number;
  /** An entry's revision is its sequence number in the bucket's stream plus this. */
  readonly offset: number;
  readonly reason?: string;
  readonly time?: string;
}

export interface EpochBucket extends Bucket {
  /** The current one. Undefined if the bucket's revisions are plain sequence numbers. */
  readonly epoch?: Epoch;
}

/** Of a store that has never gone back. It is not stored. */
export const FIRST_EPOCH: Epoch = { revision: 0, offset: 0 };

/** A new epoch leaves out at least this many revisions, so a process can tell that one may have begun. */
export const EPOCH_GAP = 100_000;
/** Higher than any store's write rate, so a revision derived from the time exceeds all earlier ones. */
const REVISIONS_PER_MS = 1_000;

export function epochIn(cluster: RecordOf<'clusters'> | undefined): Epoch {
  return (cluster?.object.spec?.epoch as Epoch | undefined) ?? FIRST_EPOCH;
}

export function withEpoch(cluster: RecordOf<'clusters'>, epoch: Epoch): RecordOf<'clusters'> {
  return { ...cluster, object: { ...cluster.object, spec: { ...cluster.object.spec, epoch } } };
}

export function withOffset(entry: Entry, offset: number): Entry {
  const { revision, replaced } = entry;
  return { ...entry, revision: revision + offset, ...(replaced ? { replaced: replaced + offset } : {}) };
}

/** COMPAT(0.6.0): an epoch that it began can lack the origin of a copy, which then counts as a write. */
export function inEpoch(stored: Entry, { revision: first, offset }: Epoch): Entry {
  const entry = withOffset(stored, offset);
  if (!stored.origin) return entry;
  const revision = stored.origin.revision + offset;
  return { ...entry, origin: revision > first ? { ...stored.origin, revision } : undefined };
}

/** `highest` is the highest revision that is known to have been issued. */
export function nextEpoch(highest: number, nowMs: number, reason: string): Epoch {
  const revision = Math.max(Math.floor(nowMs) * REVISIONS_PER_MS, highest + EPOCH_GAP);
  return { revision, offset: 0, reason, time: timestamp(nowMs) };
}

/** When the epoch with this revision began, or later if the clock was behind that of an earlier epoch. */
export function epochStartMs(revision: number): number {
  return Math.floor(revision / REVISIONS_PER_MS);
}
