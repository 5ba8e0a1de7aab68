// Measures the longest waits while one machine grows to three members, and when one of those is lost. The loss is a
// freeze of all its processes, so that no connection closes.
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreAccounts } from '../../daemon/store/inventory.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { type Figure, selected } from '../figures.ts';
import { PodLoad } from '../patterns/pod-load.ts';
import { CLUSTER, terminateChild } from '../testbed.ts';
import { Computer } from './computer.ts';
import { KIND, measureOutage, startReplica } from './load.ts';

/**
 * Besides its host and agent, the victim has nothing, the connections of the callers and of the replica, one of two
 * replicas, or the leaders of all streams.
 */
const ROLES = ['idle', 'connected', 'replica', 'leader'];
/** Before the second round, each nats-server is killed and restarted, so that its clients move to another. */
const ROUNDS = ['fresh', 'shuffled'];
/** Longer than a supervisor takes to notice that its nats-server has exited. */
const RESTART_MS = 2_000;

interface Cluster {
  readonly survivor: Computer;
  readonly victim: Computer;
  /** A service's credential, with which the replicas reach the store through the hosts. */
  readonly creds: string;
  /** They run on the survivor. */
  readonly pods: PodLoad;
}

/** `member-growth`: from the invitation until three members are healthy. */
export async function memberGrowth(): Promise<Figure[]> {
  using first = new Computer('m1');
  using second = new Computer('m2');
  using third = new Computer('m3');
  await first.up();
  const replica = await startReplica({ ...first.target, creds: await first.credentialFor(KIND) });
  const grow = () => first.addMembers([second, third]);
  return await measureOutage('member-growth', first.target, grow).finally(() => terminateChild(replica));
}

/** `member-loss-ROUND-ROLE`. The variables ROUNDS and ROLES select some. */
export async function* memberLoss(): AsyncIterable<Figure> {
  const rounds = selected('ROUNDS', ROUNDS);
  const roles = selected('ROLES', ROLES);
  using pods = new PodLoad();
  using survivor = new Computer('m1');
  using other = new Computer('m2');
  using victim = new Computer('m3');
  await survivor.upWithContainers();
  await survivor.addMembers([other, victim]);
  await survivor.apply(pods.pair(survivor.name));
  const cluster = { survivor, victim, pods, creds: await survivor.credentialFor(KIND) };
  for (const round of rounds) {
    for (const member of round === 'shuffled' ? [survivor, other, victim] : []) {
      member.killServer();
      await sleep(RESTART_MS);
      await survivor.untilMembersAreHealthy();
    }
    for (const role of roles) yield* await measureLoss(`member-loss-${round}-${role}`, role, cluster);
  }
}

async function measureLoss(
  name: string,
  role: string,
  { survivor, victim, creds, pods }: Cluster,
): Promise<Figure[]> {
  const { target } = role === 'connected' ? victim : survivor;
  const count = role === 'replica' ? 2 : 1;
  const replicas = await Promise.all(Array.from({ length: count }, () => startReplica({ ...target, creds })));
  const [, lostReplica] = replicas;
  try {
    await moveLeaders(role === 'leader' ? victim : survivor);
    const freeze = () => {
      victim.signal('SIGSTOP');
      lostReplica?.kill('SIGSTOP');
    };
    return await measureOutage(name, target, freeze, pods);
  } finally {
    lostReplica?.kill('SIGKILL');
    victim.signal('SIGCONT');
    await Promise.all(replicas.map(terminateChild));
    await survivor.untilMembersAreHealthy();
  }
}

/** Makes this member the leader of every stream. */
async function moveLeaders({ paths, server, target }: Computer): Promise<void> {
  const store = { directory: paths.nats, cluster: CLUSTER, clock: systemClock() };
  await using accounts = new StoreAccounts(store, [target.servers]);
  const leadsAll = async () => {
    const others = (await accounts.inventory(3)).filter(({ cluster }) => cluster?.leader !== server);
    for (const { account, name } of others) await (await accounts.admin(account)).stepDown(name, server);
    return others.length === 0;
  };
  const policy = { clock: store.clock, delayMs: 500, withinMs: 60_000 };
  if (!(await poll(policy, undefined, () => leadsAll().catch(() => false))))
    throw new Error(`${server} did not become the leader of all streams`);
}
