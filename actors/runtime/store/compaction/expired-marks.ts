// Removes the stream marks of a deleted actor from its tombstone, once their messages can no longer be redelivered.
import type { ConsumerPosition, ConsumerRef, JetStream } from '../../../../messaging/jetstream.ts';
import { isLeaderless } from '../../../../messaging/nats/followers.ts';
import type { ConsumerInfo } from '../../../../messaging/nats/stream-api.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Outcomes } from '../../ledger/outcomes.ts';
import { encodeTombstone } from '../record/record.ts';

/** Always writes a newer tombstone, which compaction checks again after its grace period. */
export async function expireMarks(
  bucket: Bucket,
  jetStream: JetStream,
  { key, revision }: { readonly key: string; readonly revision: number },
  table: Outcomes,
): Promise<void> {
  let isNeeded = false;
  for (const { stream, consumer, sequence } of Object.values(table.marks ?? {})) {
    isNeeded ||= await positionOf(jetStream, { stream, consumer }).then(
      // The consumer has delivered the marked message, so a position of zero is that of a replica that is starting.
      ({ ackFloor, delivered, pending }) => (pending > 0 || delivered === 0) && ackFloor < sequence,
      (error) => !hasCode(error, 'NOT_FOUND', 'SETUP'),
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

/** A mark does not name the account of its consumer, and that of a kind in pods is in the application account. */
async function positionOf(
  jetStream: JetStream,
  ref: ConsumerRef,
): Promise<Pick<ConsumerPosition, 'ackFloor' | 'delivered' | 'pending'>> {
  try {
    return await jetStream.position(ref);
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND') || !(await jetStream.hasApplicationAccount())) throw error;
  }
  const info = (await jetStream.manage({ account: 'Application', verb: 'INFO', ...ref })) as ConsumerInfo;
  if (isLeaderless(info.cluster))
    throw new TroupeError('UNAVAILABLE', `consumer "${ref.consumer}" has no leader`);
  return {
    ackFloor: info.ack_floor.stream_seq,
    delivered: info.delivered.stream_seq,
    pending: info.num_pending + info.num_ack_pending,
  };
}
