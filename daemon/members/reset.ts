// Turns one surviving replica into a standalone store. A standalone server refuses replicated streams, so each stream
// is created again with one replica, and receives the survivor's messages and consumers.
import { existsSync } from 'node:fs';
import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { syncTree } from '../nats-server/durable-file.ts';
import { fetchServerInfo, serverPaths, startNatsServer } from '../nats-server/index.ts';
import { StoreAccounts, type StoredStream } from '../store/inventory.ts';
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
    const fix = `To keep the cluster, use "troupe member remove". To reset it, run "troupe stop" on "${name}" first`;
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
  return lines;
}

/** Call while the server is stopped. `streams` are those that it had. After an error, the replica is unchanged. */
export function reset(
  store: PrivateStore,
  membership: Membership,
  streams: readonly StoredStream[],
): Promise<void> {
  const { directory, cluster, clock } = store;
  const others = otherMembers(membership).map(({ server }) => server);
  const { restoring: _restoring, ...before } = membership.list;
  const list = withJoinFinished(withRemoved(before, others, 'the cluster was reset'));
  const kept = streams.filter(
    ({ name, config }) => config.storage === 'file' && name !== listStream(cluster),
  );
  return changeStore(store, async (previous) => {
    await writeMembership(directory, { self: membership.self, replicated: false, list, revision: 0 });
    const server = await startNatsServer({
      directory,
      clock,
      trust: { cluster, members: [] },
      maintenance: true,
    });
    {
      await using accounts = new StoreAccounts(store, [server.url]);
      for (const { account, config } of kept)
        await (await accounts.admin(account)).create({ ...config, num_replicas: 1, placement: undefined });
      await writeList(await accounts.admin('Cluster'), cluster, { list, revision: 0 });
    }
    await server.stop();
    for (const { name } of kept) await copyContents(name, previous, directory);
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

async function copyContents(stream: string, from: string, to: string): Promise<void> {
  const [source, target] = [from, to].map((nats) => join(serverPaths(nats).store, 'jetstream')) as [
    string,
    string,
  ];
  for (const account of await readdir(target)) {
    for (const folder of ['msgs', 'obs']) {
      const path = join(account, 'streams', stream, folder);
      if (!existsSync(join(source, path))) continue;
      await rm(join(target, path), { recursive: true, force: true });
      await cp(join(source, path), join(target, path), { recursive: true });
    }
  }
}
