// Rebuilds a damaged replica: with its server stopped, the stream's files and Raft log are moved away, and NATS then
// copies the stream from the leader. The server keeps its name, its term and vote, and its other streams.
//
// An empty log votes for any candidate, including one that lacks writes which this replica had acknowledged. So a
// rebuild starts only when the other replicas are known to have those writes, and its source has been read whole.
import { existsSync, readFileSync } from 'node:fs';
import { copyFile, cp, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ServerState } from '../../messaging/nats/admin.ts';
import { compareVersions, supports } from '../../messaging/nats/features.ts';
import { findServer, natsServerVersion } from '../../messaging/nats-server/binary.ts';
import { syncPath } from '../../messaging/nats-server/durable-file.ts';
import { serverPaths, writePrivate } from '../nats-server/index.ts';
import { checkpointPath, REPLICA_CHECKPOINT } from '../store/checkpoint.ts';
import { compareReplicas } from '../store/comparison.ts';
import { type PrivateStore, raftFolder, streamFolder } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import { surveyMembers } from './health.ts';
import { type Membership, nameOf, otherMembers, urlOf } from './list.ts';
import { connectAdmin } from './list-store.ts';
import { isServer, metaLeader } from './replication.ts';
import { checkSource, type SourceRequest } from './source-check.ts';
import { readStoppedReplicas } from './stopped-replica.ts';

/** Each server takes a snapshot of the meta group once a minute. */
export const META_REPLAY = { safeFrom: '2.12.3', snapshotMs: 70_000 };
const TERM_AND_VOTE = 'tav.idx';
/** The Raft group that assigns the streams to servers. */
export const META_GROUP = '_meta_';

/** Holds a damaged replica until the rebuilt one is verified. It is on the store's filesystem. */
export const damagedFolder = ({ directory }: PrivateStore, stream: string): string =>
  join(serverPaths(directory).store, 'damaged', stream);

/** The folder of the old files, if an unfinished rebuild of the objects has not copied as much as they have. */
export async function filesBeforeRebuild(
  store: PrivateStore,
  membership: Membership,
): Promise<string | undefined> {
  const folder = damagedFolder(store, streamName(store.cluster));
  if (!existsSync(folder)) return undefined;
  const [old] = await readStoppedReplicas(store, membership, folder);
  const [rebuilt] = await readStoppedReplicas(store, membership);
  return old!.replica.last > rebuilt!.replica.last ? folder : undefined;
}

/** For a reset, while the server is stopped. If the reset fails, the next start finds the same damage again. */
export async function abandonRebuild(store: PrivateStore, membership: Membership): Promise<void> {
  const [old, current] = [await filesBeforeRebuild(store, membership), await streamFolder(store)];
  if (!old || !current) return;
  await rm(join(current, 'msgs'), { recursive: true, force: true });
  await cp(join(old, 'msgs'), join(current, 'msgs'), { recursive: true });
}

const groupsPath = ({ directory }: PrivateStore): string => join(directory, 'raft-groups.json');

function savedGroups(store: PrivateStore): Record<string, string | undefined> {
  try {
    return JSON.parse(readFileSync(groupsPath(store), 'utf8'));
  } catch {
    return {};
  }
}

/** A server that has had no route since its start does not report its Raft groups, so each member saves the names. */
export function saveGroup(store: PrivateStore, stream: string, group: string | undefined): void {
  const saved = savedGroups(store);
  if (group && saved[stream] !== group)
    writePrivate(groupsPath(store), JSON.stringify({ ...saved, [stream]: group }));
}

/**
 * Call while the server is stopped. Resolves to the reason if the replica cannot be rebuilt yet; nothing is changed
 * then. Errors: those of the other servers.
 */
export async function startRebuild(
  store: PrivateStore,
  membership: Membership,
  request: SourceRequest,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { stream, reached } = request;
  // A replica that is itself being rebuilt may need this server's vote before it receives anything.
  const holders = holdersOf(await surveyOthers(store, membership), stream).filter(
    ({ state }) => state?.last_seq,
  );
  const [first] = holders;
  if (!first) return 'no other member that has a replica responds';
  const { num_replicas: replicas } = first.config;
  const hasLogs = (await raftFolder(store, META_GROUP)) !== undefined;
  if (holders.length < replicas - 1) {
    // The member that does not respond may be waiting for a rebuild too.
    const isSafe =
      holders.every(({ version }) => supports(version, 'emptyVotes')) &&
      holders.some(({ state }) => state && state.last_seq >= reached) &&
      hasLogs;
    if (!isSafe) return 'another member that has a replica does not respond, and may have newer writes';
  }
  // With two replicas, every acknowledged write is on both, but the other may apply the last ones only with a quorum.
  const applied = replicas > 2 ? reached : Math.min(reached, first.state!.last_seq);
  const source = otherMembers(membership).find(({ server }) => server === first.server)!;
  const obstacle = await (holders.length > 1
    ? checkOtherReplicas(store, membership, request)
    : checkSource(store, source, { ...request, reached: applied }, signal));
  if (obstacle) return obstacle;
  const reported = holders.find(({ cluster }) => cluster?.raft_group)?.cluster?.raft_group;
  const group = reported ?? savedGroups(store)[stream];
  const isKnown =
    reported !== undefined || (group !== undefined && (await raftFolder(store, group)) !== undefined);
  if (!isKnown && hasLogs) return "no member reports the stream's Raft group";
  // The log goes first: after a crash in between, the next start finds the same damage, and continues.
  if (group) await removeLog(store, group);
  await moveAway(store, stream);
  return undefined;
}

/**
 * Returns a function like {@link startRebuild}, for the log of the meta group. The streams stay.
 *
 * An empty log receives the leader's entries since its last snapshot. An older server applies each of them again, so a
 * deletion would erase a later stream of the same name, which may be the only copy. It therefore waits until the others
 * have taken a snapshot, which covers every entry that it had applied.
 */
export function metaRebuild(store: PrivateStore, membership: Membership): () => Promise<string | undefined> {
  let seen: { readonly names: string; readonly sinceMs: number } | undefined;
  return async () => {
    const servers = await surveyOthers(store, membership);
    const [names, now] = [
      servers
        .map(({ name }) => name)
        .sort()
        .join(),
      store.clock.monotonic(),
    ];
    if (seen?.names !== names) seen = { names, sinceMs: now };
    const isSafe = otherMembers(membership).length === 1 ? servers.length === 1 : metaLeader(servers);
    if (!isSafe) return 'the other members have no quorum';
    const version = await natsServerVersion(findServer(store.environment ?? process.env));
    if (compareVersions(version, META_REPLAY.safeFrom) < 0 && now - seen.sinceMs < META_REPLAY.snapshotMs)
      return 'the other members compact their logs first, which takes about a minute';
    await removeLog(store, META_GROUP);
    return undefined;
  };
}

const surveyOthers = (store: PrivateStore, membership: Membership): Promise<ServerState[]> =>
  surveyMembers(store, { ...membership, list: { ...membership.list, members: otherMembers(membership) } });

/** What each server that has a replica of the stream reports about it. */
export function holdersOf(servers: readonly ServerState[], stream: string) {
  return servers.flatMap(({ name, version, streams }) =>
    streams.filter(({ config }) => config.name === stream).map((own) => ({ ...own, server: name, version })),
  );
}

/** The others have elected a leader without this member, and have both caught up with it. Its replica is the source. */
async function checkOtherReplicas(
  store: PrivateStore,
  membership: Membership,
  { stream, expected }: SourceRequest,
): Promise<string | undefined> {
  const urls = otherMembers(membership).map(urlOf);
  await using admin = await connectAdmin(store, urls);
  await using system = await connectAdmin(store, urls, 'system');
  const access = { admin, system, clock: store.clock };
  const { leader, verdicts } = await compareReplicas(access, stream, { expected, down: [membership.self] });
  const others = verdicts.filter(({ server }) => !isServer(server, membership.self));
  const behind = others.find(({ state }) => state === 'behind');
  if (behind) return `member "${nameOf(membership, behind.server)}" is behind`;
  const intact = others.filter(({ state }) => state === 'intact').map(({ server }) => server);
  if (intact.length === 0) return 'the other replicas are damaged too';
  if (intact.includes(leader)) return undefined;
  await admin.stepDown(stream, intact[0]!);
  return `member "${nameOf(membership, leader)}" leads with a damaged replica`;
}

async function moveAway(store: PrivateStore, stream: string): Promise<void> {
  const messages = await streamFolder(store, stream);
  if (!messages) return;
  const original = damagedFolder(store, stream);
  // An earlier rebuild was not verified. Either copy may have more of the data, so the first and the latest are kept.
  const kept = existsSync(original) ? join(original, 'latest') : original;
  await rm(kept, { recursive: true, force: true });
  await mkdir(dirname(kept), { recursive: true, mode: 0o700 });
  const checkpoint = checkpointPath(store.directory);
  if (existsSync(checkpoint)) await copyFile(checkpoint, join(messages, REPLICA_CHECKPOINT));
  await rename(messages, kept);
  await syncPath(dirname(kept));
  await syncPath(dirname(messages));
}

async function removeLog(store: PrivateStore, group: string): Promise<void> {
  const log = await raftFolder(store, group);
  if (!log) return;
  for (const name of await readdir(log))
    if (name !== TERM_AND_VOTE) await rm(join(log, name), { recursive: true });
  await syncPath(log);
}
