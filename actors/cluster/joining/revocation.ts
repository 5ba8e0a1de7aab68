// The revocation list: public keys, each with the time up to which its credentials are revoked. It is stored as one
// record, from which the NATS servers' list is rebuilt on every change. Pure.

import type { ActorId } from '../../../messaging/identity.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import { plainRecord, type RecordOf } from '../../runtime/index.ts';
import type { MemberSpec } from './member.ts';

export interface RevocationEntry {
  readonly role: string;
  readonly name: string;
  readonly publicKey: string;
  /** Epoch seconds. Credentials signed at or before this time are revoked. */
  readonly upTo: number;
  /** Epoch milliseconds at which the credential expires, after which the entry can be dropped. */
  readonly until: number;
  /** Set for a key of pods whose last holder was also a user of the cluster's account. */
  readonly isInCluster?: boolean;
}

/** Revokes the client certificates of a user that were issued at or before `upTo`, in epoch milliseconds. */
export interface CertificateRevocation {
  readonly username: string;
  readonly upTo: number;
}

/** The credential of a computer or a user. */
export type Revocable = Omit<MemberSpec, 'role'> & { readonly role: string };

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    revocations: KubeObject<{
      readonly users?: readonly RevocationEntry[];
      readonly certificates?: readonly CertificateRevocation[];
    }>;
  }
}

export const revokedKey: ActorId<'revocations'> = { plural: 'revocations', namespace: '', name: 'users' };

export function revocationsOf(record: RecordOf<'revocations'> | undefined): readonly RevocationEntry[] {
  return record?.object.spec?.users ?? [];
}

/** Returns the record with one more revocation, and without those whose credentials have expired. */
export function withRevoked(
  record: RecordOf<'revocations'> | undefined,
  { role, name, publicKey, expiresAt, credentialMs }: Revocable,
  now: number,
): RecordOf<'revocations'> {
  // The credential may have been signed by another host whose clock is ahead.
  const upTo = Math.ceil(Math.max(now, expiresAt - credentialMs) / 1_000);
  return withEntries(record, [{ role, name, publicKey, upTo, until: expiresAt }], now);
}

/** Returns the record with these entries in place of those for the same keys, and without the expired ones. */
export function withEntries(
  record: RecordOf<'revocations'> | undefined,
  entries: readonly RevocationEntry[],
  now: number,
): RecordOf<'revocations'> {
  const replaced = new Set(entries.map(({ publicKey }) => publicKey));
  const others = revocationsOf(record).filter((one) => !replaced.has(one.publicKey) && one.until > now);
  const users = [...others, ...entries];
  const creationTimestamp = record?.object.metadata.creationTimestamp ?? timestamp(now);
  const metadata = { name: revokedKey.name, creationTimestamp };
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'Revocations', metadata, spec: { users } });
}

export const revokedCertificatesKey: ActorId<'revocations'> = { ...revokedKey, name: 'certificates' };
/** No client certificate is valid for longer. */
const CERTIFICATE_MS = 366 * 86_400_000;

/** A certificate that is issued from this time on is not covered by any of the revocations. */
export function issueTimeAfter(revoked: readonly CertificateRevocation[], now: number): number {
  // Certificates record their issue time in whole seconds.
  return Math.max(now, ...revoked.map(({ upTo }) => upTo + 1_000));
}

/** Returns the record with the user's current certificates revoked, and without entries that no longer matter. */
export function withCertificatesRevoked(
  record: RecordOf<'revocations'> | undefined,
  username: string,
  now: number,
): RecordOf<'revocations'> {
  const before = record?.object.spec?.certificates ?? [];
  const others = before.filter((one) => one.username !== username && one.upTo + CERTIFICATE_MS > now);
  const certificates = [...others, { username, upTo: issueTimeAfter(before, now) }];
  const metadata = { name: revokedCertificatesKey.name };
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'Revocations', metadata, spec: { certificates } });
}
