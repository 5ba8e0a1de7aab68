// Preemption end to end: a high-priority pod on a full cluster evicts victims, waits for their resources, and is bound.
import type { KubeObject } from '../../../schemas/object.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const classOf = (name: string, value: number, more: object = {}) =>
  ({
    apiVersion: 'scheduling.k8s.io/v1',
    kind: 'PriorityClass',
    metadata: { name },
    value,
    ...more,
  }) as unknown as KubeObject;

const requesting = (cpu: string, priorityClassName?: string) => ({
  priorityClassName,
  terminationGracePeriodSeconds: 5,
  containers: [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }],
});

async function fullCluster(policy = 'PreemptLowerPriority') {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const host = await world.host('h1');
  const agent = await world.agent('n1');
  const client = world.client();
  const until = <T>(promise: Promise<T>) => world.clock.until(promise);
  await until(client.create(classOf('high', 1_000, { preemptionPolicy: policy })));
  await until(client.create(podNamed('low', requesting('3'))));
  await world.clock.advance(500);
  return { world, host, agent, client, until };
}

const statusOf = ({ status }: KubeObject) =>
  status as { phase?: string; nominatedNodeName?: string; conditions?: Record<string, string>[] };

test('terminates the victim gracefully with a Preempted Event, then binds the pod', async () => {
  const { world, host, agent, client, until } = await fullCluster();
  const facts = world.facts();
  const [low] = (await until(client.list('pods'))).items;
  const high = await until(client.create(podNamed('high', requesting('3', 'high'))));
  await world.clock.advance(300);
  expect(facts.filter((fact) => fact.startsWith('pods.default.low'))).toEqual([
    'pods.default.low.evicted',
    'pods.default.low.deleting',
    'pods.default.low.deleted',
  ]);
  const stops = agent.requests.filter(({ verb }) => verb === 'stop').map(({ body }) => body);
  expect(stops[0]).toMatchObject({ uid: low!.metadata.uid, graceSeconds: 5 });
  await world.clock.advance(10_000);
  const placed = await until(client.get('pods', 'high'));
  expect(placed.spec).toMatchObject({ nodeName: 'n1' });
  expect(statusOf(placed)).toMatchObject({ phase: 'Running' });
  expect(statusOf(placed).nominatedNodeName).toBeUndefined();
  const events = (await until(client.list('events'))).items as unknown as {
    reason: string;
    message: string;
  }[];
  expect(events.filter(({ reason }) => reason === 'Preempted').map(({ message }) => message)).toEqual([
    `Preempted by pod ${high.metadata.uid} on node n1`,
  ]);
  await until(host.stop());
});

test('while the victim terminates, it has DisruptionTarget and the pod has nominatedNodeName', async () => {
  const { world, host, agent, client, until } = await fullCluster();
  agent.neverTerminates = true;
  await until(client.create(podNamed('high', requesting('3', 'high'))));
  await world.clock.advance(300);
  const low = await until(client.get('pods', 'low'));
  expect(low.metadata.deletionTimestamp).toBeDefined();
  expect(statusOf(low).conditions).toContainEqual(
    expect.objectContaining({
      type: 'DisruptionTarget',
      status: 'True',
      reason: 'PreemptionByScheduler',
      message: 'default-scheduler: preempting to accommodate a higher priority pod',
    }),
  );
  expect(statusOf(await until(client.get('pods', 'high')))).toMatchObject({ nominatedNodeName: 'n1' });
  // The freed resources are reserved for the nominated pod.
  await until(client.create(podNamed('other', requesting('1'))));
  await world.clock.advance(10_000);
  expect(statusOf(await until(client.get('pods', 'other'))).conditions).toContainEqual(
    expect.objectContaining({ reason: 'Unschedulable' }),
  );
  expect((await until(client.why('high'))).nominatedNodeName).toBe('n1');
  await until(host.stop());
});

test('a pod with preemptionPolicy Never stays pending', async () => {
  const { world, host, agent, client, until } = await fullCluster('Never');
  await until(client.create(podNamed('high', requesting('3', 'high'))));
  await world.clock.advance(10_000);
  expect(agent.requests.filter(({ verb }) => verb === 'stop')).toEqual([]);
  const [condition] = statusOf(await until(client.get('pods', 'high'))).conditions!;
  expect(condition!.message).toBe(
    '0/1 nodes are available: 1 Insufficient cpu. preemption: not eligible due to preemptionPolicy=Never.',
  );
  await until(host.stop());
});

test('`why` lists the victims whose preemption would make the pod fit', async () => {
  const { world, host, client, until } = await fullCluster('Never');
  await until(client.create(podNamed('high', requesting('3', 'high'))));
  await world.clock.advance(1_000);
  expect((await until(client.why('high'))).nodes).toEqual([
    { name: 'n1', fits: false, reasons: ['Insufficient cpu'], couldMakeRoom: true, victims: ['default/low'] },
  ]);
  await until(host.stop());
});

test('keeps the nomination while the node is slow to release the resources', async () => {
  const { world, host, agent, client, until } = await fullCluster();
  agent.refusalReason = 'Insufficient cpu';
  await until(client.create(podNamed('high', requesting('3', 'high'))));
  await world.clock.advance(2_500);
  expect(statusOf(await until(client.get('pods', 'high'))).nominatedNodeName).toBe('n1');
  agent.refusalReason = undefined;
  await until(client.create(podNamed('replacement', requesting('3'))));
  await world.clock.advance(15_000);
  const { items } = await until(client.list('pods'));
  expect(items.map((pod) => `${pod.metadata.name} ${statusOf(pod).phase}`)).toEqual([
    'high Running',
    'replacement Pending',
  ]);
  await until(host.stop());
});
