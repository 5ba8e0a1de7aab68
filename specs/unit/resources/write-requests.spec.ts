// Counts the requests to the store for common writes.
import { KernelWorld } from '../../support/kernel-world.ts';

async function counted(prefix: string) {
  const world = new KernelWorld();
  await world.host('h1');
  const { clock, network } = world;
  const counts = { reads: 0, writes: 0 };
  const count = (name: keyof typeof counts) => (_client: string, _bucket: string, key: string) => {
    if (key.startsWith(prefix)) counts[name] += 1;
    return 'ok' as const;
  };
  network.faults = { onRead: count('reads'), onWrite: count('writes') };
  return { clock, counts, client: world.client() };
}

const event = (name: string, more = {}) => ({
  apiVersion: 'v1',
  kind: 'Event',
  metadata: { name, namespace: 'default' },
  involvedObject: { kind: 'Pod', namespace: 'default', name: 'web' },
  ...more,
});

test('a new Event is stored without a read, and has the version that a read shows', async () => {
  const { clock, counts, client } = await counted('events.');
  const created = [];
  for (const name of ['a', 'b', 'c']) created.push(await clock.until(client.create(event(name))));
  expect(counts).toEqual({ reads: 0, writes: 3 });
  for (const { metadata } of created) {
    const read = await clock.until(client.get('events', `default/${metadata.name}`));
    expect(read.metadata.resourceVersion).toBe(metadata.resourceVersion);
  }
});

test.each([{}, { count: 'many' }])('an Event whose name is taken is refused for that (%j)', async (more) => {
  const { clock, client } = await counted('events.');
  await clock.until(client.create(event('a')));
  await expect(clock.until(client.create(event('a', more)))).rejects.toMatchObject({
    code: 'ALREADY_EXISTS',
  });
});

test.each([{ schedulerName: 'other' }, { schedulingGates: [{ name: 'example.com/wait' }] }])(
  'a pod that Troupe does not schedule takes one commit (%j)',
  async (held) => {
    const { clock, counts, client } = await counted('pods.');
    const spec = { containers: [{ name: 'main', image: 'web' }], ...held };
    await clock.until(client.resource('pods').create({ metadata: { name: 'web' }, spec }));
    await clock.advance(30_000);
    expect(counts.writes).toBe(1);
  },
);
