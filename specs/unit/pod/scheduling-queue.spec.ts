// The scheduling queue end to end. A change that can help requeues unschedulable pods immediately, by priority and then
// age. Other changes requeue nothing.
import type { RunningHost } from '../../../actors/host.ts';
import { SCHEDULING_QUEUE_LIMITS } from '../../../actors/pod/scheduling/queue/scheduling-queue.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { injectLimits } from '../../support/limits.ts';

const requesting = (cpu: string, more: object = {}) => ({
  terminationGracePeriodSeconds: 1,
  containers: [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }],
  ...more,
});

const labels = { app: 'web' };
const rule = { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: labels } };
const required = (affinityType: 'podAffinity' | 'podAntiAffinity', more: object = {}) => ({
  affinity: { [affinityType]: { requiredDuringSchedulingIgnoredDuringExecution: [{ ...rule, ...more }] } },
});

async function world(hosts = 1) {
  const kernel = new KernelWorld().withKinds(POD_KINDS);
  const running: RunningHost[] = [];
  // The fake agents send no heartbeats.
  const liveness = { silentMs: Number.POSITIVE_INFINITY };
  for (let n = 1; n <= hosts; n += 1) running.push(await kernel.host(`h${n}`, { liveness }));
  const client = kernel.client();
  const until = <T>(promise: Promise<T>) => kernel.clock.until(promise);
  const create = (object: KubeObject) => until(client.create(object));
  const named = async (name: string, label: object = {}) =>
    until(
      client.patch('nodes', name, { metadata: { labels: { 'kubernetes.io/hostname': name, ...label } } }),
    );
  const nodeOf = async (name: string) =>
    ((await until(client.get('pods', name))).spec as { nodeName?: string }).nodeName;
  const stop = async () => {
    for (const host of running) await until(host.stop());
  };
  return { kernel, clock: kernel.clock, running, client, until, create, named, nodeOf, stop };
}

/** Long enough for a pod's own next retry to be minutes away. */
const LONG_WAIT_MS = 300_000;
/** A requeued pod is bound within this time, which covers batching and a few messages. */
const REQUEUE_MS = 500;

test('schedules a pod as soon as a node joins, however long it has been pending', async () => {
  const { kernel, clock, create, nodeOf, stop } = await world();
  await create(podNamed('web', requesting('1')));
  await clock.advance(LONG_WAIT_MS);
  expect(await nodeOf('web')).toBeUndefined();
  await kernel.agent('n1');
  await clock.advance(REQUEUE_MS);
  expect(await nodeOf('web')).toBe('n1');
  await stop();
});

test.each<[string, object, (client: any) => Promise<unknown>]>([
  [
    'a label of the node',
    requesting('1', { nodeSelector: { disk: 'ssd' } }),
    (client) => client.patch('nodes', 'n1', { metadata: { labels: { disk: 'ssd' } } }),
  ],
  ['the deletion of another pod', requesting('3'), (client) => client.delete('pods', 'first')],
  [
    'a pod that matches its affinity',
    requesting('100m', required('podAffinity')),
    (client) => client.create({ ...podNamed('near'), metadata: { name: 'near', labels } }),
  ],
  [
    'a label that another pod loses',
    requesting('100m', required('podAntiAffinity', { labelSelector: { matchLabels: { app: 'first' } } })),
    (client) => client.patch('pods', 'first', { metadata: { labels: { app: null } } }),
  ],
  [
    'a label of a namespace',
    requesting(
      '100m',
      required('podAffinity', { labelSelector: {}, namespaceSelector: { matchLabels: { team: 'a' } } }),
    ),
    (client) => client.patch('namespaces', 'default', { metadata: { labels: { team: 'a' } } }),
  ],
])('requeues a pod that waits for %s', async (_what, spec, change) => {
  const { kernel, clock, client, until, create, named, nodeOf, stop } = await world();
  await kernel.agent('n1');
  await named('n1');
  const first = podNamed('first', requesting('2'));
  await create({ ...first, metadata: { ...first.metadata, labels: { app: 'first' } } });
  await clock.advance(REQUEUE_MS);
  await create(podNamed('web', spec));
  await clock.advance(LONG_WAIT_MS);
  expect(await nodeOf('web')).toBeUndefined();
  await until(change(client));
  await clock.advance(2_000);
  expect(await nodeOf('web')).toBe('n1');
  await stop();
});

test('requeues pods when a node is uncordoned or untainted', async () => {
  const { kernel, clock, client, until, create, nodeOf, stop } = await world();
  await kernel.agent('n1');
  const cordon = (unschedulable: boolean | null) =>
    until(client.patch('nodes', 'n1', { spec: { unschedulable } }));
  const taint = (taints: object[] | null) => until(client.patch('nodes', 'n1', { spec: { taints } }));
  await cordon(true);
  await create(podNamed('a', requesting('1')));
  await clock.advance(LONG_WAIT_MS);
  await cordon(null);
  await clock.advance(REQUEUE_MS);
  expect(await nodeOf('a')).toBe('n1');
  await taint([{ key: 'own', effect: 'NoSchedule' }]);
  await create(podNamed('b', requesting('1')));
  await clock.advance(LONG_WAIT_MS);
  expect(await nodeOf('b')).toBeUndefined();
  await taint(null);
  await clock.advance(REQUEUE_MS);
  expect(await nodeOf('b')).toBe('n1');
  await stop();
});

test('schedules by priority and then by age, across hosts', async () => {
  const { kernel, clock, client, until, create, nodeOf, stop } = await world(2);
  await kernel.agent('n1');
  const classes = { low: -5, high: 5 };
  for (const [name, value] of Object.entries(classes)) {
    const metadata = { name };
    const object = { apiVersion: 'scheduling.k8s.io/v1', kind: 'PriorityClass', metadata, value };
    await create({ ...object, preemptionPolicy: 'Never' } as unknown as KubeObject);
  }
  await create(podNamed('first', requesting('4')));
  await clock.advance(REQUEUE_MS);
  const waiting = [
    ['x1', 'low'],
    ['x2', undefined],
    ['x3', 'high'],
    ['x0', 'high'],
    ['x4', 'low'],
  ] as const;
  for (const [name, priorityClassName] of waiting) {
    await create(podNamed(name, requesting('4', { priorityClassName })));
    await clock.advance(1_000);
  }
  await clock.advance(LONG_WAIT_MS);
  const order: string[] = [];
  let last = 'first';
  for (let turn = 0; turn < waiting.length; turn += 1) {
    await until(client.delete('pods', last));
    await clock.advance(3_000);
    const placed: string[] = [];
    for (const [name] of waiting) {
      if (!order.includes(name) && (await nodeOf(name)) !== undefined) placed.push(name);
    }
    order.push(...placed);
    last = placed[0]!;
  }
  expect(order).toEqual(['x3', 'x0', 'x2', 'x1', 'x4']);
  await stop();
});

test('an irrelevant change causes no writes', async () => {
  const { kernel, clock, client, until, create, nodeOf, stop } = await world();
  await kernel.agent('n1');
  await create(podNamed('first', requesting('4')));
  await clock.advance(REQUEUE_MS);
  for (let n = 0; n < 50; n += 1) await create(podNamed(`w${n}`, requesting('2')));
  await clock.advance(LONG_WAIT_MS);
  const versions = async () =>
    (await until(client.list('pods'))).items.map(({ metadata }) => metadata.resourceVersion);
  const before = await versions();
  await until(client.patch('nodes', 'n1', { metadata: { labels: { some: 'label' } } }));
  await until(client.patch('namespaces', 'default', { metadata: { labels: { team: 'a' } } }));
  await clock.advance(REQUEUE_MS);
  expect(await versions()).toEqual(before);
  // Two of the fifty pods fit now, and only those two are written.
  await until(client.delete('pods', 'first'));
  await clock.advance(3_000);
  const after = await versions();
  expect(before.slice(1).filter((version) => !after.includes(version))).toHaveLength(2);
  expect([await nodeOf('w0'), await nodeOf('w1')]).toEqual(['n1', 'n1']);
  await stop();
});

test.each([
  ['2', { maxInFlight: 2 }, 6],
  ['the default [long]', {}, 60],
])('limits the number of concurrent scheduling attempts to %s', async (_size, limits, pods) => {
  injectLimits(SCHEDULING_QUEUE_LIMITS, limits);
  const { kernel, clock, create, running, stop } = await world();
  for (let n = 0; n < pods; n += 1) await create(podNamed(`w${n}`, requesting('10m')));
  await clock.advance(LONG_WAIT_MS);
  let peak = 0;
  running[0]!.kernel.view.onChange(() => {
    let placing = 0;
    for (const { record } of running[0]!.kernel.view.all('pods'))
      if (record.actor.value === 'placing') placing += 1;
    peak = Math.max(peak, placing);
  });
  await kernel.agent('n1');
  await clock.advance(5_000);
  expect(peak).toBeGreaterThan(1);
  expect(peak).toBeLessThanOrEqual(SCHEDULING_QUEUE_LIMITS.maxInFlight);
  const bound = [...running[0]!.kernel.view.all('pods')].filter(
    ({ record }) => (record.object.spec as { nodeName?: string }).nodeName === 'n1',
  );
  expect(bound).toHaveLength(pods);
  await stop();
});

test('a host that takes over shards requeues their pending pods without a further change', async () => {
  const { kernel, clock, running, create, nodeOf, client, until } = await world(2);
  for (let n = 0; n < 10; n += 1) await create(podNamed(`w${n}`, requesting('10m')));
  await clock.advance(LONG_WAIT_MS);
  await kernel.agent('n1');
  // The first host crashes before it requeues any pod.
  running[0]!.crash();
  await clock.advance(20_000);
  const pods = (await until(client.list('pods'))).items;
  expect(pods.map(({ spec }) => (spec as { nodeName?: string }).nodeName)).toEqual(Array(10).fill('n1'));
  expect(await nodeOf('w0')).toBe('n1');
  await until(running[1]!.stop());
});

test('retries a pod that a node refused with back-off, without a requeue trigger', async () => {
  const { kernel, clock, create, stop } = await world();
  const agent = await kernel.agent('n1');
  agent.refusalReason = 'Insufficient cpu';
  await create(podNamed('web', requesting('1')));
  const times: number[] = [];
  for (let second = 0; second < 60; second += 1) {
    const before = agent.requests.length;
    await clock.advance(1_000);
    if (agent.requests.length > before) times.push(second);
  }
  expect(times.length).toBeGreaterThanOrEqual(7);
  expect(times.length).toBeLessThanOrEqual(10);
  await stop();
});
