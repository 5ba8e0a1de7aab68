// `testOperator` and `troupe sim operator` with real operator processes: the guide's example, and one with planted bugs.
import { readFileSync } from 'node:fs';
import { type OperatorTestOptions, testOperator } from 'troupe/lab';
import { resultOf } from '../support/program-result.ts';
import { Rig } from '../unit/cli/rig.ts';

jest.setTimeout(240_000);

const source = (text: string) => [
  { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a', labels: { copy: 'yes' } }, data: { text } },
];

const run = (mode: string, options: Partial<OperatorTestOptions>) =>
  resultOf(
    testOperator({
      command: [process.execPath, 'specs/support/secret-operator.mjs', mode],
      manifests: source('first'),
      steps: [{ apply: source('second') }],
      idleMs: 200,
      settleMs: 500,
      ...options,
    }),
  );

test('a correct operator passes every type of fault, with random values and a deletion', async () => {
  const watchFaults = ['break', 'delay', 'expire'].map((type) => `watch-${type}:watch:configmaps:2`);
  const report = await run('random', {
    steps: [{ apply: source('second') }, { delete: source('') }],
    only: [
      'lost-response:delete:secrets:1',
      'throttle:list:configmaps:1',
      'restart:update:secrets:1',
      'conflict',
      'downtime:step:1',
      'watch-skip:step:1',
      'watch-stale:step:1',
      ...watchFaults,
    ],
  });
  expect(report.runs.filter(({ outcome }) => outcome !== 'passed')).toEqual([]);
  expect(new Set(report.runs.map(({ fault }) => fault.type)).size).toBe(10);
  expect(report).toMatchObject({ verdict: 'passed', varyingFields: ['Secret default/a: data.password'] });
});

test.concurrent.each([
  ['no-retry', 'throttle:update:secrets:1'],
  ['no-rewatch', 'watch-break'],
  ['no-relist', 'watch-expire'],
])('the bug %s is found by %s, and the values of the Secret are not reported', async (mode, fault) => {
  const message = 'expected <redacted>, found <redacted>';
  expect(await run(mode, { only: [fault] })).toMatchObject({
    verdict: 'failed',
    runs: [{ step: 1, differences: [{ object: 'Secret default/a', path: 'data.text', message }] }],
  });
});

test.concurrent('an operator without a finalizer misses a deletion while it is down', async () => {
  expect(await run('correct', { steps: [{ delete: source('') }], only: ['downtime'] })).toMatchObject({
    verdict: 'failed',
    runs: [{ step: 1, differences: [{ object: 'Secret default/a', message: 'expected 0, found 1' }] }],
  });
});

test.concurrent('an operator that acts on events misses a skipped one, and repeats a stale one', async () => {
  const steps = [{ apply: source('rotate') }, { apply: source('first') }];
  const { runs } = await run('edge', { steps, only: ['watch-skip', 'watch-stale:step:1'] });
  expect(runs.map(({ fault, differences }) => [fault.id, differences.map(({ path }) => path)])).toEqual([
    ['watch-skip:step:1', ['data.rotations']],
    ['watch-stale:step:1', ['data.rotations']],
  ]);
});

test.concurrent('an event that the next one supersedes within a step is skipped', async () => {
  const steps = [{ apply: [...source('rotate'), ...source('first')] }];
  expect(await run('edge', { steps, only: ['watch-skip:watch:configmaps:1'] })).toMatchObject({
    runs: [{ outcome: 'failed', differences: [{ path: 'data.rotations' }] }],
  });
});

test.concurrent.each([
  [['get', 'create', 'update'], { verdict: 'passed', runs: [{ outcome: 'passed' }, { outcome: 'passed' }] }],
  [
    ['get', 'create'],
    {
      verdict: 'failed',
      runs: [
        { step: 1, denials: ['cannot update resource "secrets" in API group "" in the namespace "default"'] },
      ],
    },
  ],
])('the operator has the permissions of its account: %j on Secrets', async (verbs, expected) => {
  const rbac = { apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name: 'copier' } };
  const rules = [
    { apiGroups: [''], resources: ['configmaps'], verbs: ['get', 'list', 'watch'] },
    { apiGroups: [''], resources: ['secrets'], verbs },
  ];
  const binding = {
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: 'copier' },
    subjects: [{ kind: 'ServiceAccount', name: 'copier', namespace: 'default' }],
  };
  const manifests = [
    ...source('first'),
    { ...rbac, kind: 'Role', rules },
    { ...rbac, kind: 'RoleBinding', ...binding },
  ];
  const report = await run('no-retry', { manifests, serviceAccount: 'copier', only: ['rbac', 'downtime'] });
  expect(report).toMatchObject({ serviceAccount: 'default/copier', ...expected });
});

test.concurrent('an operator that exits after an error is started again', async () => {
  const report = await run('crash', { only: ['conflict'] });
  expect(report).toMatchObject({ verdict: 'passed', runs: [{ exits: 1 }] });
});

test.concurrent('time in which the operator is stopped or busy is not idle time', async () => {
  expect((await run('stalled', { steps: [], only: ['restart'] })).verdict).toBe('passed');
});

test.concurrent('a test in which no fault is reached is untested', async () => {
  const report = await run('correct', { steps: [], only: ['restart:create:secrets:9'] });
  expect(report).toMatchObject({ verdict: 'untested', runs: [{ outcome: 'not-reached' }] });
});

describe('troupe sim operator', () => {
  const files = { 'site.yaml': readFileSync('examples/operator/site.yaml', 'utf8') };
  const flags = '-f site.yaml --idle 500ms --settle 1s';
  const faults = '--only lost-response:create:configmaps:1 --only restart:create:configmaps:1';
  let rig: Rig;
  beforeAll(async () => {
    rig = await Rig.start();
  });
  afterAll(() => rig.stop());

  test("finds the duplicate child of the guide's operator, as the guide shows", async () => {
    const { code, out } = await rig.run(
      `sim operator ${flags} ${faults} -- node examples/operator/buggy.mjs`,
      { files },
    );
    const findings = out.slice(0, out.indexOf('FAIL operator:')).trim();
    expect(findings.match(/ConfigMap default\/blog-\*: expected 1, found 2/g)).toHaveLength(2);
    expect(readFileSync('docs/guides/testing-operators.md', 'utf8')).toContain(findings);
    expect(code).toBe(1);
  });

  test('passes the fixed operator', async () => {
    const outcome = await rig.run(`sim operator ${flags} ${faults} -- node examples/operator/fixed.mjs`, {
      files,
    });
    expect(outcome).toMatchObject({
      code: 0,
      out: 'PASS operator: 2 of 2 faults passed, 0 failed (seed 1)\n',
    });
  });

  test.each([
    ['', "the operator's command is required"],
    ['--only reboot -- true', 'must be fault IDs or the types lost-response'],
    ['--service-account web -- true', 'neither create nor bind the ServiceAccount default/web'],
    ['--step site.yaml -- true', 'must be apply=PATH or delete=PATH'],
    ['-- ./no-such-program', 'the operator could not be started'],
    ['-- false', 'the operator exited with code 1'],
    ['-- sleep 600', 'the operator sent no request'],
  ])('exits with 2 for "%s"', async (words, message) => {
    const outcome = await rig.run(`sim operator ${flags} ${words}`, { files });
    expect(outcome).toMatchObject({ code: 2, err: expect.stringContaining(message) });
  });
});
