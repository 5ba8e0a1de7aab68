// Measures how long it takes to detect a lost node and to evict its pod, compared with the configured timeouts. The
// timeouts are a twentieth of Kubernetes': 2 s without a heartbeat instead of 40 s, 0.25 s to settle, and 0.5 s between
// node evictions. The pod tolerates the taint for one second.
import { performance } from 'node:perf_hooks';
import { startHost } from '../actors/host.ts';
import { EVICTION_RATE_LIMITS } from '../actors/node/zones.ts';
import { clientOf } from '../client/index.ts';
import { type SimulatedNode, startSimulatedNode } from '../library/simulated-node.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import { type Figure, quantile } from './figures.ts';
import { CLUSTER, openTestbed } from './testbed.ts';

const NODES = 3;
const LOSSES = 20;
const SCALE = 20;
const LIMITS = {
  silentMs: 40_000 / SCALE,
  settleMs: EVICTION_RATE_LIMITS.settleMs / SCALE,
  evictEveryMs: EVICTION_RATE_LIMITS.evictEveryMs / SCALE,
  checkMs: 1_000 / SCALE,
};
const TOLERATION_SECONDS = 1;

/** `node-lost` and `node-evicted`: p50 and max over 20 node failures. Baseline: the configured timeouts. */
export async function nodeLoss(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  const world = await testbed.connect('host');
  const host = await startHost({ world, cluster: CLUSTER, name: 'h1', liveness: LIMITS });
  const shards = host.kernel.limits.shards;
  const { bus, clock, random } = await testbed.connect('watcher');
  const client = clientOf({ bus, clock, random, cluster: CLUSTER });
  const heartbeats = new Map<string, number>();
  bus.subscribe(subjectsOf(CLUSTER).beats, ({ subject }) => {
    heartbeats.set(subject.slice(subject.lastIndexOf('.') + 1), performance.now());
  });
  const nodes = new Map<string, SimulatedNode>();
  const start = async (node: string) => {
    const machine = nodes.get(node)?.machine;
    const started = await startSimulatedNode({
      world: await testbed.connect(`${node}-${random.uuid()}`),
      cluster: CLUSTER,
      node,
      shards,
      machine,
    });
    nodes.set(node, started);
    await started.agent.ready;
  };
  for (let index = 0; index < NODES; index += 1) await start(`n${index}`);
  const lost: number[] = [];
  const evicted: number[] = [];
  for (let loss = 0; loss < LOSSES; loss += 1) {
    const node = `n${loss % NODES}`;
    const name = `p${loss}`;
    const key = 'node.kubernetes.io/unreachable';
    const tolerations = [
      { key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: TOLERATION_SECONDS },
    ];
    await client.create({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name },
      spec: { nodeName: node, tolerations, containers: [{ name: 'main', image: 'nginx' }] },
    });
    await client.pod(name).until(({ status }) => status?.phase === 'Running', { withinMs: 30_000 });
    await using facts = client.facts();
    await nodes.get(node)!.agent.stop({ leavePods: true });
    for await (const { type } of facts) {
      if (type.endsWith('.silent')) lost.push(performance.now() - heartbeats.get(node)!);
      if (!type.endsWith('.evicted')) continue;
      evicted.push(performance.now() - heartbeats.get(node)!);
      break;
    }
    await start(node);
    await client.pod(name).untilGone({ withinMs: 60_000 });
  }
  await host.stop();
  const configuredMs = LIMITS.silentMs + LIMITS.settleMs + TOLERATION_SECONDS * 1_000;
  return [
    { name: 'node-lost-p50', value: quantile(lost, 0.5), unit: 'ms', baseline: LIMITS.silentMs },
    { name: 'node-lost-max', value: Math.max(...lost), unit: 'ms', baseline: LIMITS.silentMs },
    { name: 'node-evicted-p50', value: quantile(evicted, 0.5), unit: 'ms', baseline: configuredMs },
    { name: 'node-evicted-max', value: Math.max(...evicted), unit: 'ms', baseline: configuredMs },
  ];
}
