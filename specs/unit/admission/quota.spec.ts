// ResourceQuota and LimitRange through the API.
import { Order } from '../../../examples/kinds/order.ts';
import { claim, clusterPerSpec, deployment, pod } from '../../support/policy-cluster.ts';

const spec = clusterPerSpec({ definitions: [Order], images: { brief: { run: { exitAfterMs: 100 } } } });
const create = (object: object) => spec.cluster.create(object);
const quota = (hard: Record<string, string>, more: object = {}, name = 'team') =>
  spec.cluster.resource('resourcequotas').apply({ metadata: { name }, spec: { hard, ...more } });
const limits = (...limits: object[]) =>
  spec.cluster.resource('limitranges').create({ metadata: { name: 'range' }, spec: { limits } });
const sized = (cpu: string, memory = '64Mi') => ({ resources: { limits: { cpu, memory } } });

async function used(name = 'team') {
  await spec.cluster.advance('1s');
  return (await spec.cluster.resource('resourcequotas').get(name)).status?.used;
}

test('a compute quota counts existing pods and init containers, and releases finished pods', async () => {
  await create(pod('old', sized('100m')));
  await quota({ 'requests.cpu': '1', 'limits.memory': '1Gi', pods: '5', 'count/pods': '5' });
  await expect(create(pod('bare'))).rejects.toThrow(
    'pods "bare" is forbidden: failed quota: team: must specify limits.memory for: main; requests.cpu for: main',
  );
  const initContainers = [{ name: 'init', image: 'brief', ...sized('600m') }];
  await create(pod('init', sized('100m', '128Mi'), { initContainers }));
  for (const dryRun of [true, false]) {
    await expect(spec.cluster.create(pod('big', sized('301m')), { dryRun })).rejects.toThrow(
      'exceeded quota: team, requested: requests.cpu=301m, used: requests.cpu=700m, limited: requests.cpu=1',
    );
  }
  await spec.cluster.create(pod('dry', sized('300m')), { dryRun: true });
  await create(pod('job', { image: 'brief', ...sized('300m') }, { restartPolicy: 'Never' }));
  expect(await used()).toEqual({
    'requests.cpu': '700m',
    'limits.memory': '192Mi',
    pods: '2',
    'count/pods': '3',
  });
});

test('a Deployment stops at the quota with ReplicaFailure, and continues when it is raised', async () => {
  await quota({ pods: '2' });
  await create(deployment(5));
  expect(await used()).toEqual({ pods: '2' });
  const { status } = await spec.cluster.resource('deployments').get('web');
  expect(status?.conditions?.find(({ type }) => type === 'ReplicaFailure')?.message).toContain(
    'exceeded quota',
  );
  await quota({ pods: '9' });
  await spec.cluster.advance('20s');
  expect(await used()).toEqual({ pods: '5' });
});

test('limits storage requests in total and per StorageClass', async () => {
  const fast = 'fast.storageclass.storage.k8s.io/requests.storage';
  await quota({ 'requests.storage': '10Gi', [fast]: '2Gi' });
  await create(claim('a', '2Gi'));
  await expect(create(claim('b', '1Gi'))).rejects.toThrow(`requested: ${fast}=1Gi`);
  await create(claim('b', '8Gi', 'slow'));
  expect(await used()).toEqual({ 'requests.storage': '10Gi', [fast]: '2Gi' });
});

test('an update is charged for its increase only', async () => {
  const services = spec.cluster.resource('services');
  await quota({ 'services.nodeports': '1' });
  for (const name of ['a', 'b'])
    await services.create({ metadata: { name }, spec: { ports: [{ port: 80 }] } });
  await services.patch('a', { spec: { type: 'NodePort' } });
  await expect(services.patch('b', { spec: { type: 'NodePort' } })).rejects.toThrow('exceeded quota');
  await quota({ 'services.nodeports': '0' });
  await services.patch('a', { metadata: { labels: { over: 'quota' } } });
  expect(await used()).toEqual({ 'services.nodeports': '1' });
});

test('counts objects of any kind, and a deletion frees quota immediately', async () => {
  const hard = { secrets: '1', 'count/deployments.apps': '0', 'count/orders.example.dev': '1' };
  await quota(hard);
  await expect(create(deployment(0))).rejects.toThrow('requested: count/deployments.apps=1');
  const order = (name: string) =>
    spec.cluster.resource(Order).create({ metadata: { name }, spec: { cents: 1, payWithinSeconds: 60 } });
  await order('a');
  await expect(order('b')).rejects.toThrow('requested: count/orders.example.dev=1');
  const secrets = spec.cluster.resource('secrets');
  for (const name of ['a', 'b', 'b']) {
    await secrets.create({ metadata: { name } });
    await secrets.delete(name);
  }
  expect(await used()).toEqual({ ...hard, secrets: '0' });
});

test('scopes select pods, and a pod that one quota rejects is not charged to another', async () => {
  const priorityClassName = 'system-cluster-critical';
  const matchExpressions = [{ scopeName: 'PriorityClass', operator: 'In', values: [priorityClassName] }];
  await quota({ pods: '9' }, {}, 'all');
  await quota({ pods: '0' }, { scopes: ['BestEffort', 'NotTerminating'] }, 'idle');
  await quota({ pods: '0' }, { scopeSelector: { matchExpressions } }, 'critical');
  await expect(create(pod('a'))).rejects.toThrow('exceeded quota: idle');
  await expect(create(pod('a', sized('1'), { priorityClassName }))).rejects.toThrow(
    'exceeded quota: critical',
  );
  await create(pod('a', {}, { activeDeadlineSeconds: 60 }));
  await create(pod('b', sized('1')));
  expect(await used('all')).toEqual({ pods: '2' });
  await expect(quota({ cpu: '1' }, { scopes: ['BestEffort'] })).rejects.toThrow('unsupported scope applied');
});

test("a LimitRange's defaults satisfy a quota, and the same manifest applies again", async () => {
  await limits({ type: 'Container', max: { cpu: '1' }, defaultRequest: { cpu: '100m', memory: '8Mi' } });
  await quota({ cpu: '1' });
  await spec.cluster.apply(pod('a'));
  await spec.cluster.apply(pod('a'));
  const stored = await spec.cluster.resource('pods').get('a');
  expect(stored.spec?.containers[0]?.resources).toEqual({
    limits: { cpu: '1' },
    requests: { cpu: '100m', memory: '8Mi' },
  });
  expect(stored.metadata.annotations?.['kubernetes.io/limit-ranger']).toBe(
    'LimitRanger plugin set: cpu, memory request for container main; cpu limit for container main',
  );
  expect(await used()).toEqual({ cpu: '100m' });
});

test('a LimitRange bounds containers, pods and claims', async () => {
  await expect(limits({ type: 'Pod', min: { cpu: '2' }, max: { cpu: '1' } })).rejects.toThrow(
    'greater than max',
  );
  await limits(
    { type: 'Container', min: { cpu: '100m' }, maxLimitRequestRatio: { cpu: '2' } },
    { type: 'Pod', max: { cpu: '1' } },
    { type: 'PersistentVolumeClaim', max: { storage: '1Gi' } },
  );
  await expect(
    create(pod('a', { resources: { requests: { cpu: '50m' }, limits: { cpu: '2' } } })),
  ).rejects.toThrow(
    'is forbidden: [minimum cpu usage per Container is 100m, but request is 50m, ' +
      'cpu max limit to request ratio per Container is 2, but provided ratio is 40.000000, ' +
      'maximum cpu usage per Pod is 1, but limit is 2]',
  );
  await expect(create(claim('a', '2Gi'))).rejects.toThrow(
    'per PersistentVolumeClaim is 1Gi, but request is 2Gi',
  );
  await create(pod('a', sized('1')));
  await create(claim('a', '1Gi'));
});

test('a resize is checked against both the LimitRange and the quota', async () => {
  await limits({ type: 'Container', max: { cpu: '3' } });
  await quota({ cpu: '2' });
  await create(pod('a', sized('1'), { nodeSelector: { no: 'node' } }));
  const resize = (cpu: string) =>
    spec.cluster.raw.ask(
      'patch',
      { plural: 'pods', namespace: 'default', name: 'a' },
      { body: pod('a', sized(cpu)), options: { subresource: 'resize' } },
    );
  await expect(resize('4')).rejects.toThrow('maximum cpu usage per Container is 3');
  await expect(resize('3')).rejects.toThrow('requested: cpu=2, used: cpu=1');
  await resize('2');
  expect(await used()).toEqual({ cpu: '2' });
});
