// Revokes a credential: first in the cluster's revocation list, then on every NATS server. A revocation that fails
// midway can be retried.
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { changeKept } from '../../kernel/store/kept.ts';
import { type Revocable, type Revoked, revokedIn, revokedKey, withRevoked } from './revocation.ts';

/** Sends the revocation list to every NATS server. Resolves to the names of the servers that acknowledged it. */
export type Spread = (revoked: readonly Revoked[]) => Promise<readonly string[]>;

export interface Voiding {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly spread: Spread;
}

/** Resolves to the names of the servers that applied the revocation. */
export async function makeVoid(
  { bucket, clock, spread }: Voiding,
  member: Revocable,
): Promise<readonly string[]> {
  const record = await changeKept(bucket, revokedKey, (before) => withRevoked(before, member, clock.now()));
  return spread(revokedIn(record));
}
