// The NATS credentials that a restore revokes, because their machines or their records are gone. Pure.
import { type KeyHolderSpec, revocableOf } from '../../actors/cluster/joining/key-holder.ts';
import { withLastingRevoked } from '../../actors/cluster/joining/lasting-keys.ts';
import type { MemberSpec } from '../../actors/cluster/joining/member.ts';
import { type Revocable, revokedKey, withRevoked } from '../../actors/cluster/joining/revocation.ts';
import { decodeRecord, encodeRecord, type RecordOf } from '../../actors/runtime/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Backup } from './backup-file.ts';
import { clusterKey } from './object-stream.ts';
import { recordOf } from './publications.ts';
import type { Snapshot } from './snapshot.ts';

export interface HeldCredentials {
  /** The key of the record that lists them. */
  readonly key: string;
  readonly credentials: readonly Revocable[];
  /** True if the machine has the cluster's keys. */
  readonly signs: boolean;
}

/** The credentials of the agents of these Nodes, and of the hosts that are named after them. */
export function credentialsOfNodes({ records }: Backup, nodes: readonly string[]): HeldCredentials[] {
  const isLost = (role: string, name: string) =>
    nodes.some((node) => name === (role === 'node' ? node : `${node}-host`));
  return records.flatMap((stored): HeldCredentials[] => {
    const { key } = stored;
    const [, plural] = /^(members|keyholders|formerholders)\./.exec(key) ?? [];
    const spec: unknown = plural && recordOf(stored)?.object.spec;
    if (!spec) return [];
    if (plural === 'members') {
      const member = spec as MemberSpec;
      return isLost(member.role, member.name) ? [{ key, credentials: [member], signs: !!member.signs }] : [];
    }
    const { host, credentials } = spec as KeyHolderSpec;
    if (!isLost('host', host)) return [];
    return [{ key, credentials: credentials.map((one) => revocableOf(one, host)), signs: true }];
  });
}

/** The arguments of `troupe credential revoke`. */
export function credentialNames(held: readonly HeldCredentials[]): string[] {
  const names = held.flatMap(({ credentials }) => credentials.map(({ role, name }) => `${role}/${name}`));
  return [...new Set(names)].sort();
}

/** Moves the credentials to the revocation list, which a host sends to its nats-server when it starts. */
export function withoutCredentials(backup: Backup, held: readonly HeldCredentials[], now: number): Backup {
  const credentials = held.flatMap((one) => one.credentials);
  const list = credentials.reduce((record, one) => withRevoked(record, one, now), listIn(backup));
  if (held.length === 0 || !list) return backup;
  const records = backup.records.filter(({ key }) => !held.some((one) => one.key === key));
  return withList({ ...backup, records }, list);
}

/**
 * Revokes the credentials of all pods if the backup's store is lost, because only that store knew those issued
 * since. `current` is the store that the backup replaces. Nodes get new credentials for their pods.
 */
export function withoutPodCredentials(backup: Backup, current: Snapshot | undefined, now: number): Backup {
  const canRevoke = backup.records.some(({ key }) => key.startsWith('keyholders.'));
  const isLost = !current || uidOf(current) !== uidOf(backup);
  return canRevoke && isLost ? withList(backup, withLastingRevoked(listIn(backup), now)) : backup;
}

function uidOf({ cluster, records }: Snapshot): string | undefined {
  const stored = records.find(({ key }) => key === clusterKey(cluster));
  return stored && recordOf(stored)?.object.metadata.uid;
}

function listIn({ records }: Backup): RecordOf<'revocations'> | undefined {
  const stored = records.find(({ key }) => key === keyOf(revokedKey));
  return stored && decodeRecord<'revocations'>(stored.value, stored.key);
}

function withList(backup: Backup, list: RecordOf<'revocations'>): Backup {
  const [key, revision] = [keyOf(revokedKey), backup.revision + 1];
  const kept = backup.records.filter((one) => one.key !== key);
  return { ...backup, revision, records: [...kept, { key, revision, value: encodeRecord(list) }] };
}
