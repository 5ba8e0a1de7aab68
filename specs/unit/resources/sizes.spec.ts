// Objects up to their size limit can be changed and deleted, and queues are bounded by bytes.

import { LAST_APPLIED } from '../../../actors/resources/verbs/merge.ts';
import { BoundedQueue } from '../../../messaging/bounded-queue.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { apiWorld, configMap, secret } from '../../support/api-world.ts';

const MIB = 2 ** 20;
const label = { metadata: { labels: { a: 'b' } } };

test.each([
  ['a Secret', secret('big', Buffer.alloc(MIB, 1))],
  ['a ConfigMap', configMap('big', { value: 'x'.repeat(MIB) })],
  ['a ConfigMap that JSON escapes', configMap('big', { value: '\u0001'.repeat(MIB) })],
])('%s of 1 MiB is applied, patched, listed, pruned and deleted', async (_title, object) => {
  const { client, until } = await apiWorld();
  await until(client.apply(object));
  expect((await until(client.apply(object)))[0]!.result).toBe('unchanged');
  await until(client.patch(object.kind, 'big', label));
  expect((await until(client.list(object.kind, { labelSelector: 'a' }))).items[0]!.data).toEqual(object.data);
  const [pruned] = await until(client.apply({ ...object, data: { other: 'eA==' } }));
  expect(Object.keys(pruned!.object.data as object)).toEqual(['other']);
  await until(client.delete(object.kind, 'big'));
});

test('an object stored with an oversized last-applied annotation can be changed', async () => {
  const { world, client, until } = await apiWorld();
  await until(client.create(configMap('a')));
  const bucket = await world.network.store('old').bucket(bucketsOf('spec').objects);
  const record = decode((await bucket.get('configmaps.default.a'))!.value) as any;
  record.object.metadata.annotations = { [LAST_APPLIED]: 'x'.repeat(400_000) };
  await bucket.put('configmaps.default.a', encode(record));
  const { metadata } = await until(client.patch('cm', 'a', label));
  expect([metadata.labels, metadata.annotations![LAST_APPLIED]!.length]).toEqual([{ a: 'b' }, 400_000]);
});

test('with a small max_payload the error names the setting, and the largest accepted object can be deleted', async () => {
  const limit = 64 * 1024;
  const { world, client, until } = await apiWorld({}, limit);
  const errors: string[] = [];
  for (let size = limit; size > 0; size -= 100) {
    const creating = client.create(configMap('a', { value: 'x'.repeat(size) }));
    if (await until(creating).catch((error) => void errors.push(error.message))) break;
  }
  expect(errors.length).toBeGreaterThan(1);
  for (const message of errors) expect(message).toContain('set "max_payload: 8MB"');
  await until(client.delete('cm', 'a', { propagationPolicy: 'Foreground' }));
  await world.clock.advance(10_000);
  await expect(until(client.get('cm', 'a'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('a host rejects requests over its byte limit, and frees the bytes after each reply', async () => {
  const { client, until } = await apiWorld({ requestBytes: 50_000 });
  const create = (name: string, size: number) =>
    until(client.create(configMap(name, { a: 'x'.repeat(size) })));
  for (const name of 'abc') await create(name, 40_000);
  await expect(create('d', 60_000)).rejects.toMatchObject({ code: 'TOO_MANY_REQUESTS' });
});

test('an overflowed queue yields its earlier items and accepts no more', () => {
  const queue = new BoundedQueue<string>(10, 100);
  expect([queue.push('a', 50), queue.push('b', 40), queue.push('c', 20)]).toEqual([true, true, false]);
  expect([queue.shift(), queue.push('d', 1), queue.shift(), queue.shift()]).toEqual([
    'a',
    false,
    'b',
    undefined,
  ]);
});
