// Revokes the credentials of removed members. A member signs its own, so only the record of its host lists them. They
// are first copied from there into the member list, which a machine that joins under the same name does not overwrite
// and a restore does not take back. The revocations then follow from that list, so any step can be repeated.

import {
  forgetHolders,
  type KeyHolderSpec,
  listKeyHolders,
  pastRecordsOf,
  revocableOf,
  type SelfIssued,
} from '../../actors/cluster/joining/key-holder.ts';
import { revocationsOf, revokedKey, withRevoked } from '../../actors/cluster/joining/revocation.ts';
import { readPlainRecord, updatePlainRecord } from '../../actors/runtime/index.ts';
import { revocationsIn } from '../../messaging/nats/trust.ts';
import type { Bucket, Clock, Trace } from '../../messaging/ports.ts';
import { exponential, keepRunning } from '../../messaging/retry.ts';
import { hasLostCredentials } from '../../migrations/store/removed-members.ts';
import { readSeeds } from '../nats-server/index.ts';
import { readKeyFiles } from '../nats-server/key-files.ts';
import type { Keyring } from '../nats-server/keyring.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { JOIN_FAILED, type MemberList, type RemovedMember, readMembership } from './list.ts';
import { connectAdmin, readList, type StoredList, writeList } from './list-store.ts';

/** A host acts on a list that it has seen twice. By then, a running member has read of its own removal. */
const POLL_MS = 3_000;

export interface RemovalPorts {
  readonly bucket: Bucket;
  readonly clock: Clock;
  /** Fails if the list has changed since its revision. */
  readonly saveList: (stored: StoredList) => Promise<void>;
  /** Sends the revocation list to the NATS servers. */
  readonly publish: () => Promise<unknown>;
  /** True if the servers are known to refuse these public keys. */
  readonly areRefused: (publicKeys: readonly string[]) => boolean;
}

/** Resolves to the list, in which every removed member has its credentials. Errors: those of the ports. */
export async function revokeRemoved(ports: RemovalPorts, stored: StoredList): Promise<MemberList> {
  const { bucket, clock } = ports;
  let { list } = stored;
  if (list.removed.some(({ credentials }) => !credentials)) {
    list = await withCredentials(ports, list);
    // This fails if a machine has taken one of the names meanwhile, whose credentials may then have been read.
    await ports.saveList({ list, revision: stored.revision });
  }
  const revocable = list.removed.flatMap(({ name, credentials = [] }) =>
    credentials.map((one) => revocableOf(one, `${name}-host`)),
  );
  const publicKeys = revocable.map(({ publicKey }) => publicKey);
  if (publicKeys.length === 0) return list;
  const revoked = new Set((await revocations(bucket)).map(({ publicKey }) => publicKey));
  const missing = revocable.filter(({ publicKey }) => !revoked.has(publicKey));
  if (missing.length > 0)
    await updatePlainRecord(
      bucket,
      revokedKey,
      (before) => missing.reduce((record, one) => withRevoked(record, one, clock.now()), before)!,
    );
  if (missing.length > 0 || !ports.areRefused(publicKeys)) await ports.publish();
  await forgetHolders(bucket, publicKeys);
  return list;
}

const revocations = async (bucket: Bucket) =>
  revocationsOf((await readPlainRecord(bucket, revokedKey))?.record);

async function withCredentials({ bucket, clock }: RemovalPorts, list: MemberList): Promise<MemberList> {
  // A member that is joining has not started its host, so a record with its name is its predecessor's.
  const isRunning = ({ host }: KeyHolderSpec) =>
    list.members.some(({ name, joining }) => !joining && host === `${name}-host`);
  const removed: RemovedMember[] = [];
  for (const [index, member] of list.removed.entries()) {
    const { name, reason } = member;
    if (member.credentials) {
      removed.push(member);
      continue;
    }
    const held = await credentialsOf(bucket, name);
    // Read after the past records, so that it has every key of a running member that they have.
    const inUse = (await listKeyHolders(bucket)).filter(isRunning).flatMap((one) => one.credentials);
    const credentials = held.filter(({ publicKey }) => !inUse.some((one) => one.publicKey === publicKey));
    const known = [...credentials, ...(await revocations(bucket))];
    const later = list.removed.slice(index + 1).filter((one) => one.name === name && hasStarted(one));
    const isLost = hasStarted({ reason }) && hasLostCredentials(name, known, later.length);
    removed.push({ ...member, credentials, ...(isLost && { unrecordedAt: clock.now() }) });
  }
  return { ...list, removed };
}

const hasStarted = ({ reason }: Pick<RemovedMember, 'reason'>): boolean => !reason.startsWith(JOIN_FAILED);

/** What members of this name have issued to themselves. A signing host of that name issues itself no node or host. */
async function credentialsOf(bucket: Bucket, name: string): Promise<SelfIssued[]> {
  const credentials = (await pastRecordsOf(bucket, `${name}-host`))
    .filter((record) => record.credentials.some(({ role }) => role === 'host' || role === 'node'))
    .flatMap((record) => record.credentials);
  return [...new Map(credentials.map((one) => [one.publicKey, one])).values()];
}

/** A warning for each removed member whose credentials are not all on record, until a rotation has ended them. */
export function unrecordedWarnings(
  { removed }: MemberList,
  keyring: Keyring | undefined,
  flags = '',
): string[] {
  const { stage, activatedAt = 0 } = keyring?.rotations?.nats ?? {};
  const names = removed
    .filter(({ unrecordedAt }) => unrecordedAt && !(stage === 'retired' && activatedAt > unrecordedAt))
    .map(({ name }) => name);
  return [...new Set(names)].map(
    (name) =>
      `removed member "${name}" may have a valid credential that is not on record. To end it, run ` +
      `"troupe keys rotate nats${flags}" and then "troupe keys retire nats${flags}"`,
  );
}

/** Runs {@link revokeRemoved} on the list that these servers have. */
export async function revokeRemovedOn(
  store: PrivateStore,
  servers: readonly string[],
  ports: Pick<RemovalPorts, 'bucket' | 'publish' | 'areRefused'>,
): Promise<MemberList> {
  await using admin = await connectAdmin(store, servers);
  const stored = await readList(admin, store.cluster);
  // The store of a single member has no list after a restore, and only its copy is left.
  const saveList = async (changed: StoredList) => stored && writeList(admin, store.cluster, changed);
  return await revokeRemoved(
    { ...ports, clock: store.clock, saveList },
    stored ?? readMembership(store.directory)!,
  );
}

/** A member's host finishes what `troupe member remove` did not: after an interruption, an upgrade or a restore. */
export function keepRemovedRevoked(
  store: PrivateStore,
  servers: () => readonly string[],
  { bucket, publish, trace }: Pick<RemovalPorts, 'bucket' | 'publish'> & { readonly trace: Trace },
): { stop(): void } {
  const { directory, clock } = store;
  const stopping = new AbortController();
  const { signal } = stopping;
  const areRefused = (publicKeys: readonly string[]) =>
    Object.entries(readKeyFiles(directory))
      .filter(([path]) => path.endsWith('.jwt'))
      .map(([, jwt]) => revocationsIn(jwt))
      .every((revoked) => publicKeys.every((key) => key in revoked));
  const onError = (error: unknown) =>
    trace.log('warn', 'cannot revoke the credentials of removed members yet', { message: String(error) });
  let seen = '';
  let done = '';
  void keepRunning({ clock, delayMs: exponential(POLL_MS, 60_000), onError }, signal, async (progressed) => {
    for (; !signal.aborted; await clock.sleep(POLL_MS, signal)) {
      const { replicated, list } = readMembership(directory) ?? {};
      const before = seen;
      seen = list?.removed.map(({ server }) => server).join() ?? '';
      // A standalone store is about to be replaced if a member is joining.
      if (seen !== before || seen === done || (!replicated && list!.members.length > 1)) continue;
      const revoked = await revokeRemovedOn(store, servers(), { bucket, publish, areRefused });
      for (const warning of unrecordedWarnings(revoked, readSeeds(directory))) trace.log('warn', warning);
      done = seen;
      progressed();
    }
  });
  return { stop: () => stopping.abort() };
}
