// Two running machines with the same node name, on one host and the manual clock: which one holds the name, whose
// messages the actors accept, and what the other does with its pods.
import type { Client } from '../../../client/index.ts';
import { encode, HEADER } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { findCondition } from '../../../schemas/conditions.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { AgentMachine } from '../../support/machines.ts';

const subjects = subjectsOf('spec');

async function started() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const client = world.client();
  const [first, second] = ['a', 'bb'].map((name) => new AgentMachine(world, name)) as [
    AgentMachine,
    AgentMachine,
  ];
  await first.start('n1');
  await world.clock.until(first.agent!.ready);
  await world.clock.until(client.create(podNamed('web', { nodeName: 'n1' })));
  await world.clock.advance(3_000);
  expect(await first.running()).toEqual(['web']);
  const disconnected = new Set<string>();
  world.network.faults = { connected: (name) => !disconnected.has(name) };
  const setPartitioned = (name: string, isPartitioned = true) => {
    if (isPartitioned) disconnected.add(name);
    else disconnected.delete(name);
    world.network.refresh();
  };
  const reasons = async () => {
    const fieldSelector = 'involvedObject.kind=Node,involvedObject.name=n1';
    const { items } = await world.clock.until(client.list('events', { fieldSelector }));
    return items.map(({ reason }) => reason);
  };
  return { world, client, first, second, cut: setPartitioned, reasons };
}

test('refuses a second machine while the first sends heartbeats, and records NodeNameConflict', async () => {
  const { world, client, first, second, reasons } = await started();
  await second.start('n1');
  await world.clock.advance(120_000);
  expect(await first.running()).toEqual(['web']);
  expect(await second.running()).toEqual([]);
  expect(await reasons()).toContain('NodeNameConflict');
  const { status } = await world.clock.until(client.get('nodes', 'n1'));
  expect(status).toMatchObject({ addresses: [{ address: '192.0.2.1' }] });
  await world.clock.until(client.create(podNamed('more')));
  await world.clock.advance(5_000);
  expect(await first.running()).toEqual(['more', 'web']);
  expect(await second.running()).toEqual([]);
});

test('the second machine takes over during a partition, and the first stops its pods after reconnecting', async () => {
  const { world, client, first, second, cut: setPartitioned, reasons } = await started();
  setPartitioned(first.client);
  await second.start('n1');
  await world.clock.until(second.agent!.ready);
  await world.clock.advance(10_000);
  // The partitioned machine cannot know that it was replaced.
  expect(await first.running()).toEqual(['web']);
  expect(await second.running()).toEqual(['web']);
  expect(await reasons()).toContain('NodeReplaced');
  setPartitioned(first.client, false);
  await world.clock.advance(45_000);
  expect(await first.running()).toEqual([]);
  expect(first.agent!.pods()).toEqual([]);
  expect(await second.running()).toEqual(['web']);
  const { status } = await world.clock.until(client.get('nodes', 'n1'));
  expect(status).toMatchObject({ addresses: [{ address: '192.0.2.2' }] });
  const pod = await world.clock.until(client.get('pods', 'web'));
  expect(pod.status).toMatchObject({ phase: 'Running', hostIP: '192.0.2.2' });
  // The first machine keeps claiming the name, and gets it back when the second stops.
  await second.agent!.stop({ leavePods: true });
  await world.clock.advance(60_000);
  expect(await first.running()).toEqual(['web']);
});

test('a restarted agent reclaims the name immediately and keeps its containers', async () => {
  const { world, first, reasons } = await started();
  const [before] = await first.runtime.listContainers();
  await first.agent!.stop({ leavePods: true });
  await first.start('n1');
  await world.clock.until(first.agent!.ready, 1_000);
  await world.clock.advance(90_000);
  expect(await first.runtime.listContainers()).toMatchObject([{ id: before!.id, state: 'running' }]);
  expect(await reasons()).not.toContain('NodeNameConflict');
});

test('a rebooted machine reclaims its name after the shorter timeout for contested names', async () => {
  const { world, first, reasons } = await started();
  await first.agent!.stop({ leavePods: true });
  await first.start('n1', { identity: { boot: 'second' } });
  await world.clock.until(first.agent!.ready, 20_000);
  expect(await reasons()).toContain('Rebooted');
});

const readyStatusOf = ({ status }: any) => findCondition(status?.conditions, 'Ready')?.status;

/** Records each change of the pod's Ready condition, from its current value. */
function readinessOf(client: Client): unknown[] {
  const values: unknown[] = [];
  void (async () => {
    for await (const { object } of client.watch('pods')) {
      const value = readyStatusOf(object);
      if (value && value !== values.at(-1)) values.push(value);
    }
  })();
  return values;
}

test.each(['is replaced', 'is deleted and replaced', 'reboots'])(
  'after a lost node %s, its pod is not ready until the node reports it',
  async (how) => {
    const { world, client, first, second } = await started();
    const readiness = readinessOf(client);
    await first.agent!.stop({ leavePods: true });
    await world.clock.advance(60_000);
    if (how === 'is deleted and replaced') await world.clock.until(client.delete('nodes', 'n1'));
    const next = how === 'reboots' ? first : second;
    const list = next.runtime.listPodSandbox.bind(next.runtime);
    const delay = world.clock.sleep(10_000);
    jest.spyOn(next.runtime, 'listPodSandbox').mockImplementation((filter) => delay.then(() => list(filter)));
    await next.start('n1', { identity: { boot: 'second' } });
    await world.clock.advance(9_000);
    const node = await world.clock.until(client.get('nodes', 'n1'));
    expect([readyStatusOf(node), readiness]).toEqual(['True', ['True', 'False']]);
    await world.clock.advance(6_000);
    expect([readiness, await next.running()]).toEqual([['True', 'False', 'True'], ['web']]);
  },
);

test('a pod that its node reports as missing is not ready, although the node cannot start it', async () => {
  const { world, client, first, second } = await started();
  const readiness = readinessOf(client);
  await first.agent!.stop({ leavePods: true });
  await second.files.write('node.json', (await first.files.read('node.json'))!);
  jest.spyOn(second.files, 'write').mockRejectedValue(new Error('no space left on device'));
  await second.start('n1');
  await world.clock.advance(5_000);
  expect([readiness, await second.running()]).toEqual([['True', 'False'], []]);
});

test.each([
  ['has a lower epoch', { [HEADER.epoch]: '1' }],
  ['has no epoch', {}],
])('rejects a pod report from a sender that %s', async (_, headers) => {
  const { world, client } = await started();
  const { metadata } = await world.clock.until(client.get('pods', 'web'));
  const id = { plural: 'pods', namespace: 'default', name: 'web' };
  const report = {
    type: 'node.reported',
    node: 'n1',
    uid: metadata.uid,
    counter: 9e15,
    status: { phase: 'Failed' },
    gone: false,
  };
  const subject = subjects.fromNode('n1').mail(shardOf(id, 64), id);
  const bus = world.network.bus('stranger');
  const reply = await world.clock.until(bus.request(subject, encode(report), { timeoutMs: 5_000, headers }));
  expect(JSON.parse(new TextDecoder().decode(reply.data))).toMatchObject({
    code: 409,
    message: expect.stringMatching(
      /^node "n1" is now registered by another machine: its epoch is \d+, not [01]$/,
    ),
  });
  expect((await world.clock.until(client.get('pods', 'web'))).status).toMatchObject({ phase: 'Running' });
});

test('a Node that is deleted while its agent runs is recreated without its old pods', async () => {
  const { world, client, first } = await started();
  const before = await world.clock.until(client.get('nodes', 'n1'));
  await world.clock.until(client.delete('nodes', 'n1'));
  await world.clock.advance(30_000);
  await expect(world.clock.until(client.get('nodes', 'n1'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await world.clock.advance(30_000);
  expect(await first.running()).toEqual([]);
  await expect(world.clock.until(client.get('pods', 'web'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  const after = await world.clock.until(client.get('nodes', 'n1'));
  expect(after.metadata.uid).not.toBe(before.metadata.uid);
  expect(after.spec).toMatchObject({ podCIDR: expect.stringMatching(/^10\.244\./) });
  await world.clock.until(client.create(podNamed('next')));
  await world.clock.advance(5_000);
  expect(await first.running()).toEqual(['next']);
});

test('a deleted Node without pods is recreated immediately, and new pods get IPs from its CIDR', async () => {
  const { world, client, first } = await started();
  await world.clock.until(client.delete('pods', 'web'));
  await world.clock.advance(60_000);
  const { metadata } = await world.clock.until(client.get('nodes', 'n1'));
  await world.clock.until(client.delete('nodes', 'n1'));
  await world.clock.advance(1_000);
  const after = await world.clock.until(client.get('nodes', 'n1'));
  expect(after.metadata.uid).not.toBe(metadata.uid);
  await world.clock.until(client.create(podNamed('next')));
  await world.clock.advance(5_000);
  const { status } = await world.clock.until(client.get('pods', 'next'));
  const range = (after.spec as { podCIDR: string }).podCIDR.replace(/0\/24$/, '');
  expect((status as { podIP: string }).podIP.startsWith(range)).toBe(true);
  expect(await first.running()).toEqual(['next']);
});
