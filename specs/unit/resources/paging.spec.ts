// A paged list is one snapshot and takes linear time. Lists and watches honour resource versions.
import { ViewEntry } from '../../../actors/runtime/index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { apiWorld, configMap, secret } from '../../support/api-world.ts';

const names = ({ items }: any) => items.map(({ metadata }: any) => metadata.name);
const gone = { code: 'GONE' };

test("later pages use the first page's snapshot, even when another host serves them", async () => {
  const { world, host, client, until, ask } = await apiWorld();
  await until(client.apply([...'abcde'].map((name) => configMap(name))));
  await world.host('h2');
  const whole = await ask('list', 'configmaps');
  const first = await ask('list', 'configmaps', { limit: 2 });
  await until(client.delete('cm', 'c'));
  await until(client.delete('cm', 'e'));
  await until(client.apply(['d', 'e', 'f'].map((name) => configMap(name, { new: 'yes' }))));
  for (const next of [() => until(host.stop()), async () => {}]) {
    for (let repeat = 0; repeat < 4; repeat += 1) {
      const rest = await ask('list', 'configmaps', { continue: first.metadata.continue });
      expect({ ...rest, items: [...first.items, ...rest.items] }).toEqual(whole);
    }
    await next();
  }
  await expect(ask('list', 'pods', { continue: first.metadata.continue })).rejects.toThrow('not from a list');
});

test('a paged list with a selector reads each object twice, however many pages it has', async () => {
  const { client, until, ask } = await apiWorld();
  await until(client.apply(Array.from({ length: 100 }, (_, index) => configMap(`c${index}`))));
  const reads = jest.spyOn(ViewEntry.prototype, 'record', 'get');
  let token: string | undefined;
  do
    token = (await ask('list', 'configmaps', { labelSelector: '!a', limit: 5, continue: token })).metadata
      .continue;
  while (token);
  const count = reads.mock.contexts.filter(({ key }) => key.startsWith('configmaps.')).length;
  reads.mockRestore();
  expect(count).toBe(200);
});

test('a list or watch from an expired snapshot gets 410', async () => {
  const { client, until, ask, watch } = await apiWorld({ watchBacklog: 2 });
  await until(client.apply([configMap('a'), configMap('b')]));
  const { metadata } = await ask('list', 'configmaps', { limit: 1 });
  await until(client.apply([...'cde'].map((name) => configMap(name))));
  await expect(ask('list', 'configmaps', { continue: metadata.continue })).rejects.toMatchObject(gone);
  expect(await watch('configmaps', { resourceVersion: metadata.resourceVersion })).toEqual(['GONE']);
});

test('a list waits for a future revision, then answers 504; a watch answers 410', async () => {
  const { world, client, until, ask, watch } = await apiWorld();
  await world.clock.advance(1_000);
  const next = Number((await ask('list', 'configmaps')).metadata.resourceVersion) + 1;
  const waiting = client.list('cm', { resourceVersion: String(next), resourceVersionMatch: 'NotOlderThan' });
  await world.clock.advance(1_000);
  await until(client.create(configMap('a')));
  expect(names(await until(waiting))).toEqual(['a']);
  const received = await watch('configmaps', { resourceVersion: String(2 ** 51) });
  await expect(ask('list', 'configmaps', { resourceVersion: String(2 ** 51) })).rejects.toMatchObject({
    code: 'TIMEOUT',
    details: { causes: [{ reason: 'ResourceVersionTooLarge' }] },
  });
  expect(received).toEqual(['GONE']);
});

test('a watch honours sendInitialEvents and timeoutSeconds', async () => {
  const { world, client, until, watch } = await apiWorld();
  const { resourceVersion } = (await until(client.create(configMap('a')))).metadata;
  const without = await watch('configmaps', { sendInitialEvents: false, timeoutSeconds: 1 });
  const all = await watch('configmaps', { sendInitialEvents: true, resourceVersion });
  await until(client.create(configMap('b')));
  await world.clock.advance(1_000);
  expect(without).toEqual(['ADDED b', 'end']);
  expect(all).toEqual(['ADDED a', 'ADDED b']);
});

test('a deleted Secret cannot be read from the backlog after ten seconds', async () => {
  const { world, client, until, ask, watch } = await apiWorld();
  const { resourceVersion } = (await until(client.create(secret('s', Buffer.from('x'))))).metadata;
  await until(client.delete('secret', 's'));
  expect(await watch('secrets', { resourceVersion })).toEqual(['DELETED s']);
  await world.clock.advance(11_000);
  expect(await watch('secrets', { resourceVersion })).toEqual(['GONE']);
  await expect(
    ask('list', 'secrets', { resourceVersion, resourceVersionMatch: 'Exact' }),
  ).rejects.toMatchObject(gone);
});

test('Events: a watch from before a NATS restart gets 410, and lists omit lost or expired Events', async () => {
  const { world, ask, watch } = await apiWorld({ eventTtlMs: 30_000 });
  const bucket = await world.network.store('writer').bucket(bucketsOf('spec').events);
  const write = (name: string) =>
    bucket.put(`events.default.${name}`, encode({ object: { metadata: { name } }, actor: {} }));
  for (const name of 'ab') await write(name);
  const { resourceVersion } = (await ask('list', 'events')).metadata;
  await world.clock.advance(1_000);
  world.network.restart();
  await write('c');
  await world.clock.advance(2_000);
  expect(names(await ask('list', 'events'))).toEqual(['c']);
  for (const name of 'def') await write(name);
  expect(await watch('events', { resourceVersion })).toEqual(['GONE']);
  expect(await ask('get', 'events/c')).toEqual((await ask('list', 'events')).items[0]);
  await world.clock.advance(61_000);
  expect(names(await ask('list', 'events'))).toEqual([]);
});

test('a continue token expires five minutes after its snapshot was outdated', async () => {
  const { world, client, until, ask } = await apiWorld();
  await until(client.apply([configMap('a'), configMap('b')]));
  const { metadata } = await ask('list', 'configmaps', { limit: 1 });
  await until(client.apply(secret('other', Buffer.from('a'))));
  expect(names(await ask('list', 'configmaps', { continue: metadata.continue }))).toEqual(['b']);
  await world.clock.advance(301_000);
  await expect(ask('list', 'configmaps', { continue: metadata.continue })).rejects.toMatchObject(gone);
});
