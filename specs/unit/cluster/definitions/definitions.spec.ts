// CustomResourceDefinitions on two hosts, through the client.
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { parse } from 'yaml';
import { startCluster } from '../../../../index.ts';
import { valueAt } from '../../../../schemas/custom/printer-columns.ts';
import { prune } from '../../../../schemas/custom/prune.ts';
import { Findings } from '../../../../schemas/findings.ts';
import { controlledBy } from '../../../../schemas/owner.ts';

const CRD = parse(readFileSync(`${import.meta.dirname}/../../../../examples/widget-crd.yaml`, 'utf8'));
const widget = (spec: any, more = {}) => ({
  apiVersion: 'example.dev/v1',
  kind: 'Widget',
  metadata: { name: 'a' },
  spec,
  ...more,
});
const thing = (spec: any, more = {}) => widget(spec, { apiVersion: 'other.dev/v1', ...more });
const things = (spec: object) => {
  const openAPIV3Schema = { type: 'object', properties: { spec, status: { type: 'string' } } };
  const versions = [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema } }];
  return {
    ...CRD,
    metadata: { name: 'widgets.other.dev' },
    spec: { ...CRD.spec, group: 'other.dev', versions },
  };
};
const withRule = (rule: string, schema: object, more = {}) => ({
  ...schema,
  'x-kubernetes-validations': [{ rule, ...more }],
});
const NUMBERS = { type: 'array', items: { type: 'integer' } };

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeEach(async () => {
  cluster = await startCluster({ nodes: 0, hosts: 2 });
  await cluster.apply(CRD);
});
afterEach(() => cluster.close());

test('defaults are filled in, unknown fields and the status are dropped, and a second apply changes nothing', async () => {
  const given = widget({ colour: 'red', extra: 1 }, { status: { count: 5 } });
  const [first] = await cluster.apply(given, { fieldValidation: 'Warn' });
  expect([first!.object.spec, first!.object.status, first!.warnings]).toEqual([
    { colour: 'red', count: 1, limit: 10 },
    undefined,
    ['unknown field "spec.extra"'],
  ]);
  expect(
    (await cluster.apply([CRD, given], { fieldValidation: 'Warn' })).map(({ result }) => result),
  ).toEqual(['unchanged', 'unchanged']);
});

test.each([
  [{}, 'spec.colour: Required value'],
  [{ colour: 'RED' }, 'spec.colour: Invalid value: "RED": spec.colour in body must match pattern'],
  [{ colour: 'red', count: 1.5 }, 'spec.count in body must be integer'],
  [{ colour: 'red', count: -1 }, 'spec.count in body must be >= 0'],
  [{ colour: 'red', count: 11 }, 'spec: Invalid value: "object": count must not exceed limit'],
  [{ colour: 'red', parts: [{ name: 'x' }, { name: 'x' }] }, 'spec.parts[1]: Duplicate value'],
])('a custom resource with the spec %j is rejected', (spec, text) =>
  expect(cluster.create(widget(spec))).rejects.toThrow(text),
);

test('enforces transition rules, and serves the status and scale subresources', async () => {
  await cluster.create(widget({ colour: 'red' }));
  await expect(cluster.patch('wd', 'a', { spec: { colour: 'blue' } })).rejects.toThrow('colour is immutable');
  const patched = await cluster.patch(
    'wd',
    'a',
    { spec: { count: 9 }, status: { count: 1 } },
    { subresource: 'status' },
  );
  expect(patched).toMatchObject({ metadata: { generation: 1 }, spec: { count: 1 }, status: { count: 1 } });
  expect(await cluster.scale('wd', 'a', 3)).toMatchObject({ spec: { replicas: 3 }, status: { replicas: 1 } });
});

test('each version reads, lists, watches and writes the same objects by its own schema', async () => {
  const [old] = await cluster.apply(widget({ colour: 'RED' }, { apiVersion: 'example.dev/v1beta1' }));
  expect(old).toMatchObject({
    object: { apiVersion: 'example.dev/v1beta1' },
    warnings: ['example.dev/v1beta1 Widget is deprecated'],
  });
  expect((await cluster.get('widgets', 'a')).apiVersion).toBe('example.dev/v1');
  expect((await cluster.list('widgets.v1beta1.example.dev')).items).toEqual([old!.object]);
  const id = {
    plural: (await cluster.kinds.refresh()).at('example.dev/v1beta1', 'widgets')!.plural,
    namespace: 'default',
  };
  const reads = [cluster.raw.ask('get', { ...id, name: 'a' }), cluster.raw.list({ ...id, name: '' }, {})];
  expect((await Promise.all(reads)).map(({ warnings }) => warnings)).toEqual([old!.warnings, old!.warnings]);
  const watch = cluster.watch('widgets.v1beta1.example.dev')[Symbol.asyncIterator]();
  expect((await watch.next()).value).toEqual({ type: 'ADDED', object: old!.object });
  await watch.return?.();
});

test('two groups can have the same plural; without the subresource, status is an ordinary field', async () => {
  await cluster.apply([things({ type: 'string' }), thing('x', { status: 'new' }), widget({ colour: 'red' })]);
  expect(await cluster.patch('widgets.other.dev', 'a', { status: 'old' })).toMatchObject({
    spec: 'x',
    status: 'old',
  });
  expect((await cluster.get('widgets.example.dev', 'a')).spec).toMatchObject({ colour: 'red' });
  await expect(
    cluster.raw.ask('get', { plural: 'widgets', namespace: 'default', name: 'a' }),
  ).rejects.toThrow('is ambiguous');
});

test('deleting a definition waits for finalizers, and deletes its objects and their dependents', async () => {
  const owner = await cluster.create(
    widget({ colour: 'red' }, { metadata: { name: 'a', finalizers: ['example.dev/keep'] } }),
  );
  await cluster.create({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'c', ownerReferences: [controlledBy(owner)] },
  });
  const facts = cluster.facts();
  await cluster.delete('crd', 'widgets.example.dev');
  const deleted: string[] = [];
  for await (const { type } of facts) {
    if (type === 'dev.troupe.widget.deleting') {
      await expect(cluster.create(widget({ colour: 'red' }, { metadata: { name: 'b' } }))).rejects.toThrow(
        'is terminating',
      );
      await cluster.patch('wd', 'a', { metadata: { finalizers: null } });
    }
    if (type.endsWith('.deleted') && deleted.push(type.split('.')[2]!) === 3) break;
  }
  expect(deleted.sort()).toEqual(['configmap', 'customresourcedefinition', 'widget']);
});

test.each<[object, string]>([
  [{}, '.type: Required value'],
  [{ type: 'array' }, '.items: Required value'],
  [{ type: 'string', $ref: '#/x' }, '.$ref: Forbidden'],
  [{ type: 'string', pattern: '(?=a)' }, '.pattern: Invalid value'],
  [{ type: 'string', default: 5 }, '.default: Invalid value: 5'],
  [{ type: 'string', maxLength: 'long' }, '.maxLength: Invalid value'],
  [
    withRule('self +', NUMBERS),
    '.x-kubernetes-validations[0].rule: Invalid value: "self +": compilation failed: Syntax error',
  ],
  [
    withRule('f(self)', NUMBERS),
    `.x-kubernetes-validations[0].rule: Invalid value: "f(self)": compilation failed: undeclared reference to 'f'`,
  ],
  [
    withRule('self.b', { type: 'object', properties: { a: NUMBERS } }),
    '.x-kubernetes-validations[0].rule: Invalid value: "self.b"',
  ],
])('the schema %j is rejected with its field path', async (schema, text) => {
  await expect(cluster.create(things(schema))).rejects.toThrow(
    `spec.versions[0].schema.openAPIV3Schema.properties[spec]${text}`,
  );
});

test.each<[string, object, unknown, unknown]>([
  ['self.isSorted() && self.sum() == 3 && self.min() == 1 && self.max() == 2', NUMBERS, [1, 2], [2, 1]],
  ['sets.contains([1, 2], self) && self.exists_one(x, x == 1)', NUMBERS, [1], [1, 3]],
  ['isIP(self) || isCIDR(self) || isURL(self) || isQuantity(self)', { type: 'string' }, '5Gi', 'five'],
  [
    "self > timestamp('2020-01-01T00:00:00Z')",
    { type: 'string', format: 'date-time' },
    '2021-01-01T00:00:00Z',
    '2019-01-01T00:00:00Z',
  ],
  ["matches(self, '^v1') && self.matches('2$')", { type: 'string' }, 'v1.2', 'v0.2'],
  ["self < duration('1m')", { type: 'string', format: 'duration' }, '5s', '1h'],
  [
    'self.a__dash__b > 0.5',
    { type: 'object', properties: { 'a-b': { type: 'number' } } },
    { 'a-b': 1 },
    { 'a-b': 0 },
  ],
])('evaluates the CEL rule %s', async (rule, schema, good, bad) => {
  await cluster.create(things(withRule(rule, schema, { messageExpression: "'computed ' + 'message'" })));
  await expect(cluster.create(thing(bad))).rejects.toThrow('computed message');
  expect((await cluster.create(thing(good))).spec).toEqual(good);
});

test.each<[object, unknown, RegExp]>([
  [
    withRule('self.all(a, self.all(b, self.all(c, a + b + c >= 0)))', { ...NUMBERS, maxItems: 90 }),
    Array(90).fill(1),
    /cost budget at the rule/,
  ],
  [
    withRule('self.all(a, self == self.map(b, b))', { ...NUMBERS, maxItems: 700 }),
    Array(700).fill(1),
    /cost budget at the rule/,
  ],
  [{ type: 'string', pattern: '^(a+)+$' }, `${'a'.repeat(5_000)}!`, /must match pattern/],
])('a costly schema does not stall the host: %j [long]', async (schema, value, text) => {
  await cluster.create(things(schema));
  await expect(cluster.create(thing(value))).rejects.toThrow(text);
  expect((await cluster.create(widget({ colour: 'red' }))).spec).toMatchObject({ count: 1 });
});

test('printer columns read filters and escaped names', () => {
  const object = {
    labels: { 'a.io/b-c': 'x' },
    conditions: [{ type: 'Other' }, { type: 'Ready', status: 'True' }],
  };
  const paths = [
    '.labels.a\\.io/b-c',
    ".labels['a\\.io/b-c']",
    '.conditions[?(@.type=="Ready")].status',
    '.conditions[-1:].type',
  ];
  expect(paths.map((path) => valueAt(object, path))).toEqual(['x', 'x', 'True', 'Ready']);
});

test('pruning is idempotent and does not modify its input', () => {
  const schema = CRD.spec.versions[1].schema.openAPIV3Schema.properties.spec;
  const spec = fc.dictionary(
    fc.constantFrom('colour', 'count', 'parts', 'other', '__proto__'),
    fc.jsonValue(),
  );
  const property = fc.property(spec, (value) => {
    const [text, again] = [JSON.stringify(value), new Findings()];
    const once = prune(value, schema, '', new Findings());
    expect([prune(once, schema, '', again), again.unknown, JSON.stringify(value)]).toEqual([once, [], text]);
  });
  fc.assert(property, { seed: 1 });
});

test("the error of a rule has a map's key in brackets", async () => {
  const item = { type: 'object', properties: { size: withRule('self > 0', { type: 'integer' }) } };
  await cluster.apply(things({ type: 'object', additionalProperties: item }));
  await expect(cluster.apply(thing({ key: { size: 0 } }))).rejects.toThrow(
    'spec[key].size: Invalid value: 0',
  );
});
