// The scenario parser: defaults, short forms, and errors with file, line and path.
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { defaultScenario, INVARIANT_FIELDS, parseScenario } from '../../../lab/scenarios/parse.ts';
import { FAULT_FIELDS } from '../../../lab/scenarios/step-schema.ts';
import { TroupeError } from '../../../schemas/errors.ts';

const HEADER = 'apiVersion: lab.troupe.dev/v1\nkind: Scenario\nmetadata: {name: test}\nspec:\n';
const readFile = (path: string): string => {
  if (path === 'v2.yaml') return 'kind: ConfigMap\nmetadata: {name: v2}';
  throw new Error('no such file');
};
const parse = (...lines: string[]) =>
  parseScenario(HEADER + lines.map((line) => `  ${line}\n`).join(''), 's.yaml', { readFile });

test('fills in defaults, expands short forms and converts durations', () => {
  const scenario = parse(
    'cluster: {nodes: 2}',
    'images: [{image: shop, startTime: 1.5s, dependsOn: [db, data/cache]}]',
    'faults:',
    '- {type: clock-skew, target: n2, offset: -1m, at: 0}',
    '- {type: pod-kill, target: {selector: {app: shop, tier: web}, state: binding}, count: all}',
    'steps:',
    '- {type: scale, object: deploy/prod/shop, replicas: 0}',
    '- {type: apply, file: v2.yaml}',
    'invariants: [{type: service-available, service: shop, maxGap: 1m30s}]',
  );
  expect(scenario).toStrictEqual({
    name: 'test',
    cluster: { nodes: [{ name: 'n1' }, { name: 'n2' }], hosts: 2, zones: 3, profile: 'kubernetes' },
    durationMs: 600_000,
    images: [{ image: 'shop', startTimeMs: 1_500, dependsOn: ['default/db', 'data/cache'] }],
    steps: [
      {
        id: 'spec.faults[0]',
        type: 'clock-skew',
        target: { kind: 'Node', name: 'n2' },
        count: 1,
        offsetMs: -60_000,
        atMs: 0,
      },
      {
        id: 'spec.faults[1]',
        type: 'pod-kill',
        target: { kind: 'Pod', selector: 'app=shop,tier=web', state: 'binding' },
        count: 'all',
      },
      {
        id: 'spec.steps',
        type: 'serial',
        atMs: 0,
        steps: [
          {
            id: 'spec.steps[0]',
            type: 'scale',
            object: { kind: 'deploy', namespace: 'prod', name: 'shop' },
            replicas: 0,
          },
          { id: 'spec.steps[1]', type: 'apply', objects: [{ kind: 'ConfigMap', metadata: { name: 'v2' } }] },
        ],
      },
    ],
    invariants: [
      { id: 'spec.invariants[0]', type: 'service-available', service: 'default/shop', maxGapMs: 90_000 },
      { id: 'defaults[0]', type: 'service-available', except: ['default/shop'], maxGapMs: 60_000 },
      ...defaultScenario().invariants.slice(1),
    ],
  });
});

test('the default scenario checks availability, convergence, drains, repeated work and Jobs', () => {
  expect(defaultScenario().invariants.map(({ type }) => type)).toEqual([
    'service-available',
    'converges',
    'drains-finish',
    'work-once',
    'jobs-succeed',
  ]);
});

test('an invariant replaces the default of its type, and an empty list all of them', () => {
  const { invariants } = parse('invariants: [{type: converges, within: 1s}]');
  expect(invariants).toHaveLength(5);
  expect(invariants.filter(({ type }) => type === 'converges')).toMatchObject([{ withinMs: 1_000 }]);
  expect(parse('invariants: []').invariants).toEqual([]);
});

test('the reference has a valid example, and lists every fault and invariant', () => {
  const page = readFileSync('docs/reference/scenarios.md', 'utf8');
  expect(parseScenario(/```yaml\n(.*?)```/s.exec(page)![1]!).name).toBe('upgrade');
  const types = Object.keys({ ...FAULT_FIELDS, ...INVARIANT_FIELDS });
  expect(types.filter((type) => !page.includes(`\n| \`${type}\` |`))).toEqual([]);
});

test.each([
  ['{type: node-kil}', '.type: Unsupported value: "node-kil": supported values: "node-kill"'],
  ['{type: constructor}', '.type: Unsupported value'],
  ['node-kill', ': Invalid value: "node-kill": must be an object with a type'],
  [
    '{type: node-kill, percent: 3}',
    '.percent: Forbidden: unknown field; supported fields: type, name, at, target',
  ],
  [
    '{type: node-kill, duration: 60}',
    '.duration: Invalid value: 60: must be a positive duration with a unit',
  ],
  [
    '{type: node-kill, target: n4}',
    '.target.name: Unsupported value: "n4": supported values: "n1", "n2", "n3"',
  ],
  ['{type: host-crash, count: 3}', '.count: Invalid value: 3: the cluster has only h1, h2'],
  ['{type: pod-kill, target: {selector: "a in"}}', '.target.selector: Invalid value'],
  ['{type: message-loss, percent: 101}', '.percent: Invalid value: 101'],
  ['{type: message-loss, subject: a.>.b}', '.subject: Invalid value'],
  ['{type: service-outage}', '.service: Required value'],
  ['{type: pod-kill, graceful: yes please}', '.graceful: Invalid value: "yes please": must be true or false'],
  ['{type: node-upgrade, nodes: [n9]}', '.nodes: Unsupported value: "n9"'],
  ['{type: clock-skew}', '.offset: Required value'],
  ['{type: apply}', '.file: Required value: set file or objects'],
  ['{type: apply, file: gone.yaml}', '.file: Invalid value: "gone.yaml": no such file'],
  [
    '{type: serial, steps: [{type: wait, duration: 9m}, {type: pod-kill, at: 1m}]}',
    '.steps[1]: Forbidden: starts at 600s',
  ],
])('refuses %s', (fault, message) => {
  expect(() => parse('faults:', '- {type: pod-kill}', `- ${fault}`)).toThrow(
    `s.yaml:7: spec.faults[1]${message}`,
  );
});

test('refuses a file that is not one Scenario', () => {
  expect(() => parseScenario('', 's.yaml')).toThrow('s.yaml:1: a scenario file must contain exactly one');
  expect(() => parseScenario(`${HEADER}---\n${HEADER}`, 's.yaml')).toThrow('s.yaml:6: ');
  expect(() => parseScenario('apiVersion: v1\nkind: Pod', 's.yaml')).toThrow(/^s.yaml:2: kind: [^\n]*$/);
});

test('any input gives plain JSON or a validation error [long]', () => {
  const value = fc.oneof(fc.jsonValue({ maxDepth: 2 }), fc.constantFrom('5s', 1, 'n1', 'all', 'deploy/a'));
  const key = fc.constantFrom(
    'at',
    'duration',
    'target',
    'count',
    'percent',
    'steps',
    'object',
    'objects',
    'offset',
  );
  const type = fc.constantFrom(...Object.keys(FAULT_FIELDS), 'serial', 'random', 'apply', 'delete');
  const property = fc.property(type, fc.dictionary(key, value, { maxKeys: 2 }), (type, fields) => {
    try {
      const scenario = parse(`faults: [${JSON.stringify({ type, ...fields })}]`);
      expect(JSON.parse(JSON.stringify(scenario))).toStrictEqual(scenario);
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error;
      expect(error.message).toMatch(/^s.yaml:5: spec.faults\[0\]/);
    }
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});
