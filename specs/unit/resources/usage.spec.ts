// The `usage` verb queries nodes concurrently within one timeout, and omits an unresponsive node with a warning.
import { clientOf } from '../../../client/index.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const use = (pods: object[]) => ({ at: 0, windowMs: 1_000, cpuNanoCores: 5e8, memoryBytes: 2 ** 20, pods });

async function started() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const warnings: string[] = [];
  const agents = [await world.agent('n1'), await world.agent('n2')];
  const { clock, cluster, network, random } = world;
  const client = clientOf({
    bus: network.bus('client'),
    clock,
    random: random.fork('client'),
    cluster,
    onWarning: (warning) => warnings.push(warning),
  });
  return { world, agents, client, warnings };
}

test('warns about an unresponsive node within the timeout, and returns the other nodes', async () => {
  const { world, agents, client, warnings } = await started();
  for (const agent of agents) agent.usage = use([]);
  const both = await world.clock.until(client.usage('nodes'));
  expect(both.items.map(({ metadata }) => metadata.name)).toEqual(['n1', 'n2']);
  expect(warnings).toEqual([]);

  // An agent that receives the request but never replies.
  const { cluster, network } = world;
  const nodes = { plural: 'nodes', namespace: '', name: 'n3' };
  await world.clock.until(
    client.create({ apiVersion: 'v1', kind: 'Node', metadata: { name: nodes.name } } as any),
  );
  network.bus('mute').subscribe(subjectsOf(cluster).node('n3', 'usage'), () => {});
  const before = world.clock.monotonic();
  const some = await world.clock.until(client.usage('nodes'));
  expect(some.items.map(({ metadata }) => metadata.name)).toEqual(['n1', 'n2']);
  expect(warnings).toEqual([expect.stringMatching(/^node "n3" did not report its usage: /)]);
  expect(world.clock.monotonic() - before).toBeLessThanOrEqual(4_000);
});

test('queries only the nodes of the requested pods, and returns only measured pods', async () => {
  const { world, agents, client } = await started();
  await world.clock.until(client.create(podNamed('web', { nodeName: 'n1' })));
  await world.clock.until(client.create(podNamed('db', { nodeName: 'n2' })));
  await world.clock.advance(1_000);
  const web = await world.clock.until(client.pod('web').get());
  expect(web.status?.phase).toBe('Running');
  const containers = [{ name: 'main', cpuNanoCores: 1_000_000, memoryBytes: 1_024, storageBytes: 0 }];
  agents[0]!.usage = use([{ uid: web.metadata.uid, containers }]);
  const usageRequests = (at: number) => agents[at]!.requests.filter(({ verb }) => verb === 'usage').length;
  const list = await world.clock.until(client.usage('pods', { name: 'default/web' }));
  expect(list.items).toMatchObject([
    {
      metadata: { name: 'web', namespace: 'default' },
      window: '1s',
      containers: [{ name: 'main', usage: { cpu: '1000000n', memory: '1Ki', 'ephemeral-storage': '0Ki' } }],
    },
  ]);
  expect([usageRequests(0), usageRequests(1)]).toEqual([1, 0]);
  const all = await world.clock.until(client.usage('pods'));
  expect(all.items).toHaveLength(1);
  expect([usageRequests(0), usageRequests(1)]).toEqual([2, 1]);
  await expect(world.clock.until(client.usage('pods', { name: 'default/nope' }))).rejects.toMatchObject({
    code: 'NOT_FOUND',
  });
  await expect(world.clock.until(client.usage('events' as 'pods'))).rejects.toMatchObject({
    code: 'UNSUPPORTED',
    message: 'events have no usage metrics',
  });
});
