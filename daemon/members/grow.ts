// Turns the standalone store of the first member into a replicated one, when the second member joins. JetStream cannot
// convert a store, so each stream of each account is copied from a snapshot, which keeps its revisions and consumers.
// Source and target listen on temporary ports, so that no client sees an incomplete store. The server that the clients
// know keeps JetStream until the target has a leader and the streams at rest, and core NATS until the end.

import { rename } from 'node:fs/promises';
import { createServer } from 'node:net';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { diskSpace } from '../../messaging/nats-server/disk-space.ts';
import { syncTree } from '../../messaging/nats-server/durable-file.ts';
import { exponential, retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { closeStore } from '../nats-server/close-store.ts';
import { type NatsServer, serverPaths, startNatsServer } from '../nats-server/index.ts';
import { readKeyFiles, saveKeyFiles } from '../nats-server/key-files.ts';
import { usableCheckpoint } from '../store/checkpoint.ts';
import { compareReplicas } from '../store/comparison.ts';
import {
  checkCopy,
  checkHasRoom,
  checkIsComplete,
  copyStreams,
  failedCopy,
  streamsAtRest,
  streamsOnDisk,
  unchangedIn,
} from '../store/copy.ts';
import { StoreAccounts, type StoredStream } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import { describeDamage } from '../store/replica-damage.ts';
import { withScratchDirectory } from '../store/scratch-directory.ts';
import {
  type ClusterMember,
  type Membership,
  ownEntry,
  replicasFor,
  routeAdvice,
  writeMembership,
} from './list.ts';
import { unlessRefused } from './list-store.ts';
import { copyTimeMs, raiseReplicas } from './replication.ts';
import { memberServerOptions } from './server-options.ts';
import { changeStore, startPrevious } from './store-change.ts';

const ELECTION_MS = 30_000;
/** A request that arrives during the election gets no reply, so the first ones are given up early. */
const electionTimeoutMs = exponential(250, 3_000);

/**
 * `membership` has the joining member in its list. After an error, the standalone store is unchanged. In both cases,
 * the caller then starts the server, which adopts or replaces `running`.
 */
export async function grow(store: PrivateStore, membership: Membership, running: NatsServer): Promise<void> {
  const { directory, cluster, clock } = store;
  const grown = { ...membership, replicated: true };
  await checkRoutePort(ownEntry(membership)!);
  await withScratchDirectory(store, async (next) => {
    await saveKeyFiles(next, readKeyFiles(directory));
    const clustered = await startNatsServer({
      ...memberServerOptions(directory, cluster, grown),
      directory: next,
      clock,
      port: 'free',
      trust: { cluster, members: [] },
      maintenance: true,
    });
    await using target = new StoreAccounts(store, [clustered.url]);
    await checkIsEmpty(store, target, grown.list.members);
    const replicas = replicasFor(grown.list);
    const early = await copyAhead(store, running, target, replicas);
    const memoryStreams = await streamsInMemory(store, running);
    await closeStore(running, directory, clock);
    await changeStore(store, async (previous) => {
      const standalone = await startPrevious(store);
      {
        await using source = new StoreAccounts(store, [standalone.url]);
        await checkIsIntact(store, await source.admin('Cluster'), previous);
        const streams = await source.inventory(1);
        checkIsComplete(directory, streamsOnDisk(previous), streams);
        const kept = await keepUnchanged(target, early, streams);
        const rest = streams.filter((stream) => !kept.includes(stream));
        checkHasRoom(rest, diskSpace(directory).freeBytes);
        for (const stream of memoryStreams) await createEmpty(store, target, stream);
        await copyStreams(rest, source, target);
        await replicate(store, target, streams, replicas);
      }
      await target[Symbol.asyncDispose]();
      await Promise.all([standalone.stop(), clustered.stop()]);
      await rename(serverPaths(next).store, serverPaths(directory).store);
      await syncTree(serverPaths(directory).store);
      await writeMembership(directory, grown);
    });
  });
}

/** Copies the large streams that are at rest, such as the kept images, while the clients still have JetStream. */
async function copyAhead(
  store: PrivateStore,
  running: NatsServer,
  target: StoreAccounts,
  replicas: number,
): Promise<StoredStream[]> {
  await using source = new StoreAccounts(store, [running.url]);
  const all = await source.inventory(1);
  const streams = streamsAtRest(all, store.clock.now());
  if (streams.length === 0) return [];
  checkHasRoom(all, diskSpace(store.directory).freeBytes);
  await copyStreams(streams, source, target);
  // A client may have changed one since the inventory, so only the later comparison says whether the copy counts.
  await untilReplicated(store, target, streams, replicas);
  return streams;
}

/** Deletes each early copy whose stream has changed or is gone. Resolves to the streams that need no other copy. */
async function keepUnchanged(
  target: StoreAccounts,
  early: readonly StoredStream[],
  streams: readonly StoredStream[],
): Promise<StoredStream[]> {
  const kept: StoredStream[] = [];
  for (const copied of early) {
    const same = unchangedIn(streams, copied);
    if (same) kept.push(same);
    else await (await target.admin(copied.account)).deleteIfExists(copied.name, ELECTION_MS);
  }
  return kept;
}

/** They are created again, empty. */
async function streamsInMemory(store: PrivateStore, { url }: NatsServer): Promise<StoredStream[]> {
  await using accounts = new StoreAccounts(store, [url]);
  return (await accounts.inventory(1)).filter(({ config }) => config.storage === 'memory');
}

/** Waits for a leader. After a crash during a copy, the joining member still has a part of it, and must start anew. */
async function checkIsEmpty(
  { clock }: PrivateStore,
  target: StoreAccounts,
  members: readonly ClusterMember[],
): Promise<void> {
  const existing = await retry(unlessRefused(clock, ELECTION_MS), undefined, (attempt) =>
    target.streamNames(electionTimeoutMs(attempt)),
  ).catch((cause: unknown) => {
    throw new TroupeError('UNAVAILABLE', `the NATS servers elected no leader: ${routeAdvice(members)}`, {
      cause,
    });
  });
  if (existing.length > 0)
    throw new TroupeError('SETUP', 'the copy of the store was interrupted. Nothing was lost: join again');
}

/** Creating a stream is idempotent, so this also waits until the leader can place one. */
async function createEmpty(
  { clock }: PrivateStore,
  target: StoreAccounts,
  stream: StoredStream,
): Promise<void> {
  const admin = await target.admin(stream.account);
  await retry(unlessRefused(clock, ELECTION_MS), undefined, async () => {
    await admin.create(stream.config);
    for (const consumer of stream.consumers) await admin.saveConsumer(stream.name, consumer);
  }).catch(failedCopy(stream));
}

/**
 * A restore puts a stream on either member. So each gets a replica on both, even if its object will ask for one, and a
 * join that fails later leaves the first member with all data.
 */
async function replicate(
  store: PrivateStore,
  target: StoreAccounts,
  streams: readonly StoredStream[],
  replicas: number,
): Promise<void> {
  // The consumers of a restored stream are assigned after the restore has been confirmed.
  const verify = () =>
    retry(unlessRefused(store.clock, ELECTION_MS), undefined, async () =>
      checkCopy(streams, await target.inventory(replicas)),
    );
  await verify();
  await untilReplicated(store, target, streams, replicas);
  await verify();
}

async function untilReplicated(
  store: PrivateStore,
  target: StoreAccounts,
  streams: readonly StoredStream[],
  replicas: number,
): Promise<void> {
  await retry(unlessRefused(store.clock, copyTimeMs(streams)), undefined, async () => {
    // A Raft log in memory would be lost in the restart that follows.
    const pending = await raiseReplicas(store, target, replicas, ({ config }) => config.storage === 'file');
    if (pending.length > 0) throw new TroupeError('TIMEOUT', `not replicated: ${pending.join(', ')}`);
  });
}

/** A snapshot copies the files as they are, so both members would have the damage. */
async function checkIsIntact(
  { cluster, clock }: PrivateStore,
  admin: NatsAdmin,
  directory: string,
): Promise<void> {
  const expected = await usableCheckpoint(directory, cluster);
  const { verdicts } = await compareReplicas({ admin, clock }, streamName(cluster), { expected });
  const { damage } = verdicts[0]!;
  if (!damage) return;
  const fix = 'Restore a backup on the first member, and join again';
  throw new TroupeError('SETUP', `the store is damaged: ${describeDamage(damage)}. ${fix}`);
}

/**
 * nats-server greets clients before it opens its route port, so its start can seem to succeed although that is taken.
 */
function checkRoutePort({ address, routePort }: ClusterMember): Promise<void> {
  return new Promise((resolve, reject) => {
    const probe = createServer((socket) => socket.destroy());
    probe.once('error', ({ code }: NodeJS.ErrnoException) => {
      const text = `cannot listen on route port ${routePort} of ${address}: address already in use`;
      if (code === 'EADDRINUSE') reject(new TroupeError('SETUP', text));
      else resolve();
    });
    probe.listen(routePort, address, () => probe.close(() => resolve()));
  });
}
