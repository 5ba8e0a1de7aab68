// Node lifecycle with real processes: one node with real containers and two simulated nodes, on a real NATS. Short
// grace periods keep the tests fast.

import type { Agent } from '../../actors/node/agent/agent.ts';
import { startSimulatedNode } from '../../library/simulated-node.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { silentTrace } from '../../messaging/system/trace.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { waitLimit } from '../support/load.ts';
import {
  busybox,
  containerPids,
  type RealCluster,
  startRealCluster,
  until,
} from '../support/real-cluster.ts';

const SLEEP = ['sleep', '3600'];

let cluster: RealCluster;
const agents: Agent[] = [];

beforeAll(async () => {
  const flags = ['--node-monitor-grace-period', '5s', '--node-eviction-rate', '10'];
  cluster = await startRealCluster({ runtime: 'containerd', flags });
  for (const node of ['n2', 'n3']) {
    const { bus, store } = cluster.nats;
    const world = { clock: systemClock(), random: systemRandom(), bus, store, trace: silentTrace };
    const { agent } = await startSimulatedNode({ world, cluster: 'spec', node, shards: 64 });
    agents.push(agent);
    await agent.ready;
  }
}, 120_000);

afterAll(async () => {
  for (const agent of agents) await agent.stop({ leavePods: true });
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

const running = (name: string) =>
  cluster.client.pod(name).until((pod) => pod.status?.phase === 'Running', waitLimit(60_000));

async function startOnFirstNode(name: string, more: object = {}, labels: object = {}): Promise<KubeObject> {
  const pod = busybox(name, SLEEP, { nodeName: 'n1', ...more });
  await cluster.client.create({
    ...pod,
    metadata: { ...pod.metadata, labels: labels as Record<string, string> },
  });
  return (await running(name)) as KubeObject;
}

const untilDeleted = (name: string) =>
  until(`pod ${name} is gone`, async () => {
    const { items } = await cluster.client.list('pods');
    return items.some(({ metadata }) => metadata.name === name) ? undefined : true;
  });

const taintsOf = async (name: string): Promise<string[]> => {
  const { spec } = (await cluster.client.get('nodes', name)) as any;
  return (spec.taints ?? []).map(
    ({ key, effect }: any) => `${key.replace('node.kubernetes.io/', '')}:${effect}`,
  );
};

test('a node reports its capacity, its allocatable resources and no pressure conditions', async () => {
  const { status } = (await cluster.client.get('nodes', 'n1')) as any;
  for (const amounts of [status.capacity, status.allocatable]) {
    expect(Object.keys(amounts).sort()).toEqual(['cpu', 'ephemeral-storage', 'memory', 'pods']);
  }
  expect(status.conditions.map(({ type, status: value }: any) => `${type}:${value}`)).toEqual([
    'MemoryPressure:False',
    'DiskPressure:False',
    'PIDPressure:False',
    'Ready:True',
  ]);
});

test('a NoExecute taint evicts a real pod, and can be removed', async () => {
  const { metadata } = await startOnFirstNode('driven');
  expect(await containerPids(cluster.directory, metadata.uid!)).not.toEqual([]);
  expect(await cluster.troupe('taint', 'nodes', 'n1', 'upkeep=now:NoExecute')).toEqual({
    code: 0,
    stdout: 'node/n1 tainted\n',
    stderr: '',
  });
  await untilDeleted('driven');
  expect(await containerPids(cluster.directory, metadata.uid!)).toEqual([]);
  expect((await cluster.troupe('taint', 'nodes', 'n1', 'upkeep-')).stdout).toBe('node/n1 untainted\n');
  await until('no taint is left', async () => ((await taintsOf('n1')).length === 0 ? true : undefined));
}, 60_000);

test('drain respects a PodDisruptionBudget, and empties the node once the budget allows it', async () => {
  await cluster.client.create({
    apiVersion: 'policy/v1',
    kind: 'PodDisruptionBudget',
    metadata: { name: 'web', namespace: 'default' },
    spec: { minAvailable: 1, selector: { matchLabels: { app: 'web' } } },
  });
  for (const name of ['web-1', 'web-2']) await startOnFirstNode(name, {}, { app: 'web' });
  await until('both are counted', async () => {
    const { status } = (await cluster.client.get('pdb', 'web')) as any;
    return status.disruptionsAllowed === 1 ? true : undefined;
  });
  const refused = await cluster.troupe('drain', 'n1', '--force', '--timeout', '2s');
  expect(refused.code).toBe(1);
  expect(refused.stderr).toContain("Cannot evict pod as it would violate the pod's disruption budget.");
  const { items } = await cluster.client.list('pods', { labelSelector: 'app=web' });
  const remaining = items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  expect(remaining).toHaveLength(1);
  const replacement = busybox('web-3', SLEEP);
  await cluster.client.create({
    ...replacement,
    metadata: { ...replacement.metadata, labels: { app: 'web' } },
  });
  expect((await running('web-3')).spec?.nodeName).not.toBe('n1');
  const drained = await cluster.troupe('drain', 'n1', '--force', '--timeout', '40s');
  expect(drained).toMatchObject({ code: 0, stdout: expect.stringContaining('node/n1 drained\n') });
  const left = await cluster.client.list('pods', { fieldSelector: 'spec.nodeName=n1' });
  expect(left.items).toEqual([]);
  expect((await cluster.troupe('uncordon', 'n1')).stdout).toBe('node/n1 uncordoned\n');
  await cluster.client.delete('pods', 'web-3');
}, 90_000);

test('a pod is evicted from a lost node, and its containers are stopped when the node returns', async () => {
  const key = 'node.kubernetes.io/unreachable';
  const tolerations = [{ key, operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 1 }];
  const stale = await startOnFirstNode('stale', { tolerations });
  const kept = await startOnFirstNode('kept');
  const node = await cluster.pidOf('node');
  process.kill(node, 'SIGSTOP');
  try {
    await until('the taints of a lost node', async () =>
      (await taintsOf('n1')).join() === 'unreachable:NoSchedule,unreachable:NoExecute' ? true : undefined,
    );
    await cluster.client
      .pod('stale')
      .until(({ metadata }) => metadata.deletionTimestamp !== undefined, waitLimit(45_000));
    const pod = (await cluster.client.get('pods', 'kept')) as any;
    const ready = pod.status.conditions.find(({ type }: any) => type === 'Ready');
    expect([pod.metadata.deletionTimestamp, ready.status]).toEqual([undefined, 'False']);
    await cluster.client.delete('pods', 'stale', { gracePeriodSeconds: 0 });
    await untilDeleted('stale');
    expect(await containerPids(cluster.directory, stale.metadata.uid!)).not.toEqual([]);
  } finally {
    process.kill(node, 'SIGCONT');
  }
  await until('the stale containers have ended', async () =>
    (await containerPids(cluster.directory, stale.metadata.uid!)).length === 0 ? true : undefined,
  );
  await until('the taints are gone', async () => ((await taintsOf('n1')).length === 0 ? true : undefined));
  await cluster.client
    .pod('kept')
    .until(
      ({ status }: any) => status?.conditions?.find(({ type }: any) => type === 'Ready')?.status === 'True',
      waitLimit(45_000),
    );
  expect(await containerPids(cluster.directory, kept.metadata.uid!)).not.toEqual([]);
}, 120_000);
