// No mistake in the setup of `troupe sim run` or `simulate` turns a failing example into a pass.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { always, assertPassed, eventually, type SimulateOptions, simulate, TestError } from 'troupe/lab';
import { app, object, PROBED, service, template, workload } from '../sim/support/apps.ts';

interface Setup {
  readonly manifests?: readonly object[];
  readonly spec?: object;
  readonly accept?: readonly string[];
}

const [FAILED, INVALID, UNTESTED] = [1, 2, 3];
const KILL = { type: 'node-kill', target: { kind: 'Pod', selector: 'app=web' }, at: '1s', duration: '80s' };
/** One replica does not survive the loss of its node. */
const EXAMPLE = { manifests: app('web', 1), spec: { duration: '90s', faults: [KILL] } };
const TWIN = { manifests: app('web', 3, PROBED) };
const fault = (fields: object): Setup => ({ spec: { faults: [{ ...KILL, ...fields }] } });
const only = (step: object): Setup => ({ spec: { duration: '10s', faults: [{ ...step, at: '1s' }] } });
const checking = (invariant: object): Setup => ({ ...TWIN, spec: { invariants: [invariant] } });
const config = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'web' } };
const job = object('batch/v1', 'Job', 'migrate', {
  backoffLimit: 0,
  template: template('migrate', {}, { restartPolicy: 'Never' }),
});
const FAILED_JOB = {
  manifests: [...TWIN.manifests, job],
  spec: { images: [{ image: 'migrate', crashAfter: '1s' }], invariants: [{ type: 'converges' }] },
};
const KILLED_BY_PROBE = {
  manifests: [
    ...TWIN.manifests,
    workload('Deployment', 'worker', {}, { livenessProbe: { httpGet: { port: 80 } } }),
  ],
  spec: { images: [{ image: 'worker', probes: [{ probe: 'liveness', fails: true }] }] },
};
const BROKEN_RELEASE = {
  ...TWIN,
  spec: {
    images: [{ image: 'web:2', probes: [{ probe: 'readiness', fails: true }] }],
    faults: [{ type: 'rollout', object: 'deployment/web', image: 'web:2', at: '1s' }],
    invariants: [{ type: 'converges', within: '10s' }],
  },
};
const OTHER_SERVICE = {
  manifests: [...app('web', 1), ...app('db', 3)],
  spec: { invariants: [{ type: 'service-available', service: 'db', maxGap: '5m' }] },
};
const NO_SERVICE = {
  manifests: app('web', 1).slice(1),
  spec: { invariants: [{ type: 'service-available' }] },
};
const RESTART = {
  ...TWIN,
  spec: {
    faults: [{ type: 'rollout', object: 'deployment/web', at: '1s' }],
    invariants: [{ type: 'error-rate' }],
  },
};

// biome-ignore format: a table
const MISTAKES: [string, Setup, number, string][] = [
  ['none', {}, FAILED, 'has no ready endpoint'],
  ['a wrong selector', fault({ target: { kind: 'Pod', selector: 'app=wbe' } }), UNTESTED, '"app=wbe"} selected nothing'],
  ['a wrong name', fault({ target: { kind: 'Deployment', name: 'wbe' } }), UNTESTED, 'Check its target'],
  ['a wrong namespace', fault({ target: { kind: 'Pod', namespace: 'shop' } }), UNTESTED, 'Check its target'],
  ['a count that rounds to 0', fault({ count: '50%' }), UNTESTED, 'targets rounds down to 0'],
  ['a count above the targets', only({ type: 'pod-kill', count: 5 }), UNTESTED, 'found only 1 of its 5 targets'],
  ['a run that cuts the fault short', { spec: { duration: '30s' } }, UNTESTED, 'Raise spec.duration to at least'],
  ['too long a limit', { spec: { invariants: [{ type: 'service-available', maxGap: '60m' }] } }, UNTESTED, 'its maxGap'],
  ['a wrong image to pull', only({ type: 'pull-failure', image: 'wbe' }), UNTESTED, 'no image that matches "wbe"'],
  ['a node without pods', { ...fault({ target: 'n2' }), manifests: app('web', 1, {}, { nodeName: 'n1' }) }, UNTESTED, 'where no pod ran'],
  ['a wrong container', only({ type: 'container-kill', container: 'mian' }), UNTESTED, 'no container named "mian"'],
  ['a wrong subject', only({ type: 'message-loss', subject: 'nodes.>' }), UNTESTED, 'no message on "nodes.>"'],
  ['a fault of probes without probes', only({ type: 'probe-failure' }), UNTESTED, 'never hit anything'],
  ['a step without effect', only({ type: 'rollout', object: 'deployment/web', image: 'web' }), UNTESTED, 'had no effect'],
  ['no fault', { spec: { faults: [] } }, UNTESTED, 'Add one to spec.faults'],
  ['no workload', { ...fault({ target: {} }), manifests: [config] }, UNTESTED, 'Pass the manifests of a workload'],
  ['no check', { spec: { invariants: [] } }, UNTESTED, 'nothing was checked'],
  ['only an unrelated check', { spec: { invariants: [{ type: 'converges' }] } }, FAILED, 'has no ready endpoint'],
  ['only a check of another Service', OTHER_SERVICE, FAILED, 'default/web has no ready'],
  ['a check of a wrong Service', checking({ type: 'service-available', service: 'wbe' }), INVALID, 'no Service default/wbe'],
  ['a check without its budget', checking({ type: 'disruption-budgets' }), UNTESTED, 'no PodDisruptionBudget'],
  ['a check without a Job', checking({ type: 'jobs-succeed' }), UNTESTED, 'have no Job'],
  ['a check of a wrong effect', checking({ type: 'effect-count', effect: 'chrage', max: 1 }), UNTESTED, 'chrage never ran'],
  ['a check that allows everything', checking({ type: 'error-rate', maxPercent: 100 }), UNTESTED, 'could not fail'],
  ['a check without a Service', NO_SERVICE, UNTESTED, 'no Service has a selector'],
  ['a Service that never served', { manifests: [...TWIN.manifests, ...app('db', 0)] }, UNTESTED, 'default/db was never available'],
  ['a Service with a wrong selector', { manifests: [service('wbe'), ...app('web', 1).slice(1)] }, FAILED, 'selects no pod'],
  ['a wrong image', { ...TWIN, spec: { images: [{ image: 'wbe', startTime: '5m' }] } }, UNTESTED, 'no container used "wbe"'],
  ['a wrong name to accept', { accept: ['unavailable:default/wbe'] }, FAILED, 'did not occur'],
  ['a failed Job', FAILED_JOB, FAILED, 'Job default/migrate failed'],
  ['an exit without a fault', KILLED_BY_PROBE, FAILED, 'killed by its liveness probe'],
  ['no preStop hook', RESTART, FAILED, 'were refused'],
];

const directory = mkdtempSync(join(tmpdir(), 'troupe-mistakes-'));
afterAll(() => rmSync(directory, { recursive: true }));

function optionsOf({ manifests = EXAMPLE.manifests, spec, accept }: Setup): SimulateOptions {
  return {
    manifests,
    scenario: { ...EXAMPLE.spec, ...spec },
    accept,
    seeds: 1,
    shrink: false,
  } as SimulateOptions;
}

function command(setup: Setup, flags = '-f app.json --scenario scenario.json --seeds 1 --no-shrink') {
  const { manifests, scenario: spec, accept = [] } = optionsOf(setup);
  const write = (name: string, value: object): void =>
    writeFileSync(join(directory, name), JSON.stringify(value));
  write('app.json', { apiVersion: 'v1', kind: 'List', items: manifests });
  write('scenario.json', {
    apiVersion: 'lab.troupe.dev/v1',
    kind: 'Scenario',
    metadata: { name: 'test' },
    spec,
  });
  const words = `sim run ${flags} --report out`
    .split(' ')
    .concat(accept.flatMap((name) => ['--accept', name]));
  const { status, stdout, stderr } = spawnSync(process.execPath, [resolve('dist/bin/main.js'), ...words], {
    cwd: directory,
    encoding: 'utf8',
  });
  return { status, text: stdout + stderr };
}

test.each(MISTAKES)('the example does not pass with this mistake: %s', async (_, setup, status, text) => {
  const error = await simulate(optionsOf(setup)).catch((thrown) => thrown);
  const verdict = { [FAILED]: 'failed', [UNTESTED]: 'untested' }[status];
  expect([error.message, error.report?.verdict]).toEqual([expect.stringContaining(text), verdict]);
  expect(command(setup)).toEqual({ status, text: expect.stringContaining(text) });
  if (verdict)
    expect(readFileSync(join(directory, 'out/junit.xml'), 'utf8')).toContain(
      status === FAILED ? '<failure' : '<error',
    );
});

test('a scenario among the manifests, or a missing await, does not pass', async () => {
  const forgotten = command(TWIN, '-f app.json -f scenario.json --seeds 1');
  expect(forgotten).toEqual({ status: UNTESTED, text: expect.stringContaining('pass it with --scenario') });
  const pending = simulate(optionsOf({}));
  expect(() => assertPassed(pending as never)).toThrow('the awaited result');
  await expect(pending).rejects.toThrow(TestError);
  const invariants = [always('serves', (async () => true) as never)];
  await expect(simulate({ ...optionsOf(TWIN), invariants })).rejects.toThrow('must synchronously return');
});

test.each([
  ['a count', always('serves', (cluster) => cluster.readyPods().length), 'returned a number'],
  ['a count of 0', eventually('serves', () => 0), 'returned a number'],
  ['its offenders', always('serves', () => ['web']), 'returned an array'],
  ['a limit that is longer than the run', always('serves', () => true, { maxGap: '1h' }), 'its maxGap'],
])('an invariant with %s is untested', async (_, invariant, text) => {
  const setup = { ...TWIN, ...only({ type: 'pod-kill' }) };
  const error = await simulate({ ...optionsOf(setup), invariants: [invariant] }).catch((thrown) => thrown);
  expect([error.message, error.report?.verdict]).toEqual([expect.stringContaining(text), 'untested']);
});

test('a path in place of manifests is refused', async () => {
  await expect(simulate({ manifests: 'deploy/app.yaml' })).rejects.toThrow(
    'read the file, and pass its text',
  );
});

test('a fault may end with the phase, and a limit may reach into the recovery', async () => {
  const faults = [{ ...KILL, duration: '9s' }];
  const invariants = [{ type: 'service-available', maxGap: '2m' }];
  assertPassed(await simulate(optionsOf({ spec: { duration: '10s', faults, invariants } })));
});

test('the correct twin passes three seeds of three, also with the default mix', async () => {
  assertPassed(await simulate({ ...optionsOf(TWIN), seeds: 3 }));
  const text = expect.stringMatching(/^PASS .*: 3 seeds in/m);
  expect(command(TWIN, '-f app.json --scenario scenario.json --seeds 3')).toEqual({ status: 0, text });
  expect(command({ manifests: [...TWIN.manifests, job] }, '-f app.json --seeds 3')).toEqual({
    status: 0,
    text,
  });
});

test.each([
  ['job:default/migrate', FAILED_JOB],
  ['exit:default/worker', KILLED_BY_PROBE],
  ['unconverged:default/web', BROKEN_RELEASE],
  ['unavailable:default/web', {}],
  ['no-fault', { spec: { faults: [] } }],
])('%s can be accepted', async (name, setup) => {
  await expect(simulate(optionsOf(setup))).rejects.toThrow(`add "${name}"`);
  expect((await simulate(optionsOf({ ...setup, accept: [name] }))).summary).toContain(`Accepted: ${name}`);
});

test('a run goes on after an accepted violation, and its replay has the same verdict', () => {
  const { status, text } = command({
    ...FAILED_JOB,
    manifests: [...app('web', 1), job],
    accept: ['job:default/migrate'],
  });
  expect({ status, text }).toEqual({
    status: FAILED,
    text: expect.stringContaining('has no ready endpoint'),
  });
  const words = ['sim', 'replay', join(directory, 'out/seed-1.json'), '--accept', 'unavailable:default/web'];
  const replayed = spawnSync(process.execPath, ['dist/bin/main.js', ...words], { encoding: 'utf8' });
  expect(replayed).toMatchObject({ status: FAILED, stderr: expect.stringContaining('The trace matches') });
  expect(replayed.stdout).toContain('Warning: a replay cannot accept');
});

test('with strict: false, a gap is a warning', async () => {
  const { summary } = await simulate({ ...optionsOf({ spec: { faults: [] } }), strict: false });
  expect(summary).toContain('Warning: the scenario has no fault');
});
