// The record of how far the object store is compacted. It only moves forward.
import { type ActorId, keyOf } from '../../../../messaging/identity.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import type { EpochBucket } from '../epoch.ts';
import { plainRecord, readPlainRecord, updatePlainRecord } from '../record/plain-records.ts';
import type { RecordOf } from '../record/record.ts';

export interface CompactionMark {
  /** Values that were replaced or deleted at or before this revision may have been removed. */
  readonly compactedRevision: number;
  /** Tombstones up to this revision may have been removed. Never above `compactedRevision`. */
  readonly tombstoneRevision: number;
}

/** The revisions are stored as sequence numbers, with the offset of their epoch. */
type MarkStatus = Partial<CompactionMark> & { readonly compactedAt?: number; readonly offset?: number };

declare module '../record/record.ts' {
  interface ObjectTypes {
    compactions: OwnObject<Record<string, unknown>, MarkStatus>;
  }
}

const ID: ActorId<'compactions'> = { plural: 'compactions', namespace: '', name: 'history' };
export const MARK_KEY = keyOf(ID);

/** Both revisions are 0 in a store that was never compacted. */
export async function readMark(bucket: Pick<Bucket, 'get'>): Promise<CompactionMark> {
  return markIn((await readPlainRecord(bucket, ID, { confirmed: true }))?.record);
}

/** When `compactedRevision` was written, in epoch milliseconds; undefined if the mark has no time. */
export async function readCompactedAt(bucket: Bucket): Promise<number | undefined> {
  return statusIn((await readPlainRecord(bucket, ID))?.record).compactedAt;
}

export async function advanceMark(bucket: EpochBucket, to: MarkStatus): Promise<void> {
  await updatePlainRecord(bucket, ID, (record) => {
    const offset = bucket.epoch?.offset ?? 0;
    const before = { compactedRevision: 0, tombstoneRevision: 0, ...statusIn(record) };
    const tombstoneRevision = Math.max(before.tombstoneRevision, (to.tombstoneRevision ?? 0) - offset);
    const compactedRevision = Math.max(
      before.compactedRevision,
      (to.compactedRevision ?? 0) - offset,
      tombstoneRevision,
    );
    const { compactedAt } = compactedRevision > before.compactedRevision ? to : statusIn(record);
    const status = { compactedRevision, tombstoneRevision, compactedAt, offset: offset || undefined };
    return plainRecord({
      apiVersion: 'troupe.dev/v1',
      kind: 'Compaction',
      metadata: { name: ID.name },
      status,
    });
  });
}

export function markIn(record: RecordOf<'compactions'> | undefined): CompactionMark {
  const { compactedRevision = 0, tombstoneRevision = 0, offset = 0 } = statusIn(record);
  return {
    compactedRevision: compactedRevision && compactedRevision + offset,
    tombstoneRevision: tombstoneRevision && tombstoneRevision + offset,
  };
}

function statusIn(record: RecordOf<'compactions'> | undefined): MarkStatus {
  return record?.object.status ?? {};
}
