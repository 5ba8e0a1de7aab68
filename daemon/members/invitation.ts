// Prepares a cluster for another member: records the inviting member's flags in the member list. A standalone cluster
// first creates the list.

import { TroupeError } from '../../schemas/errors.ts';
import { storeKey } from '../nats-server/encryption.ts';
import type { NatsServer } from '../nats-server/index.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { type MemberList, type Membership, serverUrls, writeMembership } from './list.ts';
import { connectAdmin, readList, writeList } from './list-store.ts';
import { createRouteKey, newMember } from './server-options.ts';

/** The flags of `troupe up` that configure the whole cluster, and must be the same on every host. */
export const CLUSTER_FLAGS = [
  'nodeMonitorGracePeriod',
  'nodeEvictionRate',
  'historyRetention',
  'historyMaxBytes',
  'factRetention',
  'clusterCidr',
  'serviceClusterIpRange',
  'serviceNodePortRange',
  'loadBalancerPool',
  'maxReplicas',
  'maxClusterPods',
  'terminatedPodGcThreshold',
];

/** Further flags that a joining member inherits, unless it has its own. */
const DEFAULT_FLAGS = [
  'backupInterval',
  'backupRetention',
  'backupDirectory',
  'backupKeys',
  'backupRepositoryConfig',
];

function inheritedFlags({ flags = {}, backups }: ClusterPlan): MemberList['flags'] {
  const names = [...CLUSTER_FLAGS, ...DEFAULT_FLAGS];
  const inherited = Object.fromEntries(Object.entries(flags).filter(([name]) => names.includes(name)));
  return backups && !backups.streams ? { ...inherited, backupStreams: false } : inherited;
}

/** Errors: `CONFLICT` while a member is joining. */
export async function createList(store: PrivateStore, plan: ClusterPlan, server: NatsServer): Promise<void> {
  const { directory, cluster } = store;
  await using admin = await connectAdmin(store, [server.url]);
  const { list: before, revision = 0 } = (await readList(admin, cluster)) ?? {};
  if (before?.members.some(({ joining }) => joining))
    throw new TroupeError('CONFLICT', 'a member is joining: try again when it has finished');
  const self = await newMember(plan.node, plan.listen?.address ?? '127.0.0.1', server.port);
  const list = {
    members: [self],
    removed: before?.removed ?? [],
    flags: inheritedFlags(plan),
    encrypted: storeKey(directory) !== undefined,
  };
  await createRouteKey(directory);
  await writeList(admin, cluster, { list, revision });
  await writeMembership(directory, { self: self.server, replicated: false, list, revision });
}

/** The flags may have changed since the list was created. */
export async function updateFlags(
  store: PrivateStore,
  plan: ClusterPlan,
  membership: Membership,
): Promise<void> {
  await using admin = await connectAdmin(store, serverUrls(membership));
  const { list, revision } = (await readList(admin, store.cluster))!;
  const flags = inheritedFlags(plan);
  if (JSON.stringify(flags) !== JSON.stringify(list.flags))
    await writeList(admin, store.cluster, { list: { ...list, flags }, revision });
}
