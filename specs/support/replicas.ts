// Waits until every server of a NATS cluster has applied its streams. The leader's `current` flag is not enough: it
// covers only the Raft log, and stays set for a restarted replica of an idle in-memory stream.
import { connect, type NatsConnection } from '@nats-io/transport-node';
import type { NatsCluster } from '../../daemon/nats-server/index.ts';
import { until } from './real-cluster.ts';

interface Replica {
  readonly group: string;
  readonly state: string;
  readonly committed: number;
  readonly applied: number;
  readonly paused?: boolean;
  readonly catching_up?: boolean;
}

/** Each of the `streams` has a leader, and every replica has applied what that leader had committed. */
export async function untilReplicated(
  cluster: NatsCluster,
  streams: number,
  withinMs: number,
): Promise<void> {
  const system = await connect({ servers: [...cluster.urls], ...cluster.system });
  const targets = new Map<string, number>();
  let replicas: Replica[] = [];
  const check = async () => {
    replicas = await replicasOf(system, cluster.servers.length);
    const leaders = replicas.filter(({ state }) => state === 'LEADER');
    for (const { group, committed } of leaders) if (!targets.has(group)) targets.set(group, committed);
    const ready = replicas.filter(
      ({ group, applied, paused, catching_up }) =>
        !paused && !catching_up && applied >= Math.max(1, targets.get(group) ?? Number.POSITIVE_INFINITY),
    );
    return (leaders.length === streams && ready.length === streams * cluster.servers.length) || undefined;
  };
  try {
    await until('every replica has caught up', check, withinMs);
  } catch (error) {
    throw new Error([error, ...replicas.map((replica) => JSON.stringify(replica))].join('\n'));
  } finally {
    await system.close();
  }
}

/** Returns each server's report on its own stream replicas. */
async function replicasOf(system: NatsConnection, servers: number): Promise<Replica[]> {
  const replies = await system.requestMany('$SYS.REQ.SERVER.PING.RAFTZ', JSON.stringify({ account: '$G' }), {
    strategy: 'count',
    maxMessages: servers,
    maxWait: 2_000,
  });
  const replicas: Replica[] = [];
  for await (const reply of replies) {
    const groups = reply.json<{ data?: Record<string, Record<string, Replica>> }>().data?.$G ?? {};
    for (const [group, replica] of Object.entries(groups))
      if (group.startsWith('S-')) replicas.push({ ...replica, group });
  }
  return replicas;
}
