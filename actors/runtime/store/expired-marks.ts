// Removes the stream marks of a deleted actor from its tombstone, once their messages can no longer be redelivered.
import type { Consumers } from '../../../messaging/jetstream.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Outcomes } from '../ledger/outcomes.ts';
import { encodeTombstone } from './record.ts';

/** Always writes a newer tombstone, which compaction checks again after its grace period. */
export async function expireMarks(
  bucket: Bucket,
  consumers: Consumers,
  { key, revision }: { readonly key: string; readonly revision: number },
  table: Outcomes,
): Promise<void> {
  let isNeeded = false;
  for (const { stream, consumer, sequence } of Object.values(table.marks ?? {})) {
    isNeeded ||= await consumers.position({ stream, consumer }).then(
      ({ ackFloor, pending }) => pending > 0 && ackFloor < sequence,
      (error) => !hasCode(error, 'NOT_FOUND'),
    );
  }
  // `forgotten` is read as the revision of this write, so a stalled reader's copy of an old message is rejected.
  const outcomes = isNeeded ? table : { ...table, marks: undefined, forgotten: Number.MAX_SAFE_INTEGER };
  try {
    await bucket.delete(key, revision, undefined, encodeTombstone({ outcomes }));
  } catch (error) {
    if (!hasCode(error, 'STALE_REVISION')) throw error;
  }
}
