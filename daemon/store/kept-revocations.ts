// A restore sets the objects back, but admits nobody whom the replaced store has locked out. Pure.
import { CREDENTIALS, credentialFromRecord } from '../../actors/access/credentials.ts';
import { POD_CREDENTIALS } from '../../actors/access/service-account/pod-identity.ts';
import { SIGNING_KEY_RECORD, signingKeyRecord } from '../../actors/access/service-account/signing-key.ts';
import {
  revocationsOf,
  revokedCertificatesKey,
  revokedKey,
} from '../../actors/cluster/joining/revocation.ts';
import { type ActorRecord, encodeRecord, type RecordOf } from '../../actors/runtime/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Backup } from './backup-file.ts';
import { recordOf } from './publications.ts';
import type { Snapshot, StoredRecord } from './snapshot.ts';

type Records = Map<string, StoredRecord>;

const byKey = ({ records }: Snapshot): Records => new Map(records.map((stored) => [stored.key, stored]));

/** Undefined also for a damaged record. */
function read<Plural extends string>(records: Records, key: string): RecordOf<Plural> | undefined {
  const stored = records.get(key);
  return stored && (recordOf(stored) as RecordOf<Plural> | undefined);
}

/** Returns the backup with the revocations, used join tokens and retired keys of the store that it replaces. */
export function withRevocationsOf(current: Snapshot, backup: Backup): Backup {
  const now = byKey(current);
  const saved = byKey(backup);
  const revoked = new Set(revocationsOf(read(now, keyOf(revokedKey))).map(({ publicKey }) => publicKey));
  for (const key of new Set([...saved.keys(), ...now.keys()])) {
    if (!staysCurrent(key, now, saved, revoked)) continue;
    const stored = now.get(key);
    if (stored) saved.set(key, stored);
    else saved.delete(key);
  }
  const write = (key: string, record: ActorRecord | undefined) => {
    if (record) saved.set(key, { ...now.get(key)!, value: encodeRecord(record) });
  };
  for (const key of [keyOf(revokedKey), keyOf(revokedCertificatesKey)])
    write(key, mergedList(read(now, key), read(saved, key)));
  const signingKey = keyOf(SIGNING_KEY_RECORD);
  write(signingKey, laterSigningKey(read(now, signingKey), read(saved, signingKey)));
  return { ...backup, records: [...saved.values()] };
}

/** True if the record stays as the replaced store has it, or stays deleted. */
function staysCurrent(key: string, now: Records, saved: Records, revoked: ReadonlySet<string>): boolean {
  switch (key.slice(0, key.indexOf('.'))) {
    case 'tokens':
      return saved.has(key);
    case CREDENTIALS: {
      const record = read<typeof CREDENTIALS>(now, key);
      const credential = record && credentialFromRecord(record);
      // NATS admits a program with a `grant` without its record, which is needed to revoke it.
      return Boolean(credential?.isRevoked || credential?.grant);
    }
    // Hosts revoke the credential of a pod that the restore has deleted, if they have its record.
    case POD_CREDENTIALS:
    case 'formerholders':
      return now.has(key);
    // With its record, a computer could renew its credential.
    case 'members':
      return revoked.has(read<'members'>(saved, key)?.object.spec?.publicKey ?? '');
    case 'keyholders':
      return (read<'keyholders'>(saved, key)?.object.spec?.credentials ?? []).some(({ publicKey }) =>
        revoked.has(publicKey),
      );
    default:
      return false;
  }
}

function mergedList(
  now: RecordOf<'revocations'> | undefined,
  saved: RecordOf<'revocations'> | undefined,
): RecordOf<'revocations'> | undefined {
  if (!now) return undefined;
  const both = [saved?.object.spec, now.object.spec];
  const users = both.flatMap((spec) => spec?.users ?? []);
  const certificates = both.flatMap((spec) => spec?.certificates ?? []);
  const spec = {
    ...(users.length > 0 && { users: latest(users, ({ publicKey }) => publicKey) }),
    ...(certificates.length > 0 && { certificates: latest(certificates, ({ username }) => username) }),
  };
  return { ...now, object: { ...now.object, spec } };
}

function latest<T extends { readonly upTo: number }>(entries: readonly T[], idOf: (entry: T) => string): T[] {
  const ordered = entries.toSorted((left, right) => left.upTo - right.upTo);
  return [...new Map(ordered.map((entry) => [idOf(entry), entry])).values()];
}

/** Undefined if the backup's key stays, as it does over a new cluster that has never rotated its own. */
function laterSigningKey(
  now: RecordOf<'signingkeys'> | undefined,
  saved: RecordOf<'signingkeys'> | undefined,
): RecordOf<'signingkeys'> | undefined {
  const key = now?.object.spec;
  const former = saved?.object.spec;
  if (key?.rotatedAt === undefined || key.rotatedAt < (former?.rotatedAt ?? 0)) return undefined;
  if (key.previous || !former || former.kid === key.kid) return now;
  // Hosts replace the tokens of Secrets that have this ID, also if there have been several rotations.
  return signingKeyRecord({ ...key, previousId: former.kid });
}
