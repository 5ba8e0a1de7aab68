// Pod CIDR allocation when Nodes are deleted. A CIDR is not reused while pods may still have addresses in it.
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';
import { AgentMachine } from '../../support/machines.ts';

/** The CIDR that contains the pod IP that fake agents report. */
const FIRST = '10.244.0.0/24';
/** The rest of the pod network. */
const OTHERS = [1, 2, 4, 8, 16, 32, 64, 128].map((part) => `10.244.${part}.0/${24 - Math.log2(part)}`);

async function started() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  await world.host('h1');
  const client = world.client();
  const until = <T>(promise: Promise<T>) => world.clock.until(promise);
  const rangeOf = async (name: string) =>
    ((await until(client.get('nodes', name))).spec as { podCIDR?: string } | undefined)?.podCIDR;
  return { world, client, until, rangeOf };
}

test('a joining node does not get the CIDR of a just-deleted node', async () => {
  const { world, client, until, rangeOf } = await started();
  for (const name of ['n1', 'n2']) await world.agent(name);
  expect(await rangeOf('n1')).toBe(FIRST);
  await until(client.delete('nodes', 'n1'));
  await world.agent('n3');
  expect(await rangeOf('n3')).toBe('10.244.2.0/24');
});

test("reuses a deleted node's CIDR, if no other is free, once its pods are deleted", async () => {
  const { world, client, until, rangeOf } = await started();
  await world.agent('n1');
  await until(client.create(podNamed('web', { nodeName: 'n1' })));
  await world.clock.advance(1_000);
  await until(client.delete('nodes', 'n1'));
  await world.agent('n2', true, { avoidCidrs: OTHERS });
  await world.clock.advance(20_000);
  expect(await rangeOf('n2')).toBeUndefined();
  await until(client.delete('pods', 'web'));
  await world.clock.advance(20_000);
  expect(await rangeOf('n2')).toBe(FIRST);
});

test('a machine whose Node was deleted registers again with the same CIDR', async () => {
  const { world, client, until, rangeOf } = await started();
  await world.agent('n0');
  const machine = new AgentMachine(world, 'a');
  await machine.start('n1');
  await until(machine.agent!.ready);
  expect(await rangeOf('n1')).toBe('10.244.1.0/24');
  await until(client.delete('nodes', 'n0'));
  await until(client.delete('nodes', 'n1'));
  await world.clock.advance(120_000);
  expect(await rangeOf('n1')).toBe('10.244.1.0/24');
  await machine.agent!.stop({ leavePods: false });
});

test('nodes that join together on a slow store get one CIDR each, with one write each', async () => {
  const { world, rangeOf } = await started();
  let writes = 0;
  world.network.faults = {
    onWrite(_client, _bucket, key) {
      if (!key.startsWith('podcidrs.')) return 'ok';
      writes += 1;
      return { delayMs: 1_500 };
    },
  };
  const names = Array.from({ length: 12 }, (_, index) => `n${index}`);
  for (const name of names) await world.agent(name, false);
  await world.clock.advance(60_000);
  const ranges = new Set();
  for (const name of names) ranges.add(await rangeOf(name));
  expect(ranges).toEqual(new Set(names.map((_name, index) => `10.244.${index}.0/24`)));
  expect(writes).toBe(12);
});
