// What makes `troupe lab run` fail or leave something untested, and the Events and logs of its report.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { imageOf, writeOciArchive } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import type { Report } from '../../lab/reports/report.ts';
import type { ScenarioSpec, StepSpec } from '../../lab/scenarios/spec.ts';
import { object, service, workload } from '../sim/support/apps.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { troupe } from '../support/real-cluster.ts';

const work = mkdtempSync('/tmp/troupe-verdict-');
let lab: SpecLab;

jest.setTimeout(240_000);
beforeAll(async () => {
  lab = await startLab('--nodes', '1', '--profile', 'kubernetes');
});
afterAll(async () => {
  rmSync(work, { recursive: true });
  expect(await lab?.remove()).toEqual([]);
});

const QUICK = { terminationGracePeriodSeconds: 1 };
const shell = (script: string, more?: object) => ({
  name: 'main',
  image: 'busybox',
  command: ['sh', '-c', script],
  ...more,
});
const pod = (name: string, script = 'sleep 999', more?: object) => ({
  ...object('v1', 'Pod', name, { ...QUICK, containers: [shell(script, more)] }),
  metadata: { name, labels: { app: name } },
});
const job = (name: string, script: string, spec?: object) =>
  object('batch/v1', 'Job', name, {
    backoffLimit: 0,
    template: { spec: { ...QUICK, restartPolicy: 'Never', containers: [shell(script)] } },
    ...spec,
  });

async function run(objects: object[], given: ScenarioSpec, ...flags: string[]) {
  const spec = { cluster: { nodes: 1, hosts: 1 }, endAfterSteps: true, setupTimeout: '2m', ...given };
  const scenario = { apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario', metadata: { name: 'verdict' }, spec };
  writeFileSync(join(work, 'app.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects }));
  writeFileSync(join(work, 'scenario.json'), JSON.stringify(scenario));
  const inputs = ['-f', join(work, 'app.json'), '--scenario', join(work, 'scenario.json'), '--report', work];
  const { code, stdout, stderr } = await troupe([
    'lab',
    'run',
    '--name',
    lab.name,
    '--directory',
    lab.plan.directory,
    ...inputs,
    ...flags,
  ]);
  if (code === 2) throw new Error(stderr);
  const [json, html, junit] = ['report.json', 'report.html', 'junit.xml'].map((name) =>
    readFileSync(join(work, name), 'utf8'),
  );
  const report = JSON.parse(json!) as Report;
  return {
    code,
    stdout,
    json,
    html,
    junit,
    report,
    result: report.failures[0]?.example ?? report.passingExample!,
  };
}

test('a Job that fails after the last step fails the run with its log, although its TTL deletes it', async () => {
  const check = job('check', 'sleep 4; echo "order $((3 + 4)) is lost"; exit 1', {
    ttlSecondsAfterFinished: 0,
  });
  const { code, stdout, html, result } = await run([job('load', 'true')], {
    steps: [{ type: 'apply', objects: [check] }],
  });
  expect([code, result.violation]).toMatchObject([
    1,
    { invariant: 'jobs-succeed', subject: 'Job default/check' },
  ]);
  for (const text of [stdout, html]) expect(text).toContain('order 7 is lost');
});

test('exec fails the run by its exit code, and the report has bounded logs and Events without Secrets', async () => {
  const secret = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'key' },
    stringData: { KEY: 'hunter22' },
  };
  const db = pod('db', 'seq 5000; echo "<b>$KEY"; sleep 999', { envFrom: [{ secretRef: { name: 'key' } }] });
  const steps: StepSpec[] = [
    { type: 'container-kill', target: 'db' },
    { type: 'settle' },
    { type: 'exec', target: 'db', command: ['true'] },
    { type: 'exec', target: 'db', command: ['sh', '-c', 'echo "wrong $KEY" >&2; exit 3'] },
  ];
  const { code, stdout, json, html, junit, result } = await run([secret, db], { steps });
  const message = 'sh in Pod default/db exited with code 3: wrong <redacted>';
  expect([code, result.violation]).toMatchObject([1, { id: 'spec.steps[3]', message }]);
  const text = expect.stringMatching(/^4802\n.*5000\n<b><redacted>$/s);
  expect(result.logs).toEqual(
    [0, 1].map((restartCount) => ({
      pod: 'default/db',
      container: 'main',
      restartCount,
      text,
      file: `logs/default_db_main_${restartCount}.log`,
    })),
  );
  const whole = readFileSync(join(work, result.logs![0]!.file!), 'utf8');
  expect([whole.split('\n').length, whole]).toEqual([
    5_002,
    expect.stringMatching(/^ *-\d.*s <b><redacted>\n$/s),
  ]);
  expect(result.events).toContainEqual(
    expect.objectContaining({ object: 'Pod default/db', reason: 'Started' }),
  );
  expect([stdout, json, html, junit].join()).not.toContain('hunter22');
  expect(html).not.toContain('<b>');
});

test.each<[string, object, string]>([
  ['absent', { target: 'other' }, 'select no pod'],
  ['slow', { timeout: '1s' }, 'did not end within'],
  ['interrupted', {}, 'the fault phase ended before it finished'],
])('an exec step without an exit code fails the run: %s', async (name, fields, message) => {
  const steps: StepSpec[] = [{ type: 'exec', target: name, command: ['sleep', '99'], ...fields }];
  const { code, result } = await run([pod(name)], { duration: 'timeout' in fields ? '1m' : '2s', steps });
  expect([code, result.violation?.message]).toEqual([1, expect.stringContaining(message)]);
});

test('a paused TCP server is an outage, although the kernel accepts its connections', async () => {
  const ports = [{ port: 6379 }];
  const objects = [
    pod('cache', 'httpd -f -p 6379'),
    { ...service('cache'), spec: { selector: { app: 'cache' }, ports } },
  ];
  const { result } = await run(objects, {
    steps: [{ type: 'pod-pause', target: 'cache', duration: '1s' }],
    invariants: [{ type: 'service-available', service: 'cache' }],
  });
  expect(result.violation).toMatchObject({ subject: 'Service default/cache' });
});

test('a fault that tests too little, an endless Job and an inherited claim are gaps', async () => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } };
  const mounted = shell('sleep 999', { volumeMounts: [{ name: 'data', mountPath: '/data' }] });
  const set = workload(
    'StatefulSet',
    'set',
    { volumeClaimTemplates: [{ metadata: { name: 'data' }, spec }] },
    mounted,
    QUICK,
  );
  const target = { kind: 'Pod', name: 'set-0' };
  const steps: StepSpec[] = [
    { type: 'clock-skew', target, offset: '1s', duration: '1s' },
    { type: 'pod-kill', target, count: '50%' },
  ];
  const claim = object('v1', 'PersistentVolumeClaim', 'data-set-0', spec);
  await lab.client.apply(claim);
  const first = await run([set, job('endless', 'sleep 999')], { steps });
  expect([first.code, ...first.report.gaps.toSorted()]).toEqual([
    3,
    ...[/^Job default\/endless did not finish/, /^clock-skew /, /^pod-kill .* never hit/].map((text) =>
      expect.stringMatching(text),
    ),
  ]);
  for (const text of [first.stdout, first.html]) expect(text).toContain('UNTESTED');

  const second = await run([set], {});
  expect([second.code, second.stdout]).toEqual([3, expect.stringContaining('old-claim:default/data-set-0')]);
  const removal = second.report.gaps[0]!.split(': troupe ')[1]!;
  expect(await troupe(removal.split(' '))).toMatchObject({ code: 0 });
  expect(await run([set], {})).toMatchObject({ code: 0, report: { warnings: [] } });
});

test('a crash fails the run although a fault can fail its probe, and a kill for that probe does not', async () => {
  const serve = "echo ok >/tmp/index.html; trap 'exit 0' TERM; httpd -p 80 -h /tmp";
  const livenessProbe = {
    httpGet: { port: 80 },
    periodSeconds: 1,
    failureThreshold: 2,
    initialDelaySeconds: 1,
  };
  const crash = 'until [ -e /tmp/crash ]; do sleep 0.2; done; sleep 2; echo no database; exit 3';
  const objects = [
    pod('probed', `${serve}; sleep 999 & wait`, { livenessProbe }),
    pod('crasher', `${serve}; ${crash}`, { livenessProbe: { ...livenessProbe, failureThreshold: 99 } }),
  ];
  const steps: StepSpec[] = [
    { type: 'exec', target: 'crasher', command: ['touch', '/tmp/crash'] },
    { type: 'network-loss', target: { kind: 'Pod' }, count: 'all', duration: '5s' },
  ];
  const { code, stdout, report, result } = await run(objects, { steps });
  expect([code, ...report.findings]).toEqual([
    1,
    'Container main of Pod default/crasher has exited with code 3, which no fault caused',
  ]);
  expect(stdout).toMatch(/\| no database\n.*exit:default\/crasher/);
  expect(result.events).toContainEqual(
    expect.objectContaining({
      object: 'Pod default/probed',
      message: expect.stringContaining('failed liveness'),
    }),
  );
  expect(await run(objects, { steps }, '--accept', 'exit:default/crasher')).toMatchObject({ code: 0 });
});

test('each run gets the build in its image archive, although the node has the tag already', async () => {
  const base = await buildBusybox(join(work, 'image'));
  const archive = join(work, 'shop.tar');
  for (const build of ['first', 'second']) {
    const config = { ...JSON.parse(base.config.toString()), config: { Env: [`BUILD=${build}`] } };
    await writeOciArchive(
      imageOf(base.layer, Buffer.from(JSON.stringify(config))),
      'docker.io/team/shop:1',
      archive,
    );
    const { result } = await run(
      [pod(build, 'echo $BUILD; sleep 999', { image: 'team/shop:1' })],
      {},
      '--image',
      archive,
    );
    expect(result.logs).toMatchObject([{ pod: `default/${build}`, text: build }]);
  }
});
