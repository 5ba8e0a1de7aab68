// Derives the acks that a receiver has not got from the records of the senders that its table names.
import { inParallel } from '../../../../messaging/parallel.ts';
import type { Bucket } from '../../../../messaging/ports.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import { type Ack, type Deliveries, deliveriesAfter, senderOf } from '../../ledger/deliveries.ts';
import type { Outcomes } from '../../ledger/outcomes.ts';
import { decodeRecord, encodeTombstone } from './record.ts';

const PARALLEL_READS = 8;

export interface NamedSender {
  readonly sender: string;
  readonly sequence: number;
  readonly key: string;
}

export function namedSenders(table: Deliveries | undefined): NamedSender[] {
  const found: NamedSender[] = [];
  for (const [sender, [sequence, , key]] of Object.entries(table?.senders ?? {}))
    if (key) found.push({ sender, sequence, key });
  return found;
}

/**
 * A message is committed before it is sent, so a quorum read that no longer finds it has seen its outcome committed, or
 * its sender deleted. A sender whose record cannot be read is left out.
 */
export async function readAcks(bucket: Bucket, senders: readonly NamedSender[]): Promise<Ack[]> {
  const acks: Ack[] = [];
  const read = async ({ sender, sequence, key }: NamedSender) => {
    const entry = await bucket.get(key, { confirmed: true });
    const record = entry?.operation === 'put' ? decodeRecord(entry.value, key) : undefined;
    const outbox =
      senderOf(record?.object.metadata.uid ?? '') === sender ? record!.actor.outgoing : undefined;
    if (outbox?.messages?.some((message) => message.sequence === sequence)) return;
    // The table lowers a revision to that of the commit that stores the ack.
    acks.push([sender, sequence, entry?.revision ?? Number.MAX_SAFE_INTEGER]);
  };
  await inParallel(senders, PARALLEL_READS, (sender) => read(sender).catch(() => {}));
  return acks;
}

/** If a tombstone names senders, writes a newer one with their acks. Compaction checks that after its grace period. */
export async function ackInTombstone(
  bucket: Bucket,
  { key, revision }: { readonly key: string; readonly revision: number },
  table: Outcomes,
): Promise<void> {
  const senders = namedSenders(table.deliveries);
  if (senders.length === 0) return;
  let { deliveries } = table;
  for (const release of await readAcks(bucket, senders))
    deliveries = deliveriesAfter(deliveries, { release }, Number.MAX_SAFE_INTEGER);
  const value = encodeTombstone({ outcomes: { ...table, deliveries, current: { isOutcomeOnly: true } } });
  await bucket.delete(key, revision, undefined, value).catch((error: unknown) => {
    if (!hasCode(error, 'STALE_REVISION')) throw error;
  });
}
