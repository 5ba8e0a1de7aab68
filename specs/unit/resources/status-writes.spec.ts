// Writes of the status subresource: stored as sent, then corrected by the actor, or left alone if it is disabled.

import { DEFINITIONS } from '../../../actors/host.ts';
import { type Cluster, type ClusterOptions, startCluster } from '../../../index.ts';
import { jsonSchemaOf } from '../../../schemas/custom/json-schema.ts';
import { describe as describeCodec } from '../../../schemas/describe.ts';
import { hasStatusSubresource } from '../../../schemas/kind.ts';
import {
  cronJob,
  daemonSet,
  deployment,
  job,
  replicaSet,
  statefulSet,
  template,
} from '../../support/workloads.ts';

let cluster: Cluster;
const start = async (options: ClusterOptions = {}) => {
  cluster = await startCluster({ time: 'virtual', seed: 1, ...options });
};
afterEach(() => cluster?.close());

const object = (apiVersion: string, kind: string, spec: object): any => ({
  apiVersion,
  kind,
  metadata: { name: 'web' },
  spec,
});
const pod = (more = {}) => object('v1', 'Pod', { ...template().spec, ...more });
const get = (kind: string, name = 'web'): Promise<any> => cluster.get(kind, name);
const write = (kind: string, patch: object, name = 'web'): Promise<any> =>
  cluster.patch(kind, name, patch, { subresource: 'status' });
const settle = () => cluster.advance('5s');
const create = async (body: any) => {
  await cluster.create(body);
  await settle();
};
const REVIEWED = {
  type: 'Reviewed',
  status: 'True',
  reason: 'ByHand',
  message: 'ok',
  lastTransitionTime: '2026-01-01T00:00:00Z',
};
const storage = { accessModes: ['ReadWriteOnce'], storageClassName: '' };
const budget = object('policy/v1', 'PodDisruptionBudget', {
  minAvailable: 1,
  selector: { matchLabels: { app: 'web' } },
});
const autoscaler = object('autoscaling/v2', 'HorizontalPodAutoscaler', {
  maxReplicas: 2,
  scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'none' },
});

test.each<[string, any, object]>([
  ['Deployment', deployment(1), { readyReplicas: 0, replicas: 7 }],
  ['ReplicaSet', replicaSet(0), { readyReplicas: 5, replicas: 5 }],
  ['StatefulSet', statefulSet(1), { replicas: 7 }],
  ['DaemonSet', daemonSet(), { numberReady: 7 }],
  ['Job', job({}, 'web'), { succeeded: 7 }],
  ['Pod', pod(), { phase: 'Pending' }],
  ['PodDisruptionBudget', budget, { disruptionsAllowed: 7 }],
  ['HorizontalPodAutoscaler', autoscaler, { desiredReplicas: 7 }],
  ['Namespace', object('v1', 'Namespace', {}), { phase: 'Terminating' }],
  [
    'PersistentVolumeClaim',
    object('v1', 'PersistentVolumeClaim', { ...storage, resources: { requests: { storage: '1Gi' } } }),
    { phase: 'Bound' },
  ],
])(
  'a %s shows a written status, corrects its own fields and keeps a custom condition',
  async (kind, body, fields) => {
    await start();
    await create(body);
    const before = await get(kind);
    const written = await write(kind, {
      metadata: { annotations: { seen: 'yes' } },
      status: { ...fields, conditions: [REVIEWED] },
    });
    for (const [name, value] of Object.entries(fields)) expect(written.status[name] ?? 0).toBe(value);
    expect(written.metadata).toMatchObject({
      annotations: { seen: 'yes' },
      generation: before.metadata.generation,
    });
    const corrected = { ...before.status, conditions: [...(before.status.conditions ?? []), REVIEWED] };
    await settle();
    expect((await get(kind)).status).toEqual(corrected);

    await cluster.patch(kind, 'web', { metadata: { labels: { touched: 'yes' } } });
    await settle();
    const touched = await get(kind);
    expect(touched.status).toEqual(corrected);
    expect((await write(kind, { status: touched.status })).metadata.resourceVersion).toBe(
      touched.metadata.resourceVersion,
    );
    await write(kind, { status: { conditions: null } });
    await settle();
    expect((await get(kind)).status).toEqual(before.status);
  },
);

test('every built-in kind with a status subresource has a status in its schema', () => {
  const kinds = DEFINITIONS.map(({ kind }) => kind).filter(hasStatusSubresource);
  expect(
    kinds
      .filter(({ codec }) => !jsonSchemaOf(describeCodec(codec)).properties?.status)
      .map(({ kind }) => kind),
  ).toEqual([]);
});

test('a watch sees the written status and then the correction', async () => {
  await start();
  await create(object('v1', 'ResourceQuota', { hard: { pods: '5' } }));
  const seen: string[] = [];
  for await (const { type, object } of cluster.watch('resourcequotas')) {
    if (type === 'BOOKMARK') await write('quota', { status: { hard: { pods: '6' } } }).then(settle);
    else if (seen.push((object as any).status.hard.pods) === 3) break;
  }
  expect(seen).toEqual(['5', '6', '5']);
});

test('the correction survives a crash of the host', async () => {
  await start();
  await create(object('v1', 'ResourceQuota', { hard: { pods: '5' } }));
  const { view } = cluster.hosts[0]!.kernel;
  const hard = () => view.get('resourcequotas.default.web' as any)!.record.object as any;
  view.onChange(() => hard().status.hard.pods === '6' && cluster.hosts[0]!.crash());
  const writing = write('quota', { status: { hard: { pods: '6' } } }).catch(() => {});
  await settle();
  expect(hard().status.hard.pods).toBe('6');
  await (await cluster.faults.crashHost('h1')).heal();
  await writing;
  await cluster.advance('30s');
  expect((await get('quota')).status.hard.pods).toBe('5');
});

test('corrects a condition that the actor owns but does not have, and the times of a CronJob', async () => {
  await start();
  await create(job({}, 'web'));
  await create({ ...cronJob('0 0 1 6 *'), metadata: { name: 'web' } });
  expect(
    (await write('job', { status: { conditions: [{ ...REVIEWED, type: 'Failed' }] } })).status.conditions,
  ).toHaveLength(1);
  const status = { lastScheduleTime: '2025-01-01T00:00:00Z' };
  expect((await write('cronjob', { status })).status).toEqual(status);
  await settle();
  expect((await get('job')).status.conditions).toBeUndefined();
  expect((await get('cronjob')).status).toEqual({});
});

test('a status write changes neither the spec nor the labels of a Deployment', async () => {
  await start();
  await create(deployment(0));
  const before = await get('deploy');
  expect(
    await write('deploy', { metadata: { labels: { a: 'b' }, finalizers: ['a.b/c'] }, spec: { replicas: 3 } }),
  ).toEqual(before);
});

test('200 concurrent clients each keep their condition during a rollout [long]', async () => {
  await start();
  await cluster.create(deployment(3));
  const add = (index: number) =>
    cluster.patch(
      'deploy',
      'web',
      { status: { conditions: [{ ...REVIEWED, type: `C${index}` }] } },
      { subresource: 'status', patchType: 'strategic' },
    );
  await Promise.all(Array.from({ length: 200 }, (_, index) => add(index)));
  await settle();
  const { status } = await get('deploy');
  expect(status.availableReplicas).toBe(3);
  expect(status.conditions).toHaveLength(202);
});

test('a pod keeps a written reason and message, and restores its readiness', async () => {
  await start();
  await create(pod());
  const { status } = await get('pod');
  const conditions = status.conditions.map((one: any) =>
    one.type.endsWith('Ready') ? { ...one, status: 'False' } : one,
  );
  const own = { reason: 'Checked', message: 'by hand' };
  expect((await write('pod', { status: { ...own, conditions } })).status).toEqual({
    ...status,
    ...own,
    conditions,
  });
  await settle();
  expect((await get('pod')).status).toEqual({ ...status, ...own });
});

test('a terminal phase is final: the node stops the pod, and its DaemonSet replaces it', async () => {
  await start();
  await create(pod());
  await write('pod', { status: { phase: 'Failed' } });
  await cluster.advance('1m');
  const { status } = await get('pod');
  expect(status.phase).toBe('Failed');
  expect(status.conditions).toContainEqual(expect.objectContaining({ type: 'Ready', status: 'False' }));
  expect(await cluster.nodes[0]!.machine.runtime.listContainers()).toEqual([]);
  await cluster.delete('pod', 'web');
  await create(daemonSet());
  const pods = async () => (await cluster.list('pods')).items as any[];
  const [failed] = await pods();
  await write('pod', { status: { phase: 'Failed' } }, failed.metadata.name);
  await cluster.advance('1m');
  expect((await pods()).map((one) => [one.metadata.uid === failed.metadata.uid, one.status.phase])).toEqual([
    [false, 'Running'],
  ]);
});

test('a pod without a node can be ended and deleted', async () => {
  await start();
  await create(pod({ nodeSelector: { no: 'where' } }));
  await write('pod', { status: { phase: 'Succeeded' } });
  await settle();
  expect((await get('pod')).status.phase).toBe('Succeeded');
  await cluster.delete('pod', 'web');
  expect((await cluster.list('pods')).items).toEqual([]);
});

test('written disruptedPods count against a budget until they expire', async () => {
  await start();
  await cluster.create(budget);
  await create(deployment(2));
  const { name } = (await cluster.list('pods')).items[0]!.metadata;
  await write('pdb', { status: { disruptedPods: { [name]: '2026-01-01T00:00:05Z' } } });
  await settle();
  expect((await get('pdb')).status).toMatchObject({
    disruptionsAllowed: 0,
    disruptedPods: { [name]: expect.any(String) },
  });
  await cluster.advance('2m');
  expect((await get('pdb')).status.disruptionsAllowed).toBe(1);
});

describe('disabledControllers', () => {
  test('leaves the status of those kinds to the test, and other controllers act on it', async () => {
    await start({ disabledControllers: ['Deployment', 'Job'] });
    await create(deployment(2));
    expect((await cluster.list('replicasets')).items).toEqual([]);
    const status = { replicas: 2, readyReplicas: 2, conditions: [{ ...REVIEWED, type: 'Available' }] };
    await write('deploy', { status });
    await cluster.scale('deploy', 'web', 3);
    await expect(cluster.scale('deploy', 'web', 1e9)).rejects.toThrow('--max-replicas');
    await cluster.create({ ...cronJob('1 * * * *'), metadata: { name: 'web' } });
    await cluster.advance('2m');
    expect((await get('deploy')).status).toEqual(status);
    const { name } = (await cluster.list('jobs')).items[0]!.metadata;
    await write(
      'job',
      {
        status: {
          succeeded: 1,
          conditions: [{ ...REVIEWED, type: 'Complete', lastTransitionTime: '2026-01-01T00:02:00Z' }],
        },
      },
      name,
    );
    await settle();
    expect((await get('cronjob')).status.lastSuccessfulTime).toBe('2026-01-01T00:02:00Z');
    expect((await cluster.list('pods')).items).toEqual([]);
    await cluster.delete('cronjob', 'web');
    await settle();
    expect((await cluster.list('jobs')).items).toEqual([]);
  });

  test('a Deployment becomes available when the test marks its pods Ready', async () => {
    await start({ disabledControllers: ['Pod'] });
    await create(deployment(1));
    const [pending] = (await cluster.list('pods')).items as any[];
    expect([pending.status, pending.spec.nodeName]).toEqual([
      { phase: 'Pending', qosClass: 'BestEffort' },
      undefined,
    ]);
    await write(
      'pod',
      { status: { phase: 'Running', conditions: [{ ...REVIEWED, type: 'Ready' }] } },
      pending.metadata.name,
    );
    await settle();
    expect((await get('deploy')).status.availableReplicas).toBe(1);
  });

  test.each<[object, string]>([
    [{ disabledControllers: ['Node'] }, 'an array of CronJob, DaemonSet'],
    [{ disabledControllers: ['Job'], nats: 'embedded' }, 'requires nats: "memory"'],
  ])('rejects %j', (options, message) => expect(startCluster(options)).rejects.toThrow(message));
});
