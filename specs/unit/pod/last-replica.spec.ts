// A pod's stop request says whether any other pod can take its NATS requests.
import { SUBSCRIBED } from '../../../schemas/pod/subscribed-gate.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { microAutoscaler } from '../../support/micro-cluster.ts';

const STATUS = (status: string) => ({
  phase: 'Running',
  conditions: ['Ready', 'ContainersReady', SUBSCRIBED].map((type) => ({ type, status })),
});
const WORK = { subject: 'work', queue: 'q', isOpen: true };

async function cluster() {
  const world = new KernelWorld().withKinds([...POD_KINDS, 'horizontalpodautoscalers']);
  await world.host('h1', { liveness: { silentMs: 3_600_000 } });
  const agent = await world.agent('n1', false);
  agent.neverTerminates = true;
  const { clock } = world;
  const client = world.client();
  const create = (object: any) => clock.until(client.create(object));
  const annotations = { 'nats.troupe.dev/subscribe': 'work' };
  for (const name of ['prices', 'other'])
    await create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } });
  const start = async (
    name: string,
    serviceAccountName?: string,
    ready = 'True',
    metadata = {},
    spec = {},
  ) => {
    const pod = await create({
      ...podNamed(name, { serviceAccountName, ...spec }),
      metadata: { name, ...metadata },
    });
    await clock.advance(1_000);
    await clock.until(agent.report(pod, STATUS(ready)));
    return pod.metadata.uid!;
  };
  /** Sets the subscriptions that the node reports, by pod UID. */
  const subscribe = (pods: Record<string, object[]>) => {
    const entries = Object.entries(pods);
    agent.usage = {
      pods: entries.map(([uid, subscriptions]) => ({ uid, nats: { subscriptions, consumers: [] } })),
    };
  };
  const stopOf = (name: string) =>
    agent.requests.find(({ verb, body }) => verb === 'stop' && body.name === name)?.body;
  const isLast = async (name: string) => {
    await clock.until(client.delete('pods', `default/${name}`));
    await clock.advance(100);
    return (stopOf(name) ?? { isLastReplica: 'waits' }).isLastReplica;
  };
  return { clock, agent, create, start, subscribe, stopOf, isLast };
}

test('only a ready pod of the same ServiceAccount that stays is a peer', async () => {
  const { start, isLast } = await cluster();
  await start('first', 'prices');
  await start('second', 'prices');
  await start('unready', 'prices', 'False');
  await start('stranger', 'other');
  await start('plain');
  expect([await isLast('first'), await isLast('second'), await isLast('plain')]).toEqual([
    undefined,
    true,
    undefined,
  ]);
});

test.each([
  ['prices', 'Deployment', 0, undefined],
  ['prices', 'Deployment', 1, true],
  ['prices', 'StatefulSet', 0, true],
  ['other', 'Deployment', 0, true],
])(
  'hosts stand in only for a target that scales to zero: %s, %s, %d',
  async (name, kind, minReplicas, last) => {
    const { create, start, isLast } = await cluster();
    const autoscaler: any = microAutoscaler(name, { subjects: 'work' });
    const scaleTargetRef = { apiVersion: 'apps/v1', kind, name };
    await create({ ...autoscaler, spec: { ...autoscaler.spec, scaleTargetRef, minReplicas } });
    const owner = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'prices', uid: 'a', controller: true };
    await start('only', 'prices', 'True', { ownerReferences: [owner] });
    expect(await isLast('only')).toBe(last);
  },
);

describe('a peer without the readiness gate', () => {
  async function rollout(own: object[], peer: object[] | undefined, spec = {}) {
    const fixture = await cluster();
    const old = await fixture.start('old', 'prices');
    const next = await fixture.start('next', 'prices', 'True', {}, spec);
    fixture.subscribe({ [old]: own, ...(peer && { [next]: peer }) });
    return { ...fixture, join: () => fixture.subscribe({ [old]: own, [next]: own }) };
  }

  test.each([
    ['is in the queue group', [WORK], [WORK], undefined],
    ['serves another subject', [WORK], [{ ...WORK, subject: 'other' }], true],
    ['is in another queue group', [WORK], [{ ...WORK, queue: 'other' }], true],
    ['has joined one group of two', [WORK, { ...WORK, subject: 'other' }], [WORK], undefined],
    ['is not isolated', [WORK], undefined, true],
    ['has not subscribed', [WORK], [], 'waits'],
    ['has lost its connection', [WORK], [{ ...WORK, isOpen: false }], 'waits'],
    ['follows a plain subscriber', [{ ...WORK, queue: undefined }], [], 'waits'],
    ['follows a pod that has unsubscribed', [{ ...WORK, isOpen: false }], [], undefined],
    ['follows a pod that only sends', [], [], undefined],
  ])('%s', async (_, own, peer, last) => {
    expect(await (await rollout(own, peer)).isLast('old')).toBe(last);
  });

  test('takes over once it has subscribed', async () => {
    const { clock, isLast, join, stopOf } = await rollout([WORK], []);
    await isLast('old');
    await clock.advance(2_000);
    expect(stopOf('old')).toBeUndefined();
    join();
    await clock.advance(2_000);
    expect(stopOf('old')).toMatchObject({ graceSeconds: 30 });
    expect(stopOf('old').isLastReplica).toBeUndefined();
  });

  test('gets half of the grace period', async () => {
    const { clock, isLast, stopOf } = await rollout([WORK], []);
    await isLast('old');
    await clock.advance(13_000);
    expect(stopOf('old')).toBeUndefined();
    await clock.advance(3_000);
    expect(stopOf('old').isLastReplica).toBe(true);
  });

  test('is found among many pods of other workloads', async () => {
    const { start, subscribe, isLast } = await cluster();
    const owned = {
      ownerReferences: [{ apiVersion: 'v1', kind: 'Shop', name: 'a', uid: 'a', controller: true }],
    };
    const old = await start('old', 'prices', 'True', owned);
    for (let index = 0; index < 10; index += 1) await start(`other-${index}`, 'prices');
    subscribe({ [old]: [WORK], [await start('successor', 'prices', 'True', owned)]: [WORK] });
    expect(await isLast('old')).toBeUndefined();
  });

  test('with the gate, no node is asked', async () => {
    const { agent, isLast } = await rollout([WORK], [], { readinessGates: [{ conditionType: SUBSCRIBED }] });
    expect(await isLast('old')).toBeUndefined();
    expect(agent.requests.map(({ verb }) => verb)).not.toContain('usage');
  });
});
