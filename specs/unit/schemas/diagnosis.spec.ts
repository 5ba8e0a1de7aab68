// Root causes, found from a Deployment or Service of a simulated cluster, by the library, the dashboard and the lab.

import { type Cluster, startCluster } from 'troupe';
import { explain } from '../../../client/causes.ts';
import { Feed } from '../../../dashboard/server/feed.ts';
import { runSeed } from '../../../lab/index.ts';
import { isFailure } from '../../../schemas/diagnosis/diagnose.ts';
import { diagnoseLive } from '../../support/diagnose-live.ts';
import { natsObject } from '../../support/jetstream-objects.ts';
import { troupeScenario } from '../../support/troupe-scenario.ts';

const object = (apiVersion: string, kind: string, name: string, more: object) => ({
  apiVersion,
  kind,
  metadata: { name },
  ...more,
});
const app = (name: string, container: object = {}, spec: object = {}) =>
  object('apps/v1', 'Deployment', name, {
    spec: {
      selector: { matchLabels: { app: name } },
      template: {
        metadata: { labels: { app: name } },
        spec: { containers: [{ name: 'main', image: 'web', ...container }], ...spec },
      },
    },
  });
const service = (name: string, app: string, targetPort: string | number = 80) =>
  object('v1', 'Service', name, { spec: { selector: { app }, ports: [{ port: 80, targetPort }] } });
const mounting = (source: object) =>
  [{ volumeMounts: [{ name: 'v', mountPath: '/v' }] }, { volumes: [{ name: 'v', ...source }] }] as const;
const probe = { exec: { command: ['false'] }, periodSeconds: 2 };
const images = {
  web: { run: { exec: () => ({ exitCode: 1 }) } },
  absent: { exists: false },
  hungry: { run: { exitAfterMs: 500, isOutOfMemory: true } },
  broken: { run: { exitAfterMs: 500, exitCode: 3 } },
};

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ time: 'virtual', seed: 1, nodes: 1, images });
  const claim = {
    storageClassName: 'fast',
    accessModes: ['ReadWriteOnce'],
    resources: { requests: { storage: '1Gi' } },
  };
  await cluster.apply([
    object('v1', 'ResourceQuota', 'cpu', { spec: { hard: { 'requests.example.dev/gpu': '1' } } }),
    object('v1', 'PersistentVolumeClaim', 'data', { spec: claim }),
    app('fine'),
    app('stuck'),
    app('secret', ...mounting({ secret: { secretName: 'serving-cert' } })),
    app('claim', ...mounting({ persistentVolumeClaim: { claimName: 'data' } })),
    app('key', { env: [{ name: 'A', valueFrom: { configMapKeyRef: { name: 'settings', key: 'a' } } }] }),
    app('quota', { resources: { limits: { 'example.dev/gpu': '2' } } }),
    app('big', { resources: { requests: { cpu: '100' } } }),
    app('oom', { image: 'hungry', resources: { limits: { memory: '64Mi' } } }),
    app('crash', { image: 'broken' }),
    app('liveness', { livenessProbe: probe, readinessProbe: probe }),
    app('readiness', { readinessProbe: probe }),
    service('typo', 'fnie'),
    service('port', 'fine', 'htpp'),
    service('down', 'oom'),
  ]);
  await cluster.advance('10s');
  await cluster.apply(app('stuck', { image: 'absent' }));
  await cluster.advance('1m');
});
afterAll(() => cluster.close());

async function chainOf(kind: string, name: string, on = cluster) {
  const read = async (listed: string, namespace: string) =>
    ['Secret', 'PodMetrics'].includes(listed) ? undefined : (await on.list(listed, { namespace })).items;
  return diagnoseLive(await on.get(kind, name), read);
}

test.each([
  ['deploy', 'stuck', 'Pod', 'ImagePullFailed', 'absent'],
  ['deploy', 'secret', 'Pod', 'FailedMount', 'serving-cert'],
  ['deploy', 'claim', 'PersistentVolumeClaim', 'StorageClassNotFound', '"fast"'],
  ['deploy', 'key', 'Pod', 'CreateContainerConfigError', 'settings'],
  ['deploy', 'quota', 'ReplicaSet', 'QuotaExceeded', 'exceeded quota: cpu'],
  ['deploy', 'big', 'Pod', 'Unschedulable', 'Insufficient cpu'],
  ['deploy', 'oom', 'Pod', 'OOMKilled', '64Mi'],
  ['deploy', 'crash', 'Pod', 'ContainerExited', 'code 3'],
  ['deploy', 'liveness', 'Pod', 'LivenessProbeFailed', 'Liveness probe failed'],
  ['deploy', 'readiness', 'Pod', 'ReadinessProbeFailed', 'Readiness probe failed'],
  ['svc', 'typo', 'Service', 'SelectorMatchesNoPod', 'app=fnie'],
  ['svc', 'port', 'Service', 'UnknownPort', 'htpp'],
  ['svc', 'down', 'Pod', 'OOMKilled', '64Mi'],
])('%s/%s leads to a %s with %s', async (kind, name, rootKind, reason, text) => {
  const chain = await chainOf(kind, name);
  expect(chain.at(-1)).toMatchObject({ kind: rootKind, reason, message: expect.stringContaining(text) });
  expect([chain[0]!.name, isFailure(chain)]).toEqual([name, true]);
});

test('a healthy object has no cause', async () => {
  expect([await chainOf('deploy', 'fine'), await chainOf('nodes', 'n1')]).toEqual([[], []]);
});

test.each([
  ['before', '2020-01-01T00:00:01Z', 'OOMKilled', 137],
  ['after', '2020-01-08T00:00:00Z', 'ReadinessProbeFailed', undefined],
])(
  'a pod that became unready %s its restart has the cause of now',
  async (_when, since, reason, exitCode) => {
    const { items } = await cluster.list('pods', { labelSelector: 'app=readiness' });
    const pod: any = structuredClone(items[0]);
    pod.status.conditions.find(({ type }: any) => type === 'ContainersReady').lastTransitionTime = since;
    Object.assign(pod.status.containerStatuses[0], {
      state: { running: { startedAt: '2020-01-01T00:00:02Z' } },
      lastState: { terminated: { exitCode: 137, reason: 'OOMKilled' } },
    });
    const { causes, exit } = await explain(cluster, pod);
    expect([causes.at(-1)?.reason, exit?.exitCode]).toEqual([reason, exitCode]);
  },
);

test.each([
  ['ORDERS/worker', 'Paused'],
  ['ORDERS', 'Paused'],
  ['ORDERS/other', undefined],
])('a workload that may read %s has the cause %s', async (grant, reason) => {
  const objects: Record<string, any[]> = {
    ServiceAccount: [
      {
        kind: 'ServiceAccount',
        metadata: {
          name: 'default',
          namespace: 'default',
          annotations: { 'nats.troupe.dev/streams': grant },
        },
      },
    ],
    NatsConsumer: [
      {
        ...natsObject('Consumer', 'worker', { stream_name: 'ORDERS' }, 'default'),
        status: { conditions: [{ type: 'Paused', status: 'True', message: 'it is paused' }] },
      },
    ],
  };
  const chain = await diagnoseLive(await cluster.get('deploy', 'fine'), async (kind) => objects[kind]);
  expect(chain.at(-1)?.reason).toBe(reason);
});

test('names a preemption, and then a lost node', async () => {
  await using full = await startCluster({ time: 'virtual', nodes: 1 });
  const large = { resources: { requests: { cpu: '6' } } };
  await full.apply([
    object('scheduling.k8s.io/v1', 'PriorityClass', 'high', { value: 10 }),
    app('low', large),
  ]);
  await full.advance('5s');
  await full.apply(app('high', large, { priorityClassName: 'high' }));
  await full.advance('40s');
  expect((await chainOf('deploy', 'low', full)).at(-1)).toMatchObject({ reason: 'Preempted' });
  await full.faults.killNode('n1');
  await full.advance('90s');
  expect((await chainOf('deploy', 'high', full)).at(-1)).toMatchObject({ kind: 'Node', reason: 'NotReady' });
});

test('the dashboard shows a stuck rollout as a problem, with its root cause', async () => {
  const stop = new AbortController();
  for await (const { changed } of new Feed(cluster, 'default', stop.signal).updates()) {
    const item = changed.find(({ key, health }) => key === 'deployments.default.stuck' && health === 'bad');
    if (!item) continue;
    stop.abort();
    expect(item.reason).toMatch(/^ImagePullFailed: .* \(Pod default\/stuck-.*\)$/);
  }
  expect.assertions(1);
});

test("a simulation's explanation names the root cause", async () => {
  const spec = { duration: '10s', setupTimeout: '30s', cluster: { nodes: 1, hosts: 1 } };
  const scenario = troupeScenario(spec, 'case');
  const objects = [app('secret', ...mounting({ secret: { secretName: 'serving-cert' } }))];
  const { explanation } = await runSeed({ objects, scenario, seed: 1 });
  expect(explanation.join('\n')).toContain('FailedMount: Secret "serving-cert" does not exist');
});
