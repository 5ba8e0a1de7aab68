// The health of each member, from what the NATS servers report about themselves, which needs no quorum, and from a
// comparison of their replicas.
import type { ServerState } from '../../messaging/nats/admin.ts';
import { JetStreamError } from '../../messaging/nats/jetstream-errors.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { usableCheckpoint } from '../store/checkpoint.ts';
import { type Comparison, compareReplicas } from '../store/comparison.ts';
import { isUserStream, StoreAccounts, type StoredStream } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import type { Damage } from '../store/replica-damage.ts';
import { holdAdvice, readHold } from './hold.ts';
import { type ClusterMember, type Membership, nameOf, quorumOf, replicasFor, urlOf } from './list.ts';
import { connectAdmin } from './list-store.ts';
import { currentReplicas, metaLeader } from './replication.ts';
import { checkedStreams } from './stopped-replica.ts';

/** `none`: the objects are stored on three other members. `unknown`: they have no leader. */
export type StoreHealth = 'leader' | 'current' | 'behind' | 'damaged' | 'none' | 'unknown' | 'unreachable';

export interface ServerHealth {
  readonly member: ClusterMember;
  readonly version: string | undefined;
  readonly store: StoreHealth;
  readonly damage?: Damage;
}

export const isHealthy = ({ store }: Pick<ServerHealth, 'store'>): boolean =>
  ['leader', 'current', 'none'].includes(store);

export interface ClusterHealth {
  readonly members: readonly ServerHealth[];
  readonly hasQuorum: boolean;
}

/** The servers that can be reached through any member. Empty if none can. */
export async function surveyMembers(store: PrivateStore, { list }: Membership): Promise<ServerState[]> {
  try {
    await using system = await connectAdmin(store, list.members.map(urlOf), 'system');
    return await system.servers(list.members.length);
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE')) return [];
    throw error;
  }
}

/** Errors: `SETUP` if too few members respond. */
export async function checkQuorum(store: PrivateStore, membership: Membership): Promise<void> {
  const { members } = healthOf(store.cluster, membership, await surveyMembers(store, membership));
  const reachable = members.filter((one) => one.store !== 'unreachable').length;
  if (reachable >= quorumOf(members.length)) return;
  const hold = readHold(store.directory);
  const fix =
    hold && !hold.isServerRunning
      ? `on this member, ${hold.description}. ${holdAdvice(hold)}`
      : 'start more members, or run "troupe member reset" on the one that is left';
  throw new TroupeError(
    'SETUP',
    `the cluster has lost quorum (${reachable} of ${members.length} members respond): ${fix}`,
  );
}

/** Like {@link healthOf}, but a member is `leader` or `current` only if its replicas were read and are intact. */
export async function verifiedHealth(store: PrivateStore, membership: Membership): Promise<ClusterHealth> {
  const { directory, cluster, clock } = store;
  const health = healthOf(cluster, membership, await surveyMembers(store, membership));
  if (!health.hasQuorum) return health;
  const isUp = ({ store: state }: ServerHealth) => state !== 'unreachable';
  const urls = health.members.filter(isUp).map(({ member }) => urlOf(member));
  const down = health.members.filter((one) => !isUp(one)).map(({ member }) => member.server);
  try {
    await using admin = await connectAdmin(store, urls);
    await using system = await connectAdmin(store, urls, 'system');
    const comparisons: Comparison[] = [];
    for (const stream of checkedStreams(cluster)) {
      const expected =
        stream === streamName(cluster) ? await usableCheckpoint(directory, cluster) : undefined;
      comparisons.push(await compareReplicas({ admin, system, clock }, stream, { expected, down }));
    }
    return withVerdicts(health, comparisons);
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT') && !(error instanceof JetStreamError)) throw error;
    const members = health.members.map((one) => (isUp(one) ? { ...one, store: 'unknown' as const } : one));
    return { members, hasQuorum: false };
  }
}

export interface StreamAtRisk extends Pick<StoredStream, 'account' | 'name'> {
  /** The running members that have a replica. Empty if the stream is offline. */
  readonly members: readonly string[];
}

/** The users' streams that are offline, or have fewer replicas than the objects. Needs a quorum. */
export async function streamsAtRisk(
  store: PrivateStore,
  membership: Membership,
  { members }: ClusterHealth,
): Promise<StreamAtRisk[]> {
  const urls = members.filter((one) => one.store !== 'unreachable').map(({ member }) => urlOf(member));
  await using accounts = new StoreAccounts(store, urls);
  const inventory = await accounts.inventory(urls.length);
  const fewer = inventory.filter(({ config }) => config.num_replicas < replicasFor(membership.list));
  return [
    ...(await accounts.offlineStreams(inventory)).map((stream) => ({ ...stream, members: [] })),
    ...fewer.map(({ account, name, holders }) => ({
      account,
      name,
      members: holders.map((server) => nameOf(membership, server)).sort(),
    })),
  ].filter(isUserStream);
}

function withVerdicts(health: ClusterHealth, comparisons: readonly Comparison[]): ClusterHealth {
  const members = health.members.map((one): ServerHealth => {
    if (one.store === 'unreachable') return one;
    const own = comparisons
      .flatMap(({ verdicts }) => verdicts)
      .filter(({ server }) => server === one.member.server || server === '');
    const { damage } = own.find((verdict) => verdict.damage) ?? {};
    if (damage) return { ...one, store: 'damaged', damage };
    return own.some(({ state }) => state === 'behind') ? { ...one, store: 'behind' } : one;
  });
  return { ...health, members };
}

/** What the servers report. Pure. */
export function healthOf(
  cluster: string,
  membership: Membership,
  servers: readonly ServerState[],
): ClusterHealth {
  const { list, replicated, self } = membership;
  if (!replicated) {
    const [own] = servers;
    const members = list.members.map((member): ServerHealth => {
      const isUp = member.server === self && own !== undefined;
      return { member, version: isUp ? own.version : undefined, store: isUp ? 'leader' : 'unreachable' };
    });
    return { members, hasQuorum: own !== undefined };
  }
  const led = servers.flatMap(({ name, streams }) =>
    streams.filter((stream) => stream.cluster?.leader === name),
  );
  const objects = led.find(({ config }) => config.name === `KV_${bucketsOf(cluster).objects}`)?.cluster;
  const reachable = list.members.filter(({ server }) => servers.some(({ name }) => name === server));
  const hasQuorum =
    reachable.length >= quorumOf(list.members.length) && metaLeader(servers) !== undefined && !!objects;
  const storeOf = (server: string): StoreHealth => {
    if (!hasQuorum) return 'unknown';
    const held = led.filter(({ cluster: info }) => info!.replicas?.some(({ name }) => name === server));
    if (held.some((stream) => !currentReplicas(stream).includes(server))) return 'behind';
    if (objects!.leader === server) return 'leader';
    return currentReplicas({ cluster: objects }).includes(server) ? 'current' : 'none';
  };
  const members = list.members.map((member): ServerHealth => {
    const version = servers.find(({ name }) => name === member.server)?.version;
    return { member, version, store: version === undefined ? 'unreachable' : storeOf(member.server) };
  });
  return { members, hasQuorum };
}

/** The number of further members that can fail. Each stream has at most three replicas. */
export function failuresTolerated({ members, hasQuorum }: ClusterHealth): number {
  const count = (...states: StoreHealth[]) => members.filter(({ store }) => states.includes(store)).length;
  const spare = count('leader', 'current', 'none') - quorumOf(members.length);
  return hasQuorum ? Math.max(0, Math.min(spare, count('leader', 'current') - 2)) : 0;
}
