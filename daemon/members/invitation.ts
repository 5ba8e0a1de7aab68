// Prepares a cluster for another member: records the inviting member's flags in the member list. A standalone cluster
// first creates the list.

import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { settingsForMember } from '../join/inherited-settings.ts';
import { storeKey } from '../nats-server/encryption.ts';
import type { NatsServer } from '../nats-server/index.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { type Membership, serverUrls, writeMembership } from './list.ts';
import { connectAdmin, readList, writeList } from './list-store.ts';
import { createRouteKey, newMember } from './server-options.ts';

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
    ...settingsForMember(plan),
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
  const updated = JSON.parse(JSON.stringify({ ...list, ...settingsForMember(plan) })) as typeof list;
  if (!sameJson(updated, list)) await writeList(admin, store.cluster, { list: updated, revision });
}
