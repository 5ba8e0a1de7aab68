// The decisions of the queue: its jobs, their order, what may run together, and the summary.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { inNode, SETUP } from './in-node.ts';

const ROOT = join(SETUP, '..');
const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const specFiles = (): string[] =>
  inNode('tree.mjs', 'filesUnder', ROOT, 'specs').filter((path: string) => path.endsWith('.spec.ts'));
const jobsOf = (paths: string[], long = paths): any[] => inNode('queue/jobs.mjs', 'jobsOf', paths, long);
const idsOf = (jobs: { id: string }[]) => jobs.map(({ id }) => id);

test('each spec file, also a later one, is in the shards of the workflow, and no job is in two [long]', () => {
  const { jobs: workflow } = parse(read('.github/workflows/ci.yml'));
  const shards = workflow.test.strategy.matrix.include.flatMap(({ command }: { command: string }) => {
    const [, index, count] = /--shard=(\d+)\/(\d+)$/.exec(command) ?? [];
    return index ? [{ index: Number(index), count: Number(count) }] : [];
  });
  const later = ['system', 'exclusive', 'unit', 'new-folder'].map((one) => `specs/${one}/later.spec.ts`);
  const files = [...specFiles(), ...later];
  const jobs = jobsOf(files.filter((path) => !path.startsWith('specs/unit/') || path.includes('later')));
  const costs = JSON.parse(read('setup/queue/costs.json'));
  const sharded = shards.flatMap((shard: object) =>
    inNode('queue/schedule.mjs', 'shardOf', jobs, costs, shard),
  );
  expect(idsOf(sharded).sort()).toEqual(idsOf(jobs).sort());
  expect([...new Set(jobsOf(files).map(({ path }) => path))].sort()).toEqual(
    files.filter((path) => !path.startsWith('specs/machine/')).sort(),
  );
});

test('each file that jobs.mjs names exists', () => {
  const named = read('setup/queue/jobs.mjs').match(/(?<=^ {2}')\w+\/[\w-]+(?=',$)/gm)!;
  const files = specFiles();
  expect(named).toContain('system/demo');
  expect(named.filter((name) => !files.includes(`specs/${name}.spec.ts`))).toEqual([]);
});

test('the reference names the specs and the versions of the area nats-version', () => {
  const page = read('docs/reference/nats-servers.md');
  const repeated = jobsOf(specFiles(), []).filter(({ area }) => area === 'nats-version');
  expect(repeated.map(({ path }) => path).sort()).toEqual(page.match(/(?<=^\| `)specs\/\S+(?=`)/gm)!.sort());
  const versions = read('.github/workflows/ci.yml').match(/(?<=nats: )[\d.]+/g)!;
  expect(versions.filter((version) => !page.includes(version))).toEqual([]);
});

test("files run on containerd 2, and the runtime port and the demo on Debian 12's", () => {
  const names = ['system/up', 'conformance/runtime', 'system/demo', 'unit/short'];
  const jobs = jobsOf(
    names.map((name) => `specs/${name}.spec.ts`),
    [],
  );
  expect(jobs.map(({ id, containerd }) => `${id} ${containerd}`)).toEqual([
    'system/up 2',
    'conformance/runtime 2',
    'conformance/runtime@containerd-1 1',
    'system/demo 1',
  ]);
});

describe('the schedule', () => {
  const costs = {
    light: [100, 20],
    medium: [200, 120],
    heavy: [300, 360],
    sim: [50, 50],
    latency: [900, 90],
  };
  const job = (id: string, more = {}) => ({
    id,
    sort: { sim: 'memory', latency: 'alone' }[id] ?? 'real',
    ...more,
  });
  const next = (waiting: string[], running: object[], busyCores = 0) =>
    inNode('queue/schedule.mjs', 'nextJob', {
      waiting: waiting.map((id) => job(id)),
      running,
      costs,
      cores: 2,
      busyCores,
    })?.id;

  test('starts the longest first, and those that run alone last', () => {
    const jobs = Object.keys(costs).map((id) => job(id));
    const order = idsOf(inNode('queue/schedule.mjs', 'inOrder', jobs, costs));
    expect(order).toEqual(['heavy', 'medium', 'light', 'sim', 'latency']);
  });

  test.each([
    ['the first job that fits in 1.6 cores', ['medium', 'light'], [job('heavy')], 'light'],
    ['no job while the recent use is high', ['light'], [job('light', { recentCores: 1.7 })], undefined],
    ['a job while a heavy one is idle', ['medium'], [job('heavy', { recentCores: 0.1 })], 'medium'],
    ['no fourth job while three start', ['light'], Array(3).fill(job('light', { seconds: 1 })), undefined],
    ['no seventh real job', ['light'], Array(6).fill(job('light')), undefined],
    [
      'by the use of a job without a record',
      ['medium'],
      [job('new', { seconds: 20, cpuSeconds: 24 })],
      undefined,
    ],
    ['a simulation on what is left', ['heavy', 'sim'], [job('heavy')], 'sim'],
    ['no simulation when nothing is left', ['sim'], [job('heavy'), job('sim')], undefined],
    ['no real job beside a spec of latency', ['light', 'latency'], [job('latency')], undefined],
    ['a simulation on what a spec of latency leaves', ['light', 'sim'], [job('latency')], 'sim'],
    ['no spec of latency beside a real job', ['latency'], [job('light')], undefined],
    ['a spec of latency on an idle machine', ['latency'], [], 'latency'],
  ])('admits %s', (_name, waiting, running, expected) => {
    expect(next(waiting, running)).toBe(expected);
  });

  test('leaves other programs the cores that they use', () => {
    const starved = [job('light', { recentCores: 0.1 })];
    expect([0.5, 1.9].map((busyCores) => next(['light'], starved, busyCores))).toEqual(['light', undefined]);
  });
});

test('the time of a run counts overlapping jobs once, and no pause', () => {
  const results = [
    { startedAt: 0, seconds: 60 },
    { startedAt: 10_000, seconds: 20 },
    { startedAt: 50_000, seconds: 20 },
    { startedAt: 900_000, seconds: 5 },
  ];
  expect(inNode('queue/summary.mjs', 'elapsedSeconds', results)).toBe(75);
});
