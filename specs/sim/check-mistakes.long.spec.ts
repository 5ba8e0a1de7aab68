// Each mistake in setting up `troupe sim check` for manifests with an outage: none passes.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Io } from '../../cli/io.ts';
import { run } from '../../cli/run.ts';
import { WorkerPool } from '../../cli/sim/worker-pool.ts';
import { readManifestFiles } from '../../daemon/manifest-files.ts';
import { runSeed } from '../../lab/index.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { toYaml } from '../../schemas/manifest.ts';
import { app, budget, object, PROBED, service } from './support/apps.ts';
import { checkConfig } from './support/check.ts';

const root = mkdtempSync(join(tmpdir(), 'troupe-check-'));
const SETTINGS = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' } };
const SINGLE = app('shop', 1, PROBED);
const TEMPLATE = { spec: { containers: [{ name: 'shop', image: 'shop:1' }] } };
const spread = ['kubernetes.io/hostname', 'topology.kubernetes.io/zone'].map((topologyKey) => ({
  topologyKey,
  maxSkew: 1,
  whenUnsatisfiable: 'ScheduleAnyway',
  labelSelector: { matchLabels: { app: 'web' } },
}));
const CORRECT = [
  ...app(
    'web',
    2,
    { ...PROBED, lifecycle: { preStop: { sleep: { seconds: 5 } } } },
    { topologySpreadConstraints: spread },
  ),
  budget('web', { maxUnavailable: 1 }),
];
const FILES: Record<string, readonly object[]> = {
  'single.yaml': SINGLE,
  'settings.yaml': [SETTINGS],
  'zero.yaml': app('shop', 0, PROBED),
  'custom.yaml': [object('argoproj.io/v1alpha1', 'Rollout', 'shop', { replicas: 1 })],
  'rollout.yaml': [object('argoproj.io/v1alpha1', 'Rollout', 'shop', { template: TEMPLATE })],
  'policy.yaml': [object('kyverno.io/v1', 'Policy', 'tags', { rules: [{ spec: { template: TEMPLATE } }] })],
  'upper/web/web.yaml': CORRECT,
  'upper/web/shop.YAML': SINGLE,
  'invalid.yaml': app('web', -1),
  'blocked.yaml': app('shop', 1, { resources: { requests: { cpu: '100' } } }),
  'accepting.yaml': [checkConfig({ accept: [{ id: 'unschedulable' }] })],
  'misnamed.yaml': [checkConfig({ accept: [{ id: 'single-replica', object: 'deployment/shp' }] })],
  'images.yaml': [checkConfig({ images: [{ image: 'wbe', startTime: '5m' }] })],
  'old-image.yaml': [checkConfig({ images: [{ image: 'shop', startTime: '5s' }] })],
  'below/shop/app.yaml': SINGLE,
  'beside/settings.yaml': [SETTINGS],
  'beside/shop/app.yaml': SINGLE,
  'partly/web.yaml': CORRECT,
  'partly/shop/prod/app.yaml': SINGLE,
  'correct/web.yaml': CORRECT,
  'correct/tests/scenario.yaml': [{ apiVersion: 'lab.troupe.dev/v1', kind: 'Scenario' }],
  'correct/data/prices.yaml': [{ tea: 3 }],
  'correct/node_modules/chart/service.yaml': [service('other')],
};

beforeAll(() => {
  for (const [name, objects] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), objects.map(toYaml).join('---\n'));
  }
});
// The workers need a build.
beforeEach(() => {
  const runTask = ({ type, ...options }: any) => runSeed(options);
  jest
    .spyOn(WorkerPool.prototype, 'map')
    .mockImplementation((items, work) => Promise.all(items.map((item) => work(item, runTask))));
});
afterAll(() => rmSync(root, { recursive: true }));

/** `~` stands for the directory of the files, also in the output. */
async function check(line: string): Promise<{ code: number; text: string }> {
  let text = '';
  const output = { isTty: false, write: (chunk: string) => (text += chunk), drained: async () => {} };
  const { signal } = new AbortController();
  const io = { stdout: output, stderr: output, env: {}, sources: readManifestFiles, signal } as unknown as Io;
  const world = {
    io,
    clock: systemClock({ background: true }),
    version: '1',
    connect: () => Promise.reject(),
  };
  const code = await run(['sim', 'check', ...line.split(' ').map((word) => word.replace('~', root))], world);
  return { code, text: text.replaceAll(root, '~') };
}

test('the correct twin passes three times with default options', async () => {
  for (let run = 0; run < 3; run += 1)
    expect(await check('~/correct')).toEqual({ code: 0, text: expect.stringMatching(/^PASS sim check: /m) });
}, 300_000);

// biome-ignore format: a table
test.each([
  ['a wrong path', '~/singel.yaml', 2, 'does not exist'],
  ['a file without a workload', '~/settings.yaml', 3, 'The manifests contain no workload'],
  ['a workload of an operator', '~/custom.yaml', 3, 'The manifests contain no workload'],
  ['a custom workload beside another', '~/correct ~/rollout.yaml --only install', 3, 'Rollout default/shop has a pod template'],
  ['an extension in upper case', '~/upper/web --only install', 3, 'shop.YAML has manifests that were not read: write its'],
  ['such an extension in a subdirectory', '~/upper -R --only install', 3, '~/upper/web/shop.YAML has manifests'],
  ['no replicas', '~/zero.yaml', 3, 'Deployment default/shop has 0 replicas'],
  ['no replicas beside a workload', '~/correct ~/zero.yaml --only install', 3, 'default/shop has 0 replicas'],
  ['only subdirectories', '~/below', 2, '~/below/shop has manifests that were not read: add -R'],
  ['the workloads in a subdirectory', '~/beside', 3, '~/beside/shop has manifests that were not read: add -R'],
  ['some workloads in a subdirectory', '~/partly --only install', 3, '~/partly/shop has manifests'],
  ['a subdirectory in the previous release', '--from ~/partly ~/correct --only install', 3, '~/partly/shop has manifests'],
  ['a misspelled experiment', '~/single.yaml --only node-los', 2, 'must be one of'],
  ['an experiment for other workloads', '~/single.yaml --only hung-job', 3, 'hung-job applies to no workload'],
  ['one such experiment of two', '~/single.yaml --only install --only zone-loss', 3, 'zone-loss applies to no'],
  ['a misspelled image', '~/correct --config ~/images.yaml --only install', 3, 'spec.images[0] of the Check matches no'],
  ['a misspelled object to accept', '~/single.yaml --config ~/misnamed.yaml', 1, 'not found on deployment/shp'],
  ['an accepted workload that does not start', '~/blocked.yaml --config ~/accepting.yaml', 3, 'does not start'],
  ['an old error that stops the workload', '--from ~/blocked.yaml ~/blocked.yaml --fail-on new', 3, 'does not start'],
  ['an invalid previous release', '--from ~/invalid.yaml ~/correct --only upgrade', 3, 'upgrade did not run'],
  ['--no-strict', '~/single.yaml --only node-loss --no-strict', 1, 'single-replica'],
])('%s does not pass', async (_, line, code, text) => {
  expect(await check(line)).toEqual({ code, text: expect.stringContaining(text) });
});

test.each([
  ['~/upper/web ~/upper/web/shop.YAML', 'on 2 workloads'],
  ['~/correct ~/policy.yaml', 'PASS'],
  ['~/correct ~/rollout.yaml --accept custom-workload:rollout/default/shop', 'Accepted: custom-workload:'],
  ['~/partly -R', 'on 2 workloads'],
  ['~/partly ~/partly/shop/prod', 'on 2 workloads'],
  ['~/partly ~/partly/shop/prod/app.yaml', 'on 2 workloads'],
  ['~/partly --accept skipped:~/partly/shop', 'Accepted: skipped:~/partly/shop'],
  ['~/correct ~/zero.yaml --accept no-replicas:deployment/default/shop', 'Accepted: no-replicas:'],
  ['--from ~/single.yaml ~/correct --config ~/old-image.yaml', 'PASS'],
  ['~/partly --no-strict', 'Warning: ~/partly/shop has manifests'],
  ['~/blocked.yaml --config ~/accepting.yaml', 'Accepted: unschedulable'],
])('the install of %s passes', async (line, text) => {
  expect(await check(`${line} --only install`)).toEqual({ code: 0, text: expect.stringContaining(text) });
});

test('every report says that something was not tested', async () => {
  const { text } = await check('~/settings.yaml --report ~/out');
  const read = (name: string) => readFileSync(join(root, 'out', name), 'utf8');
  expect(text).toMatch(/^UNTESTED sim check: /m);
  expect(read('junit.xml')).toContain('failures="0" errors="1"');
  expect(read('report.html')).toContain('<title>UNTESTED sim check');
  expect(JSON.parse(read('report.json'))).toMatchObject({ verdict: 'untested', passed: false });
  expect(JSON.parse(read('report.sarif')).runs[0].invocations).toMatchObject([
    { executionSuccessful: false },
  ]);
});

test('a check that ends with an error leaves no file of an earlier report', async () => {
  await check('~/blocked.yaml --report ~/stale');
  expect(readdirSync(join(root, 'stale'))).toContain('replay-1-unschedulable.json');
  await check('~/singel.yaml --report ~/stale');
  expect(readdirSync(join(root, 'stale'))).toEqual([]);
});

test('SARIF calls a check that fails a successful run, also if its finding leaves a gap', async () => {
  expect(await check('~/blocked.yaml --report ~/failed')).toMatchObject({ code: 1 });
  const { runs } = JSON.parse(readFileSync(join(root, 'failed/report.sarif'), 'utf8'));
  expect(runs[0].invocations[0].executionSuccessful).toBe(true);
  expect(runs[0].invocations[0].toolExecutionNotifications).toContainEqual(
    expect.objectContaining({ level: 'error' }),
  );
});
