// Whose credentials are not good any more: public keys, each with the time up to which what was signed for it is void.
// One record, from which the servers' list is made anew each time. Pure.
import type { ActorId } from '../../../messaging/identity.ts';
import { timestamp } from '../../../schemas/time.ts';
import { keptRecord } from '../../kernel/store/kept.ts';
import type { ActorRecord } from '../../kernel/store/record.ts';
import type { MemberSpec } from './member.ts';

export interface Revoked {
  readonly role: string;
  readonly name: string;
  readonly publicKey: string;
  /** Epoch seconds: what was signed then or before is void. */
  readonly upTo: number;
  /** Epoch milliseconds: from then on what was signed has ended anyway. */
  readonly until: number;
}

/** The credential of a machine or a user. */
export type Revocable = Omit<MemberSpec, 'role'> & { readonly role: string };

export const revokedKey: ActorId = { plural: 'revocations', namespace: '', name: 'users' };

export function revokedIn(record: ActorRecord | undefined): readonly Revoked[] {
  return ((record?.object.spec as { users?: readonly Revoked[] } | undefined)?.users ?? []) as Revoked[];
}

/** The record with one more; those that have ended anyway are forgotten. */
export function withRevoked(
  record: ActorRecord | undefined,
  { role, name, publicKey, expiresAt, credentialMs }: Revocable,
  now: number,
): ActorRecord {
  // Another host may have signed it, whose clock is ahead.
  const upTo = Math.ceil(Math.max(now, expiresAt - credentialMs) / 1_000);
  const others = revokedIn(record).filter((one) => one.publicKey !== publicKey && one.until > now);
  const users = [...others, { role, name, publicKey, upTo, until: expiresAt }];
  const creationTimestamp = record?.object.metadata.creationTimestamp ?? timestamp(now);
  const metadata = { name: revokedKey.name, creationTimestamp };
  return keptRecord({ apiVersion: 'troupe.dev/v1', kind: 'Revocations', metadata, spec: { users } });
}
