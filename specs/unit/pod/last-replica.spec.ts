// A pod's stop request says whether any other pod can take its NATS requests.
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { microAutoscaler } from '../../support/micro-cluster.ts';

const STATUS = (status: string) => ({ phase: 'Running', conditions: [{ type: 'Ready', status }] });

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
  const start = async (name: string, serviceAccountName?: string, ready = 'True', metadata = {}) => {
    const pod = await create({ ...podNamed(name, { serviceAccountName }), metadata: { name, ...metadata } });
    await clock.advance(1_000);
    await clock.until(agent.report(pod, STATUS(ready)));
  };
  const isLast = async (name: string) => {
    await clock.until(client.delete('pods', `default/${name}`));
    await clock.advance(100);
    return agent.requests.find(({ verb, body }) => verb === 'stop' && body.name === name)!.body.isLastReplica;
  };
  return { create, start, isLast };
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
