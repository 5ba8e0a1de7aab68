// Pods that no node can finish: those on a node that is out of service or deleted, and those without a node.
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { job } from '../../support/workloads.ts';

const KEY = 'node.kubernetes.io/out-of-service';
const containers = [{ name: 'main', image: 'nginx' }];

let cluster: Cluster;
beforeEach(async () => {
  cluster = await startCluster({ nodes: 2, time: 'virtual', seed: 1 });
});
afterEach(() => cluster.close());

const create = (name: string, spec: object = {}, finalizers?: string[]) =>
  cluster.create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, finalizers },
    spec: { nodeName: 'n1', containers, ...spec },
  });
const pods = async () => (await cluster.resource('pods').list()).items;
const names = async () => (await pods()).map(({ metadata }) => metadata.name).sort();

async function taint(name: string, effect: string): Promise<void> {
  const node = cluster.resource('nodes').ref(name);
  const taints = [...((await node.get()).spec!.taints ?? []), { key: KEY, effect }];
  await cluster.patch('nodes', name, { spec: { taints } });
  await cluster.advance('5s');
}

async function kill(node: string): Promise<void> {
  await cluster.advance('5s');
  await cluster.faults.killNode(node);
  await cluster.advance('50s');
}

describe('the out-of-service taint', () => {
  test("moves a StatefulSet's pod off a dead node [long]", async () => {
    const labels = { app: 'db' };
    const spec = {
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers } },
    };
    await cluster.create({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec });
    await cluster.advance('2s');
    const dead = (await cluster.pod('db-0').get()).spec!.nodeName!;
    await kill(dead);
    await taint(dead, 'NoExecute');
    expect(await pods()).toMatchObject([
      { spec: { nodeName: dead === 'n1' ? 'n2' : 'n1' }, status: { phase: 'Running' } },
    ]);
  });

  test.each(['NoSchedule', 'NoExecute'])('with %s removes only terminating pods [long]', async (effect) => {
    const spec = { tolerations: [{ key: KEY, operator: 'Exists' }] };
    for (const name of ['before', 'after', 'kept']) await create(name, spec);
    await create('held', spec, ['example.com/hold']);
    await kill('n1');
    for (const name of ['before', 'held']) await cluster.pod(name).delete();
    await taint('n1', effect);
    expect(await names()).toEqual(['after', 'held', 'kept']);
    await cluster.pod('after').delete();
    expect(await names()).toEqual(['held', 'kept']);
    expect(await cluster.pod('held').get()).toMatchObject({
      metadata: { deletionGracePeriodSeconds: 0 },
      status: { phase: 'Failed' },
    });
  });

  test('leaves a pod its grace period while the node is ready [long]', async () => {
    const lifecycle = { preStop: { sleep: { seconds: 200 } } };
    await create('slow', {
      containers: [{ ...containers[0], lifecycle }],
      terminationGracePeriodSeconds: 300,
    });
    await cluster.advance('5s');
    await taint('n1', 'NoExecute');
    expect(await pods()).toMatchObject([{ metadata: { deletionGracePeriodSeconds: 300 } }]);
    await kill('n1');
    expect(await names()).toEqual([]);
  });
});

test('the pods of a deleted node fail and are deleted after 40 s [long]', async () => {
  await create('plain');
  await create('held', {}, ['example.com/hold']);
  const huge = [{ ...containers[0], resources: { requests: { cpu: '999' } } }];
  await create('rejected', { containers: huge }, ['example.com/hold']);
  await kill('n1');
  await cluster.resource('nodes').ref('n1').delete();
  await create('waiting');
  await create('waiting-too', { schedulerName: 'other' });
  await create('assigned', { schedulerName: 'other', nodeName: undefined });
  await cluster.patch('pods', 'assigned', { target: { name: 'n1' } }, { subresource: 'binding' });
  await cluster.advance('35s');
  expect(await names()).toHaveLength(6);
  await cluster.advance('10s');
  expect(await names()).toEqual(['held', 'rejected', 'waiting', 'waiting-too']);
  for (const [name, reason] of [['held', 'DeletionByPodGC'], ['rejected']]) {
    const { metadata, status } = await cluster.pod(name!).get();
    expect([metadata.deletionGracePeriodSeconds, status!.phase]).toEqual([0, 'Failed']);
    expect(status!.conditions?.find(({ type }) => type === 'DisruptionTarget')?.reason).toBe(reason);
    await cluster.pod(name!).patch({ metadata: { finalizers: [] } });
  }
  expect(await names()).toEqual(['waiting', 'waiting-too']);
});

test('a deleted pod without a node fails while a finalizer keeps it', async () => {
  await create('held', { nodeName: undefined, nodeSelector: { no: 'node' } }, ['example.com/hold']);
  await cluster.pod('held').delete();
  expect(await pods()).toMatchObject([
    { metadata: { deletionGracePeriodSeconds: 0 }, status: { phase: 'Failed' } },
  ]);
});

test.each(['out of service', 'deleted', 'not chosen'])(
  'a Job that replaces only failed pods replaces one whose node is %s [long]',
  async (fate) => {
    const nodeSelector = fate === 'not chosen' ? { no: 'node' } : undefined;
    const template = { spec: { containers, nodeSelector, restartPolicy: 'Never' } };
    await cluster.create(job({ podReplacementPolicy: 'Failed', template }));
    await cluster.advance('2s');
    const { metadata, spec } = (await pods())[0]!;
    const node = spec!.nodeName!;
    await (node ? kill(node) : cluster.pod(metadata.name).delete());
    if (fate === 'out of service') await taint(node, 'NoExecute');
    if (fate === 'deleted') await cluster.resource('nodes').ref(node).delete();
    await cluster.advance('1m');
    expect(await names()).not.toContain(metadata.name);
    expect((await cluster.resource('jobs').ref('sum').get()).status).toMatchObject({ active: 1, failed: 1 });
  },
);
