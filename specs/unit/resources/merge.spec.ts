// Merge patches and the three-way merge of apply.
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { applyDocument } from '../../../actors/resources/index.ts';
import { LAST_APPLIED, withLastApplied } from '../../../actors/resources/verbs/merge.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { mergePatch } from '../../../schemas/patch/merge-patch.ts';

const object = (more: object): KubeObject =>
  ({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'w' }, ...more }) as KubeObject;

test('RFC 7386: null removes a key, objects merge, and other values replace', () => {
  expect(mergePatch({ a: 1, b: { c: 2, d: 3 } }, { a: null, b: { c: 4 }, e: [1] })).toEqual({
    b: { c: 4, d: 3 },
    e: [1],
  });
  expect(mergePatch({ a: [1, 2] }, { a: [3] })).toEqual({ a: [3] });
  expect(mergePatch('text', { a: 1 })).toEqual({ a: 1 });
});

test('rejects a patch with a __proto__ key', () => {
  const patch = JSON.parse('{"__proto__": {"polluted": true}}');
  expect(() => mergePatch({}, patch)).toThrow('the patch contains the key "__proto__"');
});

test('apply removes fields that were dropped from the manifest, and keeps fields that others set', () => {
  const first = object({ metadata: { name: 'w', labels: { a: '1', b: '2' } } });
  const stored = withLastApplied({ ...first, status: { phase: 'Running' } }, first);
  stored.metadata.labels = { ...stored.metadata.labels, other: 'x' };
  const after = applyDocument(stored, object({ metadata: { name: 'w', labels: { a: '1' } } }));
  expect(after.metadata.labels).toEqual({ a: '1', other: 'x' });
  expect(after.status).toEqual({ phase: 'Running' });
});

test('apply removes a key that has the name of an Object.prototype member', () => {
  const labels = (...names: string[]) =>
    object({ metadata: { name: 'w', labels: Object.fromEntries(names.map((name) => [name, 'x'])) } });
  const before = withLastApplied(labels('a', 'constructor'), labels('a', 'constructor'));
  expect(applyDocument(before, labels('a')).metadata.labels).toEqual({ a: 'x' });
});

test('applying one document twice changes nothing', () => {
  const document = object({ spec: { containers: [{ name: 'a', image: 'b' }] } });
  const once = applyDocument(document, document);
  expect(sameJson(applyDocument(once, document), once)).toBe(true);
  expect(JSON.parse(once.metadata.annotations![LAST_APPLIED]!)).toMatchObject({ spec: document.spec });
});

test('JSON equality ignores the order of keys, but not the order of list items', () => {
  expect(sameJson({ a: 1, b: [1, { c: 2 }] }, { b: [1, { c: 2 }], a: 1 })).toBe(true);
  expect(sameJson({ a: undefined }, {})).toBe(true);
  expect(sameJson([1, 2], [2, 1])).toBe(false);
  expect(sameJson({ a: 1 }, { a: 1, b: null })).toBe(false);
});

test('apply distinguishes ports by protocol, and keeps duplicate environment variables', () => {
  const pod = (ports: object[], env: object[]) =>
    object({ spec: { containers: [{ name: 'a', ports, env }] } });
  const [tcp, udp] = [{ containerPort: 53 }, { containerPort: 53, protocol: 'UDP' }];
  const [one, two] = [
    { name: 'A', value: '1' },
    { name: 'A', value: '2' },
  ];
  let live = object({});
  for (const manifest of [pod([tcp], [one]), pod([udp, tcp], [one, { name: 'B' }, two]), pod([udp], [two])]) {
    live = applyDocument(live, manifest);
    expect(live.spec).toEqual(manifest.spec);
  }
});

test("sameJson agrees with Node's deep equality of the serialized values", () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, 0, ''),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('a', '0', 'length'), fc.option(tie('value'), { nil: undefined }), {
        maxKeys: 2,
      }),
    ),
  }));
  const copy = (given: unknown) => JSON.parse(JSON.stringify(given));
  const agrees = fc.property(value, value, (left, right) => {
    expect(sameJson(left, copy(left))).toBe(true);
    expect(sameJson(left, right)).toBe(isDeepStrictEqual(copy(left), copy(right)));
  });
  fc.assert(agrees, { seed: 1, numRuns: 1_000 });
});
