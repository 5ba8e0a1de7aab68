// No mistake in setting up `troupe lab run` lets a database pass that loses its data in a restart.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { object, workload } from '../sim/support/apps.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { troupe } from '../support/real-cluster.ts';

const work = mkdtempSync('/tmp/troupe-mistakes-');
let lab: SpecLab;

jest.setTimeout(180_000);
beforeAll(async () => {
  lab = await startLab('--nodes', '1', '--profile', 'kubernetes');
});
afterAll(async () => {
  rmSync(work, { recursive: true });
  expect(await lab?.remove()).toEqual([]);
});

const SERVER = {
  image: 'busybox',
  command: ['sh', '-c', 'mkdir -p /data; trap exit TERM; httpd -f -p 7000 & wait'],
};
const CLAIM = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
const FORGETFUL = workload('StatefulSet', 'db', {}, SERVER);
const DURABLE = workload(
  'StatefulSet',
  'db',
  { volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: CLAIM }] },
  { ...SERVER, volumeMounts: [{ name: 'data', mountPath: '/data' }] },
);
const serviceOf = (app: string, port: number) =>
  object('v1', 'Service', 'db', { selector: { app }, ports: [{ port }] });
const SETTINGS = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } };

const POD = { kind: 'Pod', name: 'db-0' };
/** It fails if the directory is left from an earlier run. */
const WRITE = { type: 'exec', target: POD, command: ['mkdir', '/data/order'] };
const KILL = { type: 'container-kill', target: POD };
const SETTLE = { type: 'settle' };
const CHECK = { type: 'exec', target: POD, command: ['test', '-d', '/data/order'] };
const withFault = (fault: object) => ({ steps: [WRITE, fault, SETTLE, CHECK] });

interface Setup {
  readonly objects?: readonly object[];
  readonly spec?: object;
  readonly path?: string;
  readonly flags?: readonly string[];
}

async function run({
  objects = [FORGETFUL, serviceOf('db', 7000)],
  spec,
  path = 'app/db',
  flags = [],
}: Setup) {
  const limits = { setupTimeout: '1m', duration: '1m', endAfterSteps: true };
  const whole = { cluster: { nodes: 1, hosts: 1 }, ...limits, ...withFault(KILL), ...spec };
  const header = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario', metadata: { name: 'restart' } };
  mkdirSync(join(work, 'app/db'), { recursive: true });
  writeFileSync(
    join(work, 'app/db/all.json'),
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }),
  );
  writeFileSync(join(work, 'scenario.json'), JSON.stringify({ ...header, spec: whole }));
  const { code, stdout, stderr } = await troupe([
    ...['lab', 'run', '--name', lab.name, '--directory', lab.plan.directory, '--report', work],
    ...['-f', join(work, path), '--scenario', join(work, 'scenario.json'), ...flags],
  ]);
  if (code !== 2) {
    expect(stdout).toMatch(new RegExp(`^${['PASS', 'FAIL', '', 'UNTESTED'][code!]} restart`, 'm'));
    expect(/<(failure|error) /.test(readFileSync(join(work, 'junit.xml'), 'utf8'))).toBe(code !== 0);
  }
  return { code, output: stdout + stderr };
}

const LOSS = { type: 'network-loss', target: POD, duration: '1s' };

test.each<[string, Setup, number, RegExp]>([
  [
    'an accepted name that means something else',
    { flags: ['--accept', 'exit:default/db'] },
    1,
    /exited with code 1/,
  ],
  ['a wrong path', { path: 'ap' }, 2, /ap/],
  ['a folder whose manifests are one level down', { path: 'app' }, 2, /recognized file extensions/],
  ['a misspelled field', { spec: withFault({ ...KILL, contianer: 'main' }) }, 2, /contianer/],
  ['a wrong profile', { flags: ['--profile', 'troupe'] }, 2, /pass --profile kubernetes/],
  [
    'a wrong selector',
    { spec: withFault({ ...KILL, target: { kind: 'Pod', selector: { app: 'bd' } } }) },
    3,
    /no-hit/,
  ],
  ['a wrong container', { spec: withFault({ ...KILL, container: 'db' }) }, 3, /no-hit/],
  ["a fault that meets only the lab's own requests", { spec: withFault(LOSS) }, 3, /no-hit/],
  ['a check before the fault', { spec: { steps: [WRITE, CHECK, KILL], invariants: [] } }, 3, /no-check/],
  [
    'a wrong port of the Service',
    { objects: [FORGETFUL, serviceOf('db', 7001)], spec: { setupTimeout: '20s' } },
    1,
    /did not settle.*targetPort 7001/,
  ],
  [
    'a forgotten workload',
    { objects: [SETTINGS], spec: { steps: [{ type: 'node-pause', duration: '1s' }] } },
    3,
    /no-workload/,
  ],
])('with the mistake "%s", the run does not pass', async (_, setup, code, text) => {
  expect(await run(setup)).toEqual({ code, output: expect.stringMatching(text) });
});

test('a database with a claim passes three runs of three on one lab', async () => {
  for (let count = 0; count < 3; count += 1) {
    const result = await run({ objects: [DURABLE, serviceOf('db', 7000)] });
    expect(result).toEqual({ code: 0, output: expect.not.stringContaining('Warning') });
  }
});
