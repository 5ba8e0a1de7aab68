// Takes a credential back: first on the cluster's list of those that are void, then at every NATS server. What fails
// midway can be asked for again.
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { changeKept } from '../../kernel/store/kept.ts';
import { type Revocable, type Revoked, revokedIn, revokedKey, withRevoked } from './revocation.ts';

/** Tells every NATS server whose credentials are void; resolves to the names of those that heard. */
export type Spread = (revoked: readonly Revoked[]) => Promise<readonly string[]>;

export interface Voiding {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly spread: Spread;
}

/** Resolves to the names of the servers that know it. */
export async function makeVoid(
  { bucket, clock, spread }: Voiding,
  member: Revocable,
): Promise<readonly string[]> {
  const record = await changeKept(bucket, revokedKey, (before) => withRevoked(before, member, clock.now()));
  return spread(revokedIn(record));
}
