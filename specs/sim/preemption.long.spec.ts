// Concurrent preemptors on several hosts evict exactly as many pods as they need, while the victims terminate slowly
// and their Deployments replace them.
import { type Cluster, startCluster } from '../../index.ts';
import { MemoryNetwork } from '../../messaging/memory/network.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';

const SEEDS = Number(process.env.SEEDS ?? 1);
const PRIORITIES = { low: 1, mid: 50, high: 100 };
type App = keyof typeof PRIORITIES;

/** Simulated nodes have 8 CPUs. Containers take from 1 to 19 seconds to stop, or else `termMs`. */
async function start(seed: number, nodes: number, termMs?: number): Promise<Cluster> {
  let started = 0;
  const images = { slow: { run: () => ({ termMs: termMs ?? 1_000 + ((started++ * 7) % 19) * 1_000 }) } };
  // The library has no fault that delays watches, so a spy captures the cluster's network.
  const connect = jest.spyOn(MemoryNetwork.prototype, 'bus');
  const cluster = await startCluster({ time: 'virtual', seed, hosts: 3, nodes, images });
  addLatency(connect.mock.contexts[0] as MemoryNetwork);
  connect.mockRestore();
  for (const [name, value] of Object.entries(PRIORITIES))
    await cluster.apply(
      `{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: ${name}}, value: ${value}}`,
    );
  await cluster.advance('5s');
  return cluster;
}

/** Delays messages, and each host's view, so that hosts plan without seeing each other's nominations. */
function addLatency(network: MemoryNetwork): void {
  const isLate = (share: number) => network.random.next() < share;
  network.faults = {
    onMessage: () => ({ delayMs: isLate(0.4) ? 15 : 1 }),
    onWatch: () => (isLate(0.1) ? { delayMs: 30 } : 'ok'),
  };
}

function deployment(app: App, replicas: number, cpu: string, spec = {}, container = {}): KubeObject {
  const containers = [{ name: 'main', image: 'slow', resources: { requests: { cpu } }, ...container }];
  const template = { metadata: { labels: { app } }, spec: { priorityClassName: app, containers, ...spec } };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: app },
    spec: { replicas, selector: { matchLabels: { app } }, template },
  };
}

async function fill(cluster: Cluster, replicas: number, cpu: string): Promise<void> {
  await cluster.create(deployment('low', replicas, cpu));
  await cluster.advance('10s');
  expect(await running(cluster, 'low')).toHaveLength(replicas);
}

async function running(cluster: Cluster, app: App): Promise<Pod[]> {
  const { items } = await cluster.list('pods', { labelSelector: `app=${app}` });
  return (items as Pod[]).filter((pod) => pod.status?.phase === 'Running' && !pod.metadata.deletionTimestamp);
}

/** Collects the names of the pods that are preempted from now on. */
function victimsIn({ hosts }: Cluster): ReadonlySet<string> {
  const names = new Set<string>();
  hosts[0]!.kernel.view.onChange(
    ({ now }) => {
      const pod = now?.record.object as Pod | undefined;
      if (pod?.status?.conditions?.some(({ reason }) => reason === 'PreemptionByScheduler'))
        names.add(pod.metadata.name);
    },
    ['pods'],
  );
  return names;
}

const byHost = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'high' } } };
const antiAffinity = {
  affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [byHost] } },
};
const spread = { topologySpreadConstraints: [{ ...byHost, maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }] };
const hostPort = { ports: [{ containerPort: 80, hostPort: 8080 }] };

describe.each(Array.from({ length: SEEDS }, (_, seed) => seed))('seed %i', (seed) => {
  // Every node starts with four pods of 2 CPUs.
  test.each([
    { what: 'that need a node each', nodes: 8, high: deployment('high', 6, '6'), placed: 6, evicted: 18 },
    { what: 'that share nodes', nodes: 6, high: deployment('high', 15, '2'), placed: 15, evicted: 15 },
    { what: 'that outnumber the nodes', nodes: 3, high: deployment('high', 9, '6'), placed: 3, evicted: 9 },
    {
      what: 'with anti-affinity',
      nodes: 5,
      high: deployment('high', 7, '2', antiAffinity),
      placed: 5,
      evicted: 5,
    },
    {
      what: 'with a host port',
      nodes: 5,
      high: deployment('high', 7, '2', {}, hostPort),
      placed: 5,
      evicted: 5,
    },
    {
      what: 'with a spread constraint',
      nodes: 4,
      high: deployment('high', 8, '2', spread),
      placed: 8,
      evicted: 8,
    },
  ])('preemptors $what evict $evicted pods', async ({ nodes, high, placed, evicted }) => {
    await using cluster = await start(seed, nodes);
    await fill(cluster, nodes * 4, '2');
    const victims = victimsIn(cluster);
    await cluster.create(high);
    await cluster.advance('45s');
    expect({ placed: (await running(cluster, 'high')).length, evicted: victims.size }).toEqual({
      placed,
      evicted,
    });
  });

  test('a pod that loses its nomination to a higher priority preempts elsewhere at once', async () => {
    await using cluster = await start(seed, 3, 10_000);
    await fill(cluster, 12, '2');
    const victims = victimsIn(cluster);
    await cluster.create(deployment('mid', 1, '8'));
    await cluster.advance('1s');
    await cluster.create(deployment('high', 1, '8'));
    await cluster.advance('1s');
    expect(victims.size).toBe(8);
    await cluster.advance('30s');
    expect([...(await running(cluster, 'mid')), ...(await running(cluster, 'high'))]).toHaveLength(2);
    expect(victims.size).toBe(8);
  });

  test('a host crash during preemption causes no extra evictions', async () => {
    await using cluster = await start(seed, 6);
    await fill(cluster, 24, '2');
    const victims = victimsIn(cluster);
    await cluster.create(deployment('high', 8, '4'));
    await cluster.advance(150 + 30 * (seed % 8));
    await cluster.faults.crashHost('h2');
    await cluster.advance('70s');
    expect(await running(cluster, 'high')).toHaveLength(8);
    expect(victims.size).toBe(16);
  });
});

test('200 preemptors evict 200 pods', async () => {
  await using cluster = await start(0, 16, 3_000);
  await fill(cluster, 256, '500m');
  const victims = victimsIn(cluster);
  await cluster.create(deployment('high', 200, '500m'));
  await cluster.advance('40s');
  expect(await running(cluster, 'high')).toHaveLength(200);
  expect(victims.size).toBe(200);
});
