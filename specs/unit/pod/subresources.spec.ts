// Scheduling gates, other schedulers, and the subresources that change a pod's spec.

import { RUNNING } from '../../support/fake-agent.ts';
import { conditionOf, HeartbeatWorld } from '../../support/heartbeat-world.ts';
import { podNamed } from '../../support/kernel-world.ts';

async function setup(spec: object) {
  const world = await HeartbeatWorld.start(2);
  await world.clock.until(world.api.create(podNamed('web', spec)));
  await world.advanceSeconds(2);
  const patch = async (body: object, subresource?: 'status' | 'binding' | 'ephemeralcontainers') => {
    await world.clock.until(world.api.patch('pods', 'web', body, { subresource }));
    await world.advanceSeconds(1);
    return world.pod('web');
  };
  return { world, patch, bind: (name: string) => patch({ target: { name } }, 'binding') };
}

test('a gated pod is scheduled when its last gate is removed', async () => {
  const { patch, bind } = await setup({ schedulingGates: [{ name: 'a' }, { name: 'b' }] });
  const gated = await patch({ spec: { schedulingGates: [{ name: 'b' }] } });
  expect([gated.spec.nodeName, conditionOf(gated, 'PodScheduled').reason]).toEqual([
    undefined,
    'SchedulingGated',
  ]);
  await expect(bind('n1')).rejects.toThrow('has non-empty .spec.schedulingGates');
  expect((await patch({ spec: { schedulingGates: [] } })).status.phase).toBe('Running');
});

test('a pod of another scheduler waits for its Binding', async () => {
  const { patch, bind } = await setup({ schedulerName: 'other' });
  const condition = { type: 'PodScheduled', status: 'False', reason: 'Unschedulable' };
  const waiting = await patch({ status: { conditions: [condition] } }, 'status');
  expect(waiting.status).toMatchObject({ phase: 'Pending', conditions: [condition] });
  await expect(patch({ spec: { nodeName: 'n2' } })).rejects.toThrow('pod updates may not change');
  await expect(bind('')).rejects.toThrow('target.name: Required value');
  const { spec, status } = await bind('n2');
  expect([spec.nodeName, status.phase]).toEqual(['n2', 'Running']);
  expect(status.conditions.filter(({ type }: any) => type === 'PodScheduled')).toMatchObject([
    { status: 'True' },
  ]);
  await expect(bind('n1')).rejects.toThrow('is already assigned to node "n2"');
});

const debug = { name: 'debug', image: 'busybox' };

test('ephemeral containers can only be added, and only through their subresource', async () => {
  const { patch } = await setup({});
  const spec = { ephemeralContainers: [debug] };
  await expect(setup(spec)).rejects.toThrow('cannot be set on create');
  await expect(patch({ spec })).rejects.toThrow('pod updates may not change');
  const added = await patch({ spec: { ...spec, hostPID: true } }, 'ephemeralcontainers');
  expect([added.spec.hostPID, added.spec.ephemeralContainers]).toMatchObject([undefined, [debug]]);
  const set = (...ephemeralContainers: object[]) =>
    patch({ spec: { ephemeralContainers } }, 'ephemeralcontainers');
  await expect(set()).rejects.toThrow('"debug" may not be removed');
  await expect(set({ ...debug, image: 'other' })).rejects.toThrow('"debug" may not be changed');
  await expect(set(debug, { ...debug, name: 'big', resources: { limits: { cpu: 1 } } })).rejects.toThrow(
    'resources: Forbidden',
  );
});

test('a changed spec is sent to the node until it reports that generation', async () => {
  const { world, patch } = await setup({ nodeName: 'n1' });
  const agent = world.agents.get('n1')!;
  const sent = () =>
    agent.requests.filter(({ verb }) => verb === 'run').map(({ body }) => body.pod.metadata.generation);
  await world.clock.until(agent.report(await world.pod('web'), { ...RUNNING, observedGeneration: 1 }));
  await patch({ metadata: { labels: { only: 'metadata' } } });
  world.partition('n1');
  await patch({ spec: { ephemeralContainers: [debug] } }, 'ephemeralcontainers');
  expect(sent()).toEqual([1]);
  world.heal('n1');
  await world.advanceSeconds(20);
  expect(sent()).toEqual([1, 2]);
});
