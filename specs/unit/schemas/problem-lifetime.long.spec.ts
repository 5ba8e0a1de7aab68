// When a problem begins and ends. At each moment of a story, `troupe why` and an open dashboard agree on every object.
import { type Cluster, startCluster } from 'troupe';
import { followMap, why } from '../../support/diagnosis-agreement.ts';

jest.setTimeout(120_000);

const object = (apiVersion: string, kind: string, name: string, spec: object): any => ({
  apiVersion,
  kind,
  metadata: { name },
  spec,
});
const labels = { app: 'web' };
const template = (container: object = {}, spec: object = {}) => ({
  metadata: { labels },
  spec: { containers: [{ name: 'main', image: 'app', ...container }], ...spec },
});
const workload = (kind: string, container?: object, more?: object) =>
  object('apps/v1', kind, 'web', {
    selector: { matchLabels: labels },
    template: template(container),
    ...more,
  });
const service = object('v1', 'Service', 'web', { selector: labels, ports: [{ port: 80 }] });
const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
const probe = { exec: { command: ['check'] }, periodSeconds: 1 };

async function story(run: any, objects: any[]) {
  const cluster: Cluster = await startCluster({
    time: 'virtual',
    seed: 1,
    nodes: 1,
    images: { app: { run } },
  });
  const page = followMap(cluster);
  await page.agreed();
  await cluster.apply(objects);
  return {
    cluster,
    page,
    /** The dashboard's Problems after this much more time. */
    async problemsAfter(seconds: number) {
      await cluster.advance(seconds * 1_000);
      return (await page.agreed()).problems.map(({ kind, cause }) => `${kind} ${cause}`).sort();
    },
    async [Symbol.asyncDispose]() {
      await page[Symbol.asyncDispose]();
      await cluster.close();
    },
  };
}

test.each([
  ['an error', { exitCode: 2 }, {}],
  ['code 0', { exitCode: 0 }, {}],
  [
    'an error, before it is ready',
    { exitCode: 2 },
    { readinessProbe: { ...probe, initialDelaySeconds: 15 } },
  ],
])('a container that keeps exiting with %s is a problem until it stays up', async (_, exit, container) => {
  const run = ({ attempt }: any) => (attempt < 4 ? { ...exit, exitAfterMs: attempt < 2 ? 200 : 50_000 } : {});
  await using app = await story(run, [workload('Deployment', container), service]);
  const looping = ['Deployment ContainerExited', 'Pod ContainerExited'];
  const seen = new Set();
  await app.cluster.advance('5s');
  for (let step = 0; step < 12; step += 1) {
    expect(await app.problemsAfter(20)).toEqual(looping);
    const [status] = ((await app.cluster.list('pods')).items[0] as any).status.containerStatuses;
    seen.add(status.ready ? 'ready' : Object.keys(status.state)[0]);
  }
  expect([...seen]).toEqual(expect.arrayContaining(['ready', 'waiting']));
  expect(await app.problemsAfter(60)).toEqual([]);
});

test('an OOM kill is a problem for ten minutes, with the last lines of that run', async () => {
  const run = ({ attempt }: any) =>
    attempt === 0 ? { exitAfterMs: 5_000, isOutOfMemory: true, log: ['loading'] } : {};
  await using app = await story(run, [workload('Deployment', { resources: { limits: { memory: '64Mi' } } })]);
  const killed = ['Deployment OOMKilled', 'Pod OOMKilled'];
  expect(await app.problemsAfter(12)).toEqual(killed);
  expect(await why(app.cluster, 'default', 'deployment/web')).toMatch(
    /1 of 1 ready.*limit of 64Mi.*\| loading/s,
  );
  expect(await app.problemsAfter(500)).toEqual(killed);
  expect(await app.problemsAfter(110)).toEqual([]);
});

test('one crash is a warning for a minute, and no problem', async () => {
  const run = ({ attempt }: any) => (attempt === 0 ? { exitAfterMs: 5_000, exitCode: 1 } : {});
  await using app = await story(run, [workload('Deployment')]);
  expect(await app.problemsAfter(12)).toEqual([]);
  expect(await why(app.cluster, 'default', 'deployment/web')).toMatch(/Restarted: .* after exit code 1/);
  await app.problemsAfter(60);
  expect(await why(app.cluster, 'default', 'deployment/web')).toMatch(/has no problem/);
});

test.each([3, 0])(
  'a failed run of a CronJob that keeps %i good Jobs lasts until one completes',
  async (kept) => {
    let exitCode = 1;
    const jobTemplate = { spec: { backoffLimit: 0, template: template({}, { restartPolicy: 'Never' }) } };
    const spec = { schedule: '*/5 * * * *', successfulJobsHistoryLimit: kept, jobTemplate };
    await using app = await story(
      () => ({ exitAfterMs: 60_000, exitCode }),
      [object('batch/v1', 'CronJob', 'web', spec)],
    );
    const failed = ['CronJob ContainerExited', 'Job ContainerExited', 'Pod ContainerExited'];
    expect(await app.problemsAfter(300 - ((app.cluster.clock.now() / 1_000) % 300) + 90)).toEqual(failed);
    const [job] = (await app.cluster.list('jobs')).items;
    exitCode = 0;
    // The next Job is running.
    expect(await app.problemsAfter(240)).toEqual(failed);
    expect(await app.problemsAfter(60)).toEqual([]);
    expect(await app.problemsAfter(600)).toEqual([]);
    expect(await why(app.cluster, 'default', `job/${job!.metadata.name}`)).toMatch(
      /BackoffLimitExceeded.*exited with code 1.*Its owner has recovered since/s,
    );
  },
);

test('a failed pod of a Job lasts while the next one tries, and not after that has succeeded', async () => {
  let exitCode = 1;
  const job = object('batch/v1', 'Job', 'web', { template: template({}, { restartPolicy: 'Never' }) });
  await using app = await story(() => ({ exitAfterMs: 40_000, exitCode }), [job]);
  const failed = ['Job ContainerExited', 'Pod ContainerExited'];
  expect(await app.problemsAfter(45)).toEqual(failed);
  exitCode = 0;
  expect(await app.problemsAfter(25)).toEqual(failed);
  expect((await app.cluster.get('job', 'web')).status).toMatchObject({ ready: 1, failed: 1 });
  expect(await app.problemsAfter(60)).toEqual([]);
});

test('a Job whose pods keep failing beside one that runs is a problem, also between the attempts', async () => {
  let started = 0;
  const run = () => (started++ === 0 ? {} : { exitAfterMs: 5_000, exitCode: 1 });
  const spec = { parallelism: 2, completions: 2, template: template({}, { restartPolicy: 'Never' }) };
  await using app = await story(run, [object('batch/v1', 'Job', 'web', spec)]);
  for (const seconds of [10, 20, 40, 40, 40])
    expect(await app.problemsAfter(seconds)).toContain('Job ContainerExited');
});

test('a Deployment whose pods are evicted again and again is a problem until one stays', async () => {
  let writableBytes = 2 ** 21;
  const resources = { limits: { 'ephemeral-storage': '1Mi' } };
  await using app = await story(
    () => ({ writableBytes, ignoresTerm: true }),
    [workload('Deployment', { resources })],
  );
  expect(await app.problemsAfter(45)).toContain('Deployment Evicted');
  writableBytes = 0;
  expect(await app.problemsAfter(25)).toContain('Deployment Evicted');
  expect(await app.problemsAfter(90)).toEqual([]);
});

test('a StatefulSet that waits for its claim and its probe is never red as it starts', async () => {
  let exitCode = 1;
  const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: { ...claim, storageClassName: 'slow' } }];
  await using app = await story({ exec: () => ({ exitCode }) }, [
    {
      apiVersion: 'storage.k8s.io/v1',
      kind: 'StorageClass',
      metadata: { name: 'slow' },
      provisioner: 'example.dev/slow',
    },
    workload('StatefulSet', { readinessProbe: probe }, { volumeClaimTemplates }),
    service,
  ]);
  expect(await app.problemsAfter(5)).toEqual([]);
  expect(await why(app.cluster, 'default', 'statefulset/web')).toMatch(/unbound immediate/);
  const { accessModes, resources } = claim;
  const volume = {
    accessModes,
    capacity: resources.requests,
    storageClassName: 'slow',
    hostPath: { path: '/a' },
  };
  await app.cluster.apply(object('v1', 'PersistentVolume', 'disk', volume));
  expect(await app.problemsAfter(10)).toEqual([]);
  expect(await why(app.cluster, 'default', 'statefulset/web')).toMatch(/Readiness probe failed/);
  exitCode = 0;
  expect(await app.problemsAfter(60)).toEqual([]);
  expect([...app.page.everBad]).toEqual([]);
});

test('a claim that no volume fits is a problem, also once its first Event has expired', async () => {
  await using app = await story({}, [
    object('v1', 'PersistentVolumeClaim', 'data', { ...claim, storageClassName: '' }),
  ]);
  for (const seconds of [5, 4_000, 4_000])
    expect(await app.problemsAfter(seconds)).toEqual(['PersistentVolumeClaim FailedBinding']);
});

test('a Warning is amber until its source reports a success', async () => {
  await using app = await story({}, [workload('Deployment'), service]);
  await app.problemsAfter(5);
  const { uid } = (await app.cluster.get('service', 'web')).metadata;
  const healthAfter = async (type: string, reason: string) => {
    await app.cluster.advance('5s');
    const involvedObject = { kind: 'Service', namespace: 'default', name: 'web', uid };
    const lastTimestamp = new Date(app.cluster.clock.now()).toISOString();
    const event = { involvedObject, type, reason, lastTimestamp, source: { component: 'dns' } };
    await app.cluster.create({
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name: reason.toLowerCase() },
      ...event,
    });
    return (await app.page.agreed()).items.find(({ key }) => key === 'services.default.web')!.health;
  };
  expect([await healthAfter('Warning', 'SyncFailed'), await healthAfter('Normal', 'Synced')]).toEqual([
    'warn',
    'good',
  ]);
});

test('every one of many problems has its cause', async () => {
  const pods = [...Array(210).keys()].map((at) =>
    object('v1', 'Pod', `p${at}`, template({ resources: { requests: { cpu: '100' } } }).spec),
  );
  await using app = await story({}, pods);
  expect(await app.problemsAfter(5)).toEqual(Array(210).fill('Pod Unschedulable'));
});
