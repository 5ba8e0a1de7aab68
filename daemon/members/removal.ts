// Removes a member: hands over the streams that depend on it, takes it off the list, and waits until the remaining
// members have removed its Raft peer.

import { dirname } from 'node:path';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { directoryFlag } from '../printed-command.ts';
import { describeStream, StoreAccounts } from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { handOver } from './hand-over.ts';
import { type ClusterHealth, checkQuorum, isHealthy, verifiedHealth } from './health.ts';
import { type ClusterMember, type Membership, quorumOf, serverUrls, urlOf, withRemoved } from './list.ts';
import { connectAdmin, readList, unlessRefused, writeList } from './list-store.ts';
import { stalePeers } from './replication.ts';

const ELECTION_MS = 20_000;
const REMOVAL_MS = 60_000;

/**
 * Can be repeated after an interruption. A member that does not respond may have the only replica of the streams that
 * are offline. Unless `acceptedLosses` has them all, this changes nothing, and resolves to them.
 * Errors: `NOT_FOUND`; `SETUP` if the cluster would lose its quorum, or a stream cannot be handed over.
 */
export async function removeMember(
  store: PrivateStore & { readonly signal: AbortSignal },
  membership: Membership,
  name: string,
  acceptedLosses: readonly string[] = [],
): Promise<string[]> {
  const { cluster } = store;
  let offline: string[] = [];
  const list = await retry(unlessRefused(store.clock, ELECTION_MS), store.signal, async () => {
    offline = [];
    await checkQuorum(store, membership);
    await using admin = await connectAdmin(store, serverUrls(membership));
    const stored = (await readList(admin, cluster))!;
    const member = stored.list.members.find((one) => one.name === name);
    if (!member && stored.list.removed.some((one) => one.name === name)) return stored.list;
    if (!member) throw new TroupeError('NOT_FOUND', `members "${name}" not found`);
    const { members } = await checkRemoval(store, { ...membership, ...stored }, member);
    const running = members.filter((one) => one.store !== 'unreachable').map((one) => one.member);
    await using accounts = new StoreAccounts(store, running.map(urlOf));
    if (running.includes(member)) await handOver(store, accounts, member, running.length);
    else
      offline = (await accounts.offlineStreams(await accounts.inventory(running.length))).map(describeStream);
    if (offline.some((stream) => !acceptedLosses.includes(stream))) return undefined;
    const without = withRemoved(stored.list, [member.server], 'it was removed');
    await writeList(admin, cluster, { ...stored, list: without });
    return without;
  });
  if (!list) return offline;
  await retry(unlessRefused(store.clock, REMOVAL_MS), store.signal, async () => {
    // One more reply than expected, so that a removed server that still runs is seen.
    await using system = await connectAdmin(store, list.members.map(urlOf), 'system');
    const servers = await system.servers(list.members.length + 1);
    const isRunning = servers.some((server) => list.removed.some((one) => one.server === server.name));
    if (isRunning || stalePeers(servers, list)?.length !== 0)
      throw new TroupeError(
        'TIMEOUT',
        `the NATS servers have not removed "${name}" yet: run this command again`,
      );
  });
  return [];
}

async function checkRemoval(
  store: PrivateStore,
  membership: Membership,
  member: ClusterMember,
): Promise<ClusterHealth> {
  const refuse = (why: string) => new TroupeError('SETUP', `cannot remove member "${member.name}": ${why}`);
  if (member.server === membership.self)
    throw refuse('it is this machine. Run the command on a member that stays');
  const health = await verifiedHealth(store, membership);
  const rest = health.members.filter((one) => one.member.server !== member.server);
  if (rest.length < 2)
    throw refuse(
      `replication needs two members. Stop it and run ` +
        `"troupe member reset${directoryFlag(dirname(store.directory))}" here, or add a member first`,
    );
  if (!health.hasQuorum) throw new TroupeError('UNAVAILABLE', 'the NATS servers have no leader');
  const healthy = rest.filter(isHealthy);
  const copies = healthy.filter((one) => one.store !== 'none');
  if (healthy.length >= quorumOf(rest.length) && copies.length >= 2) return health;
  const others = rest.filter((one) => !healthy.includes(one));
  const causes = others.map((one) => `"${one.member.name}" is ${one.store}`);
  const text = `the cluster would lose quorum, because ${causes.join(' and ')}`;
  // A member that is behind or damaged may recover within the retries.
  if (others.some((one) => one.store === 'unreachable')) throw refuse(text);
  throw new TroupeError('UNAVAILABLE', refuse(text).message);
}
