// Lists and watches serve objects from the stored bytes.
import fc from 'fast-check';
import { encodeInForm } from '../../../actors/resources/api/list-items.ts';
import { storedJson } from '../../../actors/resources/api/stored-object.ts';
import { presentRecord } from '../../../actors/resources/definition/stored-objects.ts';
import { ViewEntry } from '../../../actors/runtime/index.ts';
import { metadataOnly } from '../../../messaging/batch-form.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { configMapKind } from '../../../schemas/config-map.ts';
import { countedCluster } from '../../support/counted-cluster.ts';

const KIND = configMapKind as never;
const entryOf = (text: string) =>
  new ViewEntry({
    key: 'things.default.a',
    revision: 9,
    createdAt: 0,
    operation: 'put',
    value: Buffer.from(text),
  });
const served = (text: string, form?: object, entry = entryOf(text), kind = KIND) => {
  const parts = storedJson(entry, kind, form);
  return parts && Buffer.concat(parts).toString();
};

const word = fc.oneof(
  fc.constantFrom(
    'metadata',
    'resourceVersion',
    'managedFields',
    'apiVersion',
    '"metadata":{"',
    '\\',
    '}',
    '\\"',
  ),
  fc
    .array(
      fc.nat(0x10ffff).filter((point) => point < 0xd800 || point > 0xdfff),
      { maxLength: 5 },
    )
    .map((points) => String.fromCodePoint(...points)),
);
const { json } = fc.letrec((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    word,
    fc.integer(),
    fc.array(tie('json')),
    fc.dictionary(word, tie('json')),
  ),
}));

test('the stored bytes equal the encoded object, whatever its keys and strings are', () => {
  const fields = fc.record({ before: json, inside: json, after: json, context: json });
  const options = fc.record({
    objectRevision: fc.option(fc.integer({ min: 1 }), { nil: undefined }),
    isManaged: fc.boolean(),
    creationTimestamp: fc.option(word, { nil: undefined }),
  });
  fc.assert(
    fc.property(
      fields,
      options,
      ({ before, inside, after, context }, { objectRevision, isManaged, creationTimestamp }) => {
        const metadata = {
          name: 'a',
          creationTimestamp,
          annotations: inside,
          managedFields: isManaged ? [{ fieldsV1: after }] : undefined,
          labels: before,
        };
        const object = { spec: before, metadata, apiVersion: 'v1', status: after };
        const text = JSON.stringify({ object, actor: { context, objectRevision } });
        const expected = presentRecord(JSON.parse(text), 9);
        expect(served(text)).toBe(JSON.stringify(expected));
        const entry = entryOf(text);
        for (const form of [{}, { isMetadata: true }, {}])
          expect(served(text, form, entry)).toBe(String(Buffer.from(encodeInForm(expected, KIND, form))));
        const [partial, forCells] = served(text, { isRows: true })!.split('\n');
        expect(partial).toBe(JSON.stringify(metadataOnly(expected)));
        expect(forCells).toBe(
          JSON.stringify({ ...object, metadata: { ...metadata, managedFields: isManaged ? [] : undefined } }),
        );
      },
    ),
    { seed: 1, numRuns: 500 },
  );
});

test('the end of a long string is found, wherever its quotes and backslashes are', () => {
  const part = fc.oneof(
    fc.constantFrom('"', '\\', '}'),
    fc.integer({ min: 250, max: 260 }).map((length) => 'x'.repeat(length)),
  );
  fc.assert(
    fc.property(fc.array(part), (parts) => {
      const object = { data: parts.join(''), metadata: { name: 'a' }, apiVersion: 'v1' };
      const text = JSON.stringify({ object, actor: {} });
      expect(served(text)).toBe(JSON.stringify(presentRecord(JSON.parse(text), 9)));
    }),
    { seed: 1, numRuns: 500 },
  );
});

test.each([
  ['another version', '{"object":{"apiVersion":"v1beta1","metadata":{"name":"a"}},"actor":{}}'],
  ['line breaks', '{"object":{"apiVersion":"v1",\n"metadata":{"name":"a"}},"actor":{}}'],
  ['another order', '{"actor":{},"object":{"apiVersion":"v1","metadata":{"name":"a"}}}'],
  ['a resourceVersion', '{"object":{"apiVersion":"v1","metadata":{"resourceVersion":"1"}},"actor":{}}'],
  ['empty metadata', '{"object":{"apiVersion":"v1","metadata":{}},"actor":{}}'],
])('a record with %s is left to the decoder', (_, text) => {
  expect(served(text)).toBeUndefined();
});

test('an object is compared with a schema once, and again with the next schema', () => {
  const text = '{"object":{"apiVersion":"v1","metadata":{"name":"a"}},"actor":{}}';
  const entry = entryOf(text);
  const onRead = jest.fn((object) => object);
  const kind = { ...configMapKind, onRead } as never;
  for (const _ of 'abc') expect(served(text, {}, entry, kind)).toBe(served(text));
  expect(onRead).toHaveBeenCalledTimes(1);
  const defaulting = { ...configMapKind, onRead: (object: object) => ({ ...object, data: {} }) } as never;
  expect(served(text, {}, entry, defaulting)).toBeUndefined();
});

test('a list without a selector decodes no record', async () => {
  const clock = new ManualClock();
  const { client, host } = await clock.until(countedCluster(clock));
  const create = (_: unknown, index: number) =>
    client.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: `s${index}` } });
  const created = await clock.until(Promise.all(Array.from({ length: 50 }, create)));
  await clock.advance(100);
  for (const entry of host.kernel.view.all('secrets')) entry.objectRevision;
  const reads = jest.spyOn(ViewEntry.prototype, 'record', 'get');
  const { items } = await clock.until(client.list('secrets'));
  expect(reads.mock.contexts.filter(({ key }) => key.startsWith('secrets.'))).toEqual([]);
  reads.mockRestore();
  expect(items).toEqual(expect.arrayContaining(created));
});
