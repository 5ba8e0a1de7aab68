// Scheduling on a real nats-server with the CLI: simulated nodes in two zones, pods with placement rules, and `troupe
// why` for pending and running pods.

import { KERNEL_LIMITS } from '../../actors/resources/index.ts';
import { type SimulatedNode, startSimulatedNode } from '../../library/simulated-node.ts';
import { silentTrace, systemClock, systemRandom } from '../../messaging/system/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { PlacementReport } from '../../schemas/placement-report.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';

const ZONE = 'topology.kubernetes.io/zone';
const WITHIN = waitLimit(30_000);

let cluster: RealCluster;
const nodes: SimulatedNode[] = [];

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
  const { bus, store } = cluster.nats;
  const world = { bus, store, clock: systemClock(), random: systemRandom(), trace: silentTrace };
  for (const [index, zone] of ['a', 'a', 'b'].entries()) {
    const node = `z${index}`;
    const labels = { [ZONE]: zone };
    const capacity = { cpuMillis: 2_000, memoryBytes: 4 * 2 ** 30, pods: 10 };
    const { shards } = KERNEL_LIMITS;
    nodes.push(await startSimulatedNode({ world, cluster: 'spec', node, labels, capacity, shards }));
  }
  await Promise.all(nodes.map(({ agent }) => agent.ready));
  const { code, stderr } = await cluster.troupe(
    'patch',
    'node',
    'n1',
    '-p',
    '{"spec":{"unschedulable":true}}',
  );
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
}, 90_000);

afterAll(async () => {
  for (const { agent } of nodes) await agent.stop({ leavePods: true });
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

function podOf(name: string, cpu: string, spec: object = {}): KubeObject {
  const containers = [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }];
  const metadata = { name, namespace: 'default', labels: { app: name.split('-')[0]! } };
  return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { containers, ...spec } } as KubeObject;
}

const isRunning = (pod: { status?: { phase?: string } }) => pod.status?.phase === 'Running';

async function why(name: string): Promise<PlacementReport> {
  const { stdout, stderr } = await cluster.troupe('why', `pod/${name}`, '-o', 'json');
  expect(stderr).toBe('');
  return JSON.parse(stdout) as PlacementReport;
}

test('zone anti-affinity places one pod per zone, and why explains the pending third', async () => {
  const term = { topologyKey: ZONE, labelSelector: { matchLabels: { app: 'far' } } };
  const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } };
  await cluster.client.apply(['far-1', 'far-2'].map((name) => podOf(name, '100m', { affinity })));
  const pods = [];
  for (const name of ['far-1', 'far-2']) pods.push(await cluster.client.pod(name).until(isRunning, WITHIN));
  const zones = pods.map((pod) => (['z0', 'z1'].includes(pod.spec!.nodeName!) ? 'a' : 'b'));
  expect(zones.sort()).toEqual(['a', 'b']);
  await cluster.client.apply(podOf('far-3', '100m', { affinity }));
  await cluster.client
    .pod('far-3')
    .until((pod) => pod.status?.conditions?.[0]?.reason === 'Unschedulable', WITHIN);
  const report = await why('far-3');
  expect(report).toMatchObject({ phase: 'Pending', state: 'unschedulable' });
  expect(report.message).toMatch(
    /^0\/4 nodes are available: 1 node\(s\) were unschedulable, 3 node\(s\) didn't match pod anti-affinity rules\./,
  );
  const reasons = report.nodes.map(({ name, reasons: [reason] }) => `${name}: ${reason}`);
  expect(reasons).toEqual([
    'n1: node(s) were unschedulable',
    "z0: node(s) didn't match pod anti-affinity rules",
    "z1: node(s) didn't match pod anti-affinity rules",
    "z2: node(s) didn't match pod anti-affinity rules",
  ]);
}, 60_000);

test('why prints a table of reasons for a pod that is too large', async () => {
  await cluster.client.apply(podOf('large', '3'));
  await cluster.client
    .pod('large')
    .until((pod) => pod.status?.conditions?.[0]?.reason === 'Unschedulable', WITHIN);
  const { code, stdout } = await cluster.troupe('why', 'pod/large');
  expect(code).toBe(0);
  expect(stdout).toMatch(/^Pod default\/large: Unschedulable: /);
  expect(stdout).toMatch(
    /\nPod default\/large is Pending\.\nPlacement: 0\/4 nodes are available: .*3 Insufficient cpu.*\n\nNODE +FITS +SCORE +WHY\n/,
  );
  expect(stdout).toMatch(/\nz2 +no +- +Insufficient cpu\n/);
  await cluster.client.delete('pods', 'large');
}, 60_000);

test('a spread constraint balances pods across zones, and why shows the decision for a running pod', async () => {
  const constraint = {
    maxSkew: 1,
    topologyKey: ZONE,
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector: { matchLabels: { app: 'even' } },
  };
  const spec = { topologySpreadConstraints: [constraint] };
  const names = ['even-1', 'even-2', 'even-3', 'even-4'];
  await Promise.all(names.map((name) => cluster.client.create(podOf(name, '100m', spec))));
  const pods = [];
  for (const name of names) pods.push(await cluster.client.pod(name).until(isRunning, WITHIN));
  const inA = pods.filter((pod) => pod.spec!.nodeName !== 'z2');
  expect(inA).toHaveLength(2);
  const report = await why('even-1');
  expect(report).toMatchObject({ phase: 'Running', nodeName: pods[0]!.spec!.nodeName });
  expect(report.decided).toMatchObject({ nodes: 4 });
  expect(Object.keys(report.decided!.scores)).toContain(report.nodeName);
  const { stdout } = await cluster.troupe('why', 'even-1');
  expect(stdout).toMatch(
    /^Pod default\/even-1 is Running on z\d\.\nScheduled at 20.*: \d of 4 nodes were feasible/,
  );
}, 60_000);

test('a higher-priority pod preempts another, which gets a Preempted Event', async () => {
  const manifest = (name: string, value: number) => ({
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name },
    value,
  });
  await cluster.client.apply([manifest('low', 10), manifest('high', 1_000)] as never);
  const { stdout: classes } = await cluster.troupe('get', 'pc', '--no-headers', '-o', 'name');
  expect(classes.split('\n').filter((line) => !line.includes('system-'))).toEqual([
    'priorityclass.scheduling.k8s.io/high',
    'priorityclass.scheduling.k8s.io/low',
    '',
  ]);
  // Fills all three nodes, which have two cores each.
  const filling = ['z0', 'z1', 'z2'].map((node) =>
    podOf(`filler-${node}`, '1500m', {
      priorityClassName: 'low',
      terminationGracePeriodSeconds: 1,
      nodeSelector: { 'kubernetes.io/hostname': node },
    }),
  );
  await cluster.client.apply(filling);
  for (const { metadata } of filling) await cluster.client.pod(metadata.name).until(isRunning, WITHIN);
  await cluster.client.apply(podOf('important', '1500m', { priorityClassName: 'high' }));
  const placed = await cluster.client.pod('important').until(isRunning, WITHIN);
  const { items } = await cluster.client.list('pods', { labelSelector: 'app=filler' });
  const left = items.map(({ metadata }) => metadata.name);
  expect(left).toHaveLength(2);
  expect(left).not.toContain(`filler-${placed.spec!.nodeName}`);
  const { stdout } = await cluster.troupe('events', '--for', `pod/filler-${placed.spec!.nodeName}`);
  expect(stdout).toContain(`Preempted by pod ${placed.metadata.uid} on node ${placed.spec!.nodeName}`);
}, 60_000);
