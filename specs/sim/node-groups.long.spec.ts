// Groups of simulated nodes, usage over time and Helm's hook pods, in an embedded cluster and in a scenario.
import { always, eventually } from '../../lab/index.ts';
import { startCluster } from '../../library/cluster.ts';
import type { NodeGroup } from '../../library/node-groups.ts';
import { app, object, template } from './support/apps.ts';
import { run } from './support/scenarios.ts';

const GPU = 'example.com/gpu';
const NODES: NodeGroup[] = [
  { count: 2, capacity: { cpu: 2, memory: '4Gi' } },
  {
    name: 'gpu',
    count: 2,
    labels: { pool: 'gpu' },
    taints: [{ key: GPU, effect: 'NoSchedule' }],
    capacity: { [GPU]: 1 },
  },
];
const onGpus = (replicas: number) =>
  app(
    'train',
    replicas,
    { resources: { limits: { [GPU]: '1' } } },
    { tolerations: [{ key: GPU, operator: 'Exists' }] },
  );
const WEB = [
  ...app('web', 1, { resources: { requests: { cpu: '200m' } } }),
  object('autoscaling/v2', 'HorizontalPodAutoscaler', 'web', {
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
    maxReplicas: 10,
    metrics: [
      {
        type: 'Resource',
        resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } },
      },
    ],
    behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
  }),
];

test('an embedded cluster schedules by the sizes, taints and extended resources of its groups', async () => {
  await using cluster = await startCluster({ nodes: NODES, time: 'virtual' });
  await cluster.apply([...onGpus(3), ...app('web', 3, { resources: { requests: { cpu: '2' } } })]);
  await cluster.advance('10s');
  const { items } = await cluster.resource('pods').list();
  expect(items.map(({ metadata, spec }) => `${metadata?.labels?.app} ${spec?.nodeName}`).sort()).toEqual([
    ...['train gpu-1', 'train gpu-2', 'train undefined', 'web n1', 'web n2', 'web undefined'],
  ]);
  expect(await cluster.resource('nodes').get('gpu-2')).toMatchObject({
    metadata: { labels: { pool: 'gpu' } },
    status: { allocatable: { [GPU]: '1' } },
  });
});

test.each([
  [[{ capacity: { gpu: 1 } }], 'options.nodes[0].capacity'],
  [[{ count: 2 }, { name: 'n2' }], 'Duplicate value: "n2"'],
  [[{ taints: [{ key: 'a', effect: 'Never' }] }], 'options.nodes[0].taints[0].effect'],
])('startCluster refuses the nodes %j', async (nodes, message) => {
  await expect(startCluster({ nodes: nodes as never })).rejects.toThrow(message);
});

test('an autoscaler follows the usage of an image, and the pod of a Helm test completes', async () => {
  let cpuMillis = 100;
  await using cluster = await startCluster({
    time: 'virtual',
    images: { web: { run: { usage: () => ({ cpuMillis }) } } },
  });
  const test = { name: 'test', annotations: { 'helm.sh/hook': 'test' } };
  await cluster.apply([
    ...WEB,
    { ...template('test', {}, { restartPolicy: 'Never' }), apiVersion: 'v1', kind: 'Pod', metadata: test },
  ]);
  const replicas = async () => (await cluster.resource('deployments').get('web')).spec?.replicas;
  await cluster.advance('1m');
  expect(await replicas()).toBe(1);
  expect((await cluster.pod('test').get()).status?.phase).toBe('Succeeded');
  cpuMillis = 400;
  await cluster.advance('3m');
  expect(await replicas()).toBe(10);
});

test('a scenario has groups of nodes, and a load that the replicas share', async () => {
  const usage = [{ sharedCpu: '50m' }, { at: '30s', sharedCpu: '400m' }, { at: '4m', sharedCpu: '50m' }];
  const seen = new Set<unknown>();
  const invariants = [
    always('replicas', (cluster) => void seen.add(cluster.get('deployments', 'web')?.spec?.replicas)),
    eventually('scaled down', (cluster) => cluster.list('pods', { selector: 'app=web' }).length === 1),
  ];
  const spec = { cluster: { nodes: NODES, hosts: 1 }, duration: '5m', images: [{ image: 'web', usage }] };
  const { explanation, timeline } = await run([...WEB, ...onGpus(2)], spec, { invariants, record: false });
  expect(explanation).toEqual([]);
  expect(Math.max(...(seen as Set<number>))).toBe(4);
  expect(timeline.pods.flatMap(({ pod, node }) => (pod.includes('train') ? node : [])).sort()).toEqual([
    'gpu-1',
    'gpu-2',
  ]);
});
