// The `why` request over NATS, for a pending pod, a running pod and a missing pod.
import type { Client } from '../../../client/index.ts';
import { decodeReply } from '../../../messaging/envelope.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

async function cluster(...nodes: string[]) {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const host = await world.host('h1');
  const agents = [];
  for (const node of nodes) agents.push(await world.agent(node));
  const client: Client = world.client();
  return { world, host, agents, client, until: world.clock.until.bind(world.clock) };
}

const requesting = (cpu: string) => ({
  containers: [{ name: 'main', image: 'nginx', resources: { requests: { cpu } } }],
});

test("for a pending pod, lists each node's reasons and the refusals of nodes that seemed to fit", async () => {
  const { world, host, agents, client, until } = await cluster('n1', 'n2');
  agents[0]!.refusalReason = 'Insufficient memory';
  await until(client.patch('nodes', 'n2', { spec: { unschedulable: true } }));
  await world.clock.advance(100);
  await until(client.create(podNamed('web')));
  await world.clock.advance(500);
  const report = await until(client.why('default/web'));
  expect(report).toMatchObject({
    kind: 'PlacementReport',
    metadata: { name: 'web', namespace: 'default' },
    phase: 'Pending',
    state: 'unschedulable',
    message: expect.stringMatching(
      /^0\/2 nodes are available: 1 Insufficient memory, 1 node\(s\) were unschedulable\./,
    ),
    nodes: [
      { name: 'n1', fits: true, reasons: [], answered: ['Insufficient memory'], score: expect.any(Number) },
      { name: 'n2', fits: false, reasons: ['node(s) were unschedulable'], couldMakeRoom: false },
    ],
  });
  expect(report.decided).toBeUndefined();
  const [n1] = report.nodes;
  const sum = Object.values(n1!.scores!).reduce((total, part) => total + part, 0);
  expect(Math.abs(sum - n1!.score!)).toBeLessThanOrEqual(2);
  await until(host.stop());
});

test('for a running pod, shows the decision and evaluates its own node without it', async () => {
  const { world, host, client, until } = await cluster('n1', 'n2');
  await until(client.create(podNamed('web', requesting('3'))));
  await world.clock.advance(500);
  const { nodeName } = (await until(client.get('pods', 'web'))).spec as { nodeName: string };
  const report = await until(client.why('web'));
  const [best] = Object.entries(report.decided!.scores);
  expect(report).toMatchObject({
    phase: 'Running',
    state: 'running',
    nodeName,
    message: '2/2 nodes are available',
  });
  expect(report.decided).toMatchObject({ nodes: 2, fit: 2 });
  expect(best![0]).toBe(nodeName);
  expect(report.nodes.map(({ fits }) => fits)).toEqual([true, true]);
  await until(host.stop());
});

test('fails for a missing pod and for other kinds', async () => {
  const { world, host, client, until } = await cluster('n1');
  await expect(until(client.why('default/none'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  const subject = 'troupe.spec.api.why.nodes._.n1';
  const request = world.network.bus('raw').request(subject, new Uint8Array(), { timeoutMs: 1_000 });
  const readReply = decodeReply.bind(undefined, await until(request));
  expect(readReply).toThrow('nodes do not support why');
  await until(host.stop());
});
