// The record of how far the log is indexed, and of where compaction continues.
import { readMark } from '../compaction/compaction-mark.ts';
import type { EpochBucket } from '../epoch.ts';
import { plainRecord } from '../record/plain-records.ts';
import { encodeRecord, type OwnObject, recordIn } from '../record/record.ts';
import { INDEX_FORMAT } from './index-terms.ts';

export const CHECKPOINT_KEY = 'indexes._.checkpoint';
/** A tool that copies the bucket's values gives them other revisions, and drops this header. */
const HEADER = `[${INDEX_FORMAT}]`;

/** The history that compaction has yet to remove. */
export interface CompactionCursor {
  /** It became obsolete after this revision, and up to `readTo`. */
  readonly after: number;
  readonly readTo: number;
  /** Up to this revision, only tombstones are left. */
  readonly removedTo: number;
  readonly entries: number;
  readonly bytes: number;
  /** When its oldest entry became obsolete, in epoch milliseconds. */
  readonly since: number;
}

export interface Checkpoint {
  /** Each term has its entry, unless the log after this revision has a write to its actor or to that entry. */
  readonly revision: number;
  readonly schemas: Readonly<Record<string, string>>;
  readonly compaction?: CompactionCursor;
}

export interface StoredCheckpoint {
  /** Undefined if the index must be built from the start of the log. */
  readonly checkpoint: Checkpoint | undefined;
  /** Of the record, or 0. */
  readonly revision: number;
}

/** Errors: those of the store. */
export async function readCheckpoint(bucket: EpochBucket): Promise<StoredCheckpoint> {
  // The mark comes first, since it may pass this checkpoint as soon as a later one is stored.
  const { tombstoneRevision } = await readMark(bucket);
  const entry = await bucket.get(CHECKPOINT_KEY);
  if (entry?.terms !== HEADER) return { checkpoint: undefined, revision: entry?.revision ?? 0 };
  const object = recordIn(entry)?.object as OwnObject<unknown, Checkpoint & { epoch: number }> | undefined;
  const status = object?.status;
  const isUsable =
    status?.schemas &&
    status.epoch === (bucket.epoch?.revision ?? 0) &&
    status.revision < entry.revision &&
    status.revision >= tombstoneRevision;
  return { checkpoint: isUsable ? status : undefined, revision: entry.revision };
}

/** Resolves to the revision of the record. Errors: those of the store. */
export function writeCheckpoint(
  bucket: EpochBucket,
  status: Checkpoint & { readonly epoch: number },
  expected: number,
): Promise<number> {
  const object = {
    apiVersion: 'troupe.dev/v1',
    kind: 'Index',
    metadata: { name: 'checkpoint' },
    status: { ...status },
  };
  return bucket.update(CHECKPOINT_KEY, encodeRecord(plainRecord(object)), expected, HEADER);
}
