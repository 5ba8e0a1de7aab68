// The cost limits of custom resources: work is counted deterministically, and a host paces expensive validations.
import fc from 'fast-check';
import * as E from 'fp-ts/lib/Either.js';
import { violationsOf } from '../../../../actors/admission/policies/policy-evaluation.ts';
import { paced } from '../../../../actors/resources/index.ts';
import type { Clock } from '../../../../messaging/ports.ts';
import { withinBudget } from '../../../../schemas/custom/budget.ts';
import { celValue, compile } from '../../../../schemas/custom/cel.ts';
import { customKind } from '../../../../schemas/custom/custom-kind.ts';
import type { CustomResourceDefinition } from '../../../../schemas/custom/definition.ts';
import type { JsonSchema } from '../../../../schemas/custom/json-schema.ts';
import { Validator } from '../../../../schemas/custom/validator.ts';
import { Findings } from '../../../../schemas/findings.ts';
import { orThrow } from '../../../../schemas/or-throw.ts';
import { checkDecoded, decodeObject, validate } from '../../../../schemas/validate.ts';

const times = <T>(length: number, item: (at: number) => T) => Array.from({ length }, (_, at) => item(at));
const listOf = (items: JsonSchema) => ({ type: 'array', items });
const fields = (count: number, field: (at: number) => JsonSchema) => ({
  type: 'object',
  properties: Object.fromEntries(times(count, (at) => [`p${at}`, field(at)])),
});
const schemaWithRule = (rule: string) => ({
  type: 'object',
  'x-kubernetes-preserve-unknown-fields': true,
  'x-kubernetes-validations': [{ rule }],
});

function definitionOf(spec: JsonSchema) {
  const schema = { openAPIV3Schema: { type: 'object', properties: { spec } } };
  const versions = [{ name: 'v1', served: true, storage: true, schema }];
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: 'things.a.dev' },
    spec: { group: 'a.dev', scope: 'Cluster', names: { plural: 'things', kind: 'Thing' }, versions },
  };
}

function define(spec: JsonSchema) {
  return customKind(
    orThrow(validate(definitionOf(spec), { strict: true })).object as CustomResourceDefinition,
  );
}

function verdict(schema: JsonSchema, spec: unknown): string {
  const object = { apiVersion: 'a.dev/v1', kind: 'Thing', metadata: { name: 'a' }, spec };
  const result = validate(object, { strict: true, kind: define(schema) });
  return E.isLeft(result) ? result.left.message : 'valid';
}

function fits(budget: number, work: () => unknown): boolean {
  const findings = new Findings();
  withinBudget(budget, 'spec', findings, work);
  return findings.clean;
}

const LARGE = {
  list: times(5_000, (at) => at),
  names: times(5_000, (at) => `h${at}`),
  map: Object.fromEntries(times(5_000, (at) => [`k${at}`, at])),
  text: 'ab'.repeat(5_000),
};

test.each([
  'self.list.all(b, true)',
  'self.list.exists(b, true)',
  'self.map.exists(b, true)',
  "'x' in self.names",
  'self.list == self.list',
  '[self.map] == [self.map]',
  'self.map[1] == 1',
  'size(self.text) > 0',
  "self.text.lowerAscii() == ''",
  "self.text.contains('c')",
  "self.text.matches('^[ab]*$')",
  "'a'.matches('a{900}')",
  "'a'.replace('', '', 999999999999) == ''",
  "['a', 'b'].join(self.text) == ''",
  "'%s'.format([self.map]) == ''",
  'size(self.list + self.list) > 0',
  'self.list.max() > 0',
  'sets.contains(self.names, self.names)',
  'int(self.text) > 0',
  'google.protobuf.ListValue{values: self.list} == []',
  `[1]${'.map(a, [a, a])'.repeat(30)}.all(a, a == a)`,
])('the work inside %s is charged, and || does not hide it', (expression) => {
  const [program, self] = [compile(`(${expression}) || true`, {}), celValue(LARGE)];
  expect(fits(4_000, () => program.run({ self }))).toBe(false);
});

test('an expression that does not read a large value is not charged for it', () => {
  const rule = "size(self.list) > 0 && 'k1' in self.map && self.text.startsWith('a') && self.names != []";
  const [program, self] = [compile(rule, {}), celValue(LARGE)];
  expect(fits(4_000, () => expect(program.run({ self })).toBe(true))).toBe(true);
});

test('lists that are built by +, map and filter keep their order [long]', () => {
  const rule = 'self.a + self.b == self.both && self.both.filter(x, true).map(x, x) + self.a == self.more';
  const program = compile(rule, {});
  const numbers = fc.array(fc.nat(), { size: 'medium' });
  fc.assert(
    fc.property(numbers, numbers, (a, b) => {
      const self = celValue({ a, b, both: [...a, ...b], more: [...a, ...b, ...a] });
      expect(program.run({ self })).toBe(true);
    }),
    { seed: 1 },
  );
});

test('the minimum budget that an object needs does not change once caches are filled', () => {
  const schema = listOf({
    type: 'string',
    pattern: 'a[ab]{3}$',
    'x-kubernetes-validations': [{ rule: "self.matches('^[ab]+$')" }],
  });
  const value = ['abbb', 'babab', 'aaaa'];
  const minimumBudget = (validator: () => Validator) => {
    let [low, high] = [0, 100_000];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (fits(middle, () => validator().check({ value, schema, path: '' }, new Findings()))) high = middle;
      else low = middle + 1;
    }
    return low;
  };
  const warm = new Validator();
  const cold = minimumBudget(() => new Validator());
  expect([cold > 0 && cold < 100_000, minimumBudget(() => warm)]).toEqual([true, cold]);
});

test('a validation that stalls for seconds still passes, because work is counted and not timed', () => {
  const stall = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_100);
  expect(fits(1, stall)).toBe(true);
});

test.each<[string, JsonSchema, unknown]>([
  ['a large program', { type: 'string', pattern: '(a?){1000}(b?){1000}c$' }, 'ab'.repeat(250_000)],
  [
    'defaults',
    listOf(fields(1, () => ({ type: 'string', default: 'a'.repeat(9_999) }))),
    times(9_999, () => ({})),
  ],
  ['an enum', listOf({ type: 'integer', enum: times(20_000, (at) => at) }), times(5_000, () => 0)],
  ['branches', listOf({ type: 'integer', anyOf: times(200, () => ({ minimum: 0 })) }), times(9_999, () => 0)],
])('an object is rejected for the cost of %s', (_name, schema, spec) => {
  expect(verdict(schema, spec)).toBe(
    'Thing.a.dev "a" is invalid: <nil>: Forbidden: validation exceeded its cost budget',
  );
});

test.each<[string, JsonSchema, unknown]>([
  ['a pattern', { type: 'string', pattern: '^[A-Za-z0-9+/]*={0,2}$' }, 'a'.repeat(1_000_000)],
  ['map', schemaWithRule('self.a.map(x, x) == self.a'), { a: times(20_000, (at) => at) }],
  ['sets', schemaWithRule('sets.contains(self.a, self.a)'), { a: times(100_000, (at) => `h${at}`) }],
])('a large object with %s is valid [long]', (_name, schema, spec) => {
  expect(verdict(schema, spec)).toBe('valid');
});

test.each<[string, JsonSchema]>([
  ['a repeated pattern', { type: 'string', pattern: `(?:${'ab'.repeat(1_500)}){1000}` }],
  ['folded ranges', { type: 'string', pattern: `(?i)${'[B-\\x{1E942}]'.repeat(100)}` }],
  ['whitespace', schemaWithRule(`(true${' '.repeat(60_000)})`)],
  ['brackets', schemaWithRule('('.repeat(5_000))],
  ['branches', { type: 'integer', anyOf: times(5_000, (minimum) => ({ minimum })) }],
])('a definition is rejected for the cost of %s', (_name, schema) => {
  expect(() => define(schema)).toThrow(/spec\.versions.*: Forbidden: validation exceeded its cost budget/);
});

const ruled = (schema: JsonSchema, rule: string) => ({ ...schema, 'x-kubernetes-validations': [{ rule }] });
const unique = (maxItems?: number) =>
  ruled({ ...listOf({ type: 'integer' }), maxItems }, 'self.all(a, self.exists_one(b, a == b))');

test.each<[string, (limit: number) => JsonSchema, number]>([
  ['items', unique, 1_580],
  ['length', (maxLength) => ruled({ type: 'string', maxLength }, 'self.contains(self)'), 7_905],
  [
    'occurrences',
    (maxItems) => ({ ...listOf(ruled({ type: 'string' }, "self.matches('a')")), maxItems }),
    31,
  ],
])('the estimated cost of a rule limits the %s', (_name, schema, largest) => {
  expect(define(schema(largest)).kind).toBe('Thing');
  expect(() => define(schema(largest + 1))).toThrow(
    /rule: Forbidden: estimated rule cost exceeds budget by factor of 1\.0/,
  );
});

test('the estimated costs of a schema have a limit for their total', () => {
  expect(() => define(fields(11, () => unique(1_580)))).toThrow('cost total for entire OpenAPIv3 schema');
});

test('a stored definition over the estimated limit can be updated until its schema changes', () => {
  const decoded = (schema: JsonSchema) => orThrow(decodeObject(definitionOf(schema), { strict: true }));
  const stored = decoded(unique(5_000)).object;
  expect([5_000, 5_001].map((limit) => E.isRight(checkDecoded(decoded(unique(limit)), stored)))).toEqual([
    true,
    false,
  ]);
});

test('a policy that exceeds its budget follows its failure policy', () => {
  const validations = [{ expression: "object.names.join(object.text) != '' || true" }];
  expect(
    violationsOf({ matchConstraints: {}, validations, failurePolicy: 'Fail' }, { object: LARGE }),
  ).toEqual([{ message: expect.stringContaining('exceeded its cost budget') }]);
  expect(
    violationsOf({ matchConstraints: {}, validations, failurePolicy: 'Ignore' }, { object: LARGE }),
  ).toEqual([]);
});

test('of 200 costly validations, some run with pauses and the rest get 429; another kind does not wait', async () => {
  let nowMs = 0;
  const pauses: number[] = [];
  const after = (ms: number, run: () => void) => {
    pauses.push(ms);
    setImmediate(() => {
      nowMs += ms;
      run();
    });
  };
  const clock = { monotonic: () => nowMs, after } as Clock;
  const [costly, other] = [{}, {}];
  const validation = () => {
    nowMs += 500;
    return 'ran';
  };
  const outcomes = times(200, () => paced({ clock }, costly, validation).catch(({ code }) => code));
  expect(await paced({ clock }, other, () => nowMs)).toBe(500);
  expect(await Promise.all(outcomes)).toEqual([
    ...times(6, () => 'ran'),
    ...times(194, () => 'TOO_MANY_REQUESTS'),
  ]);
  expect(pauses).toEqual(times(6, () => 500));
});
