// Revokes a credential: first in the cluster's revocation list, then on every NATS server. A revocation that fails
// midway can be retried.
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { updatePlainRecord } from '../../runtime/index.ts';
import {
  type Revocable,
  type RevocationEntry,
  revocationsOf,
  revokedKey,
  withRevoked,
} from './revocation.ts';

/** Sends the revocation list to every NATS server. Resolves to the names of the servers that acknowledged it. */
export type PublishRevocations = (revoked: readonly RevocationEntry[]) => Promise<readonly string[]>;

export interface RevokerOptions {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly publishRevocations: PublishRevocations;
}

/** Resolves to the names of the servers that applied the revocation. */
export async function applyRevocation(
  { bucket, clock, publishRevocations }: RevokerOptions,
  member: Revocable,
): Promise<readonly string[]> {
  const record = await updatePlainRecord(bucket, revokedKey, (before) =>
    withRevoked(before, member, clock.now()),
  );
  return publishRevocations(revocationsOf(record));
}
