// Turns one surviving replica into a standalone store. A standalone server refuses replicated streams, so each stream
// is created again with one replica, and receives the survivor's messages and consumers.
import { existsSync } from 'node:fs';
import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { RESERVED_NAME } from '../../schemas/jetstream/reach.ts';
import { fetchServerInfo, serverPaths } from '../nats-server/index.ts';
import { checkCopy, checkIsComplete, folderOf, streamsOnDisk } from '../store/copy.ts';
import {
  isUserStream,
  readInventory,
  type StoredConsumer,
  type StoredStream,
  withStoreAccounts,
} from '../store/inventory.ts';
import { type PrivateStore, withMaintenanceServer } from '../store/maintenance.ts';
import { clusterKey } from '../store/object-stream.ts';
import { restoreStore } from '../store/private-store.ts';
import { compareWithCheckpoint, describeDamage } from '../store/replica-damage.ts';
import { takeSnapshot } from '../store/snapshot.ts';
import { type Membership, otherMembers, withJoinFinished, withRemoved, writeMembership } from './list.ts';
import { listStream, writeList } from './list-store.ts';
import { filesBeforeRebuild } from './rebuild.ts';
import { createRouteKey } from './server-options.ts';
import { readStoppedReplicas } from './stopped-replica.ts';
import { changeStore } from './store-change.ts';

/** Errors: `CONFLICT` if another member's server responds, because the cluster would then run twice. */
export async function checkIsOnlySurvivor(membership: Membership): Promise<void> {
  for (const { name, address, port } of otherMembers(membership)) {
    if (!(await fetchServerInfo(address, port))) continue;
    const fix =
      `To keep the cluster, use "troupe member remove ${name}". ` +
      `To reset it, run "troupe stop" on "${name}" first`;
    throw new TroupeError('CONFLICT', `member "${name}" is still running. ${fix}`);
  }
}

/** What a reset on this member would keep and lose, as sentences. The other members must be off. */
export async function describeReset(store: PrivateStore, membership: Membership): Promise<string[]> {
  const folder = await filesBeforeRebuild(store, membership);
  const { replica, damage, checkpoint } = (await readStoppedReplicas(store, membership, folder))[0]!;
  const records = [...replica.newest.values()].filter(({ isDeletion }) => !isDeletion).length;
  const time = replica.writtenAt ? `, written at ${new Date(replica.writtenAt).toISOString()}` : '';
  const lines = [`This member has ${records} records up to revision ${replica.last}${time}.`];
  if (!checkpoint) lines.push('It has no checkpoint, so it cannot tell which records it lacks.');
  else if (checkpoint.revision > replica.last)
    lines.push(`The cluster had reached revision ${checkpoint.revision}: the later writes would be lost.`);
  const lacking = checkpoint ? compareWithCheckpoint(replica, checkpoint, checkpoint.revision).values() : [];
  const objects = [...new Set([...lacking, ...(damage?.objects ?? [])])].flatMap((key) => key ?? []).sort();
  const lost = { objects, revisions: damage?.revisions ?? 0 };
  if (objects.length + lost.revisions > 0) lines.push(`Its replica is incomplete: ${describeDamage(lost)}.`);
  else if (checkpoint) lines.push('It has every record that it knows of.');
  const names = userStreamsOnDisk(store.directory).map(({ name }) => `"${name}"`);
  if (names.length > 0 || [...replica.newest.keys()].some((key) => /^nats(stream|bucket)s\./.test(key)))
    lines.push(
      `Of your streams, it has messages of ${names.join(', ') || 'none'}. Those of any other would be lost.`,
    );
  return lines;
}

const userStreamsOnDisk = (directory: string) =>
  streamsOnDisk(directory).filter(({ name }) => !RESERVED_NAME.test(name));

/** Call while the server is stopped. `streams` are those that it had. After an error, the replica is unchanged. */
export function reset(
  store: PrivateStore,
  membership: Membership,
  streams: readonly StoredStream[],
): Promise<void> {
  const { directory, cluster } = store;
  const others = otherMembers(membership).map(({ server }) => server);
  const { restoring: _restoring, ...before } = membership.list;
  const list = withJoinFinished(withRemoved(before, others, 'the cluster was reset'));
  const kept = streams.filter(
    ({ name, config }) => config.storage === 'file' && name !== listStream(cluster),
  );
  return changeStore(store, async (previous) => {
    checkIsComplete(directory, userStreamsOnDisk(previous), streams);
    await writeMembership(directory, { self: membership.self, replicated: false, list, revision: 0 });
    await withStoreAccounts(store, async (accounts) => {
      for (const stream of kept)
        await createStandalone(await accounts.admin(stream.account), stream, previous, directory);
      await writeList(await accounts.admin('Cluster'), cluster, { list, revision: 0 });
    });
    for (const stream of kept) await copyContents(stream, previous, directory);
    // Damage to Troupe's own streams was reported before the reset, and accepted.
    if (kept.some(isUserStream)) checkCopy(kept.filter(isUserStream), await readInventory(store));
    const snapshot = await withMaintenanceServer(store, takeSnapshot);
    if (!snapshot?.records.some(({ key }) => key === clusterKey(cluster)))
      throw new TroupeError(
        'SETUP',
        'this member has no copy of the objects: reset another, or restore a backup',
      );
    // The survivor may lack the last writes, whose revisions must not be issued again.
    await restoreStore(store, snapshot);
    await syncTree(serverPaths(directory).store);
    await createRouteKey(directory, { replace: true });
  });
}

/** A standalone server does not load these consumers, so each is created again, and receives only its position. */
const replicatedConsumers = ({ consumers }: StoredStream): StoredConsumer[] =>
  consumers.filter(({ config }) => (config.num_replicas ?? 0) > 1);

async function createStandalone(
  admin: NatsAdmin,
  stream: StoredStream,
  from: string,
  to: string,
): Promise<void> {
  const config = { ...stream.config, num_replicas: 1, placement: undefined };
  // In an encrypted store, a new stream or consumer uses the key that it finds. Its index or position needs that key.
  await copyPart(stream, 'meta.key', from, to);
  // Only an update can seal a stream.
  await admin.create({ ...config, sealed: false });
  if (stream.config.sealed) await admin.update(config);
  for (const { name, config } of replicatedConsumers(stream)) {
    await copyPart(stream, join('obs', name, 'meta.key'), from, to);
    await admin.saveConsumer(stream.name, { name, config: { ...config, num_replicas: 0 } });
  }
}

async function copyContents(stream: StoredStream, from: string, to: string): Promise<void> {
  await copyPart(stream, 'msgs', from, to);
  const recreated = replicatedConsumers(stream).map(({ name }) => name);
  const consumers = join(folderOf(from, stream), 'obs');
  for (const name of existsSync(consumers) ? await readdir(consumers) : [])
    await copyPart(stream, join('obs', name, recreated.includes(name) ? 'o.dat' : ''), from, to);
}

async function copyPart(stream: StoredStream, path: string, from: string, to: string): Promise<void> {
  const [source, target] = [join(folderOf(from, stream), path), join(folderOf(to, stream), path)];
  if (!existsSync(source)) return;
  await rm(target, { recursive: true, force: true });
  await cp(source, target, { recursive: true });
}
