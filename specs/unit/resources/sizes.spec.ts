// Objects up to their size limit can be changed and deleted, and queues are bounded by bytes.

import { LAST_APPLIED } from '../../../actors/resources/verbs/merge.ts';
import { BoundedQueue } from '../../../messaging/bounded-queue.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { longLists } from '../../../schemas/list-limits.ts';
import { jsonPatch } from '../../../schemas/patch/json-patch.ts';
import { strategicPatch } from '../../../schemas/patch/strategic.ts';
import { apiWorld, configMap, secret } from '../../support/api-world.ts';

const MIB = 2 ** 20;
const label = { metadata: { labels: { a: 'b' } } };

test.each([
  ['a Secret', secret('big', Buffer.alloc(MIB, 1))],
  ['a ConfigMap', configMap('big', { value: 'x'.repeat(MIB) })],
  ['a ConfigMap that JSON escapes', configMap('big', { value: '\u0001'.repeat(MIB) })],
])('%s of 1 MiB is applied, patched, listed, pruned and deleted [long]', async (_title, object) => {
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

test.each([
  ['spec.containers: Too many: 1001: must have at most 1000 items', 1_001, 0],
  ['spec.containers[0].args: Too many: 10001: must have at most 10000 items', 1, 10_001],
  ['the lists of an object may have 100000 items in all, not 110011', 11, 10_000],
])('a pod is refused before admission with "%s"', async (message, count, args) => {
  const { client, until } = await apiWorld();
  const containers = Array(count).fill({ args: Array(args).fill('') });
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'p' }, spec: { containers } };
  await expect(until(client.create(pod))).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringMatching(
      new RegExp(`^Pod "p" is invalid: (Forbidden: )?${message.replace(/[[\]]/g, '\\$&')}$`),
    ),
  });
});

test('a list that was stored above its limit may stay or shrink, but not grow', () => {
  const withArgs = (count: number) => ({ spec: { args: Array(count).fill('') } });
  const isAccepted = (count: number) => longLists(withArgs(count), withArgs(120_000)).clean;
  expect([119_999, 120_000, 120_001].map(isAccepted)).toEqual([true, true, false]);
});

test('a patch cannot repeat work on one large value', () => {
  const pod: any = { apiVersion: 'v1', kind: 'Pod', spec: { containers: [] } };
  const repeating = (count: number) => () =>
    strategicPatch(pod, { spec: { containers: Array(count).fill({ name: 'a' }) } });
  expect(repeating(16)()).toMatchObject({ spec: { containers: [{ name: 'a' }] } });
  expect(repeating(17)).toThrow('more than 16 items of spec.containers have the same name');
  const moves = Array(1_000).fill({ op: 'move', from: '/-1', path: '/-1' });
  expect(() => jsonPatch(Array(60_000).fill(0), moves)).toThrow('shifts more than 100000000 list items');
});

test('a list has every object when defaults make it larger than a small message', async () => {
  const { client, until } = await apiWorld({}, 131_072);
  const define = async (properties: object) => {
    const schema = { openAPIV3Schema: { type: 'object', properties } };
    const versions = [{ name: 'v1', served: true, storage: true, schema }];
    const spec = { group: 'a.dev', scope: 'Cluster', names: { plural: 'gadgets', kind: 'Gadget' }, versions };
    const type = { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition' };
    await until(client.apply({ ...type, metadata: { name: 'gadgets.a.dev' }, spec }));
    // A list waits until the host's view has the change.
    await until(client.list('crd'));
  };
  await define({});
  for (const name of 'abcdefgh')
    await until(client.create({ apiVersion: 'a.dev/v1', kind: 'Gadget', metadata: { name } }));
  await define({ text: { type: 'string', default: 'x'.repeat(20_000) } });
  const { items } = await until(client.list('gadgets'));
  expect(items.map(({ text }) => String(text).length)).toEqual(Array(8).fill(20_000));
});
