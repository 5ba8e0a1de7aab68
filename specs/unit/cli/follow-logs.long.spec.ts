// `troupe logs -f` of a workload or selector, on simulated nodes: every line is printed once, and in its pod's order.
import { STREAM_OPTIONS } from '../../../messaging/verb-options.ts';
import { cronJobOf, jobOf, logCluster, podOf, workloadOf } from '../../support/log-cluster.ts';

type LogCluster = Awaited<ReturnType<typeof logCluster>>;

/** Has each running container print numbered lines. */
function printer(cluster: LogCluster) {
  const printed: string[] = [];
  const printFor = async (ms: number) => {
    for (let elapsed = 0; elapsed < ms; elapsed += 400) {
      await cluster.print((pod) =>
        [0, 1].map(() => printed[printed.push(`${pod} line ${printed.length}`) - 1]!),
      );
      await cluster.clock.advance(400);
    }
  };
  const byPod = (lines: string[]) =>
    lines.toSorted((a, b) => a.split(' ')[0]!.localeCompare(b.split(' ')[0]!));
  const expectAllIn = (out: string) =>
    expect(byPod(out.split('\n').filter((line) => line.includes(' line ')))).toEqual(byPod(printed));
  return { printFor, expectAllIn };
}

const countOf = (out: string, line: string) => out.split('\n').filter((one) => one === line).length;

test.each([
  ['deployment/web', 'Deployment'],
  ['-l app=web', 'Deployment'],
  ['statefulset/web', 'StatefulSet'],
])('%s is followed through a rollout and a restart of an agent', async (target, kind) => {
  await using cluster = await logCluster({ nodes: 2 });
  const { printFor, expectAllIn } = printer(cluster);
  await cluster.apply(workloadOf(kind, 'v1', 6), 20_000);
  const following = cluster.spawn(`logs -f ${target}`);
  await cluster.clock.advance(100);
  await printFor(2_000);
  await cluster.stopNode();
  await printFor(2_000);
  await cluster.startNode();
  await cluster.apply(workloadOf(kind, 'v2', 6), 0);
  await printFor(30_000);
  await cluster.clock.advance(30_000);
  const { code, out, err } = await following.stop();
  expectAllIn(out);
  expect([countOf(out, 'v1 started'), countOf(out, 'v2 started'), code]).toEqual([6, 6, 0]);
  expect(err).not.toContain('error');
});

test('every run of a crashing container is printed once', async () => {
  await using cluster = await logCluster();
  const { printFor, expectAllIn } = printer(cluster);
  const following = cluster.spawn('logs -f -l app=web --tail=0');
  await cluster.clock.advance(100);
  await cluster.apply(workloadOf('Deployment', 'failing'), 0);
  await printFor(60_000);
  await cluster.clock.advance(2_000);
  const [pod] = await cluster.pods();
  const { restartCount } = pod!.status!.containerStatuses![0]!;
  const { out } = await following.stop();
  expectAllIn(out);
  expect(restartCount).toBeGreaterThan(2);
  expect(countOf(out, 'no such table')).toBe(restartCount! + 1);
});

test.each([
  ['--tail=1', 'last\n'],
  ['--tail=0', ''],
  ['--since=2s', 'old\nlast\n'],
])(
  'with %s, the lines of a pod that is deleted while its stream is cut come from the kept log',
  async (flag, first) => {
    await using cluster = await logCluster();
    const { printFor, expectAllIn } = printer(cluster);
    await cluster.apply(workloadOf('Deployment', 'v1'));
    await cluster.print(() => ['old', 'last']);
    await cluster.clock.advance(100);
    const following = cluster.spawn(`logs -f deployment/web ${flag}`);
    await cluster.clock.advance(100);
    cluster.faults.dropped = /_INBOX.*cli|\.stream\.|\.node\.n1\.logs/;
    await printFor(2_000);
    await cluster.apply(workloadOf('Deployment', 'v1', 0), 5_000);
    cluster.faults.dropped = undefined;
    await cluster.clock.advance(120_000);
    const { out, err } = await following.stop();
    expectAllIn(out);
    expect(out.slice(0, out.indexOf('web-'))).toBe(first);
    expect(err).toContain('retrying');
  },
);

test.each([
  ['Never', 2],
  ['OnFailure', 2],
])('following a Job with restartPolicy %s ends with the Job', async (restartPolicy, runs) => {
  await using cluster = await logCluster();
  await cluster.apply(jobOf('night', 'failing', {}, { restartPolicy }), 0);
  expect(await cluster.troupe('logs -f job/night')).toMatchObject({
    code: 0,
    out: 'no such table\n'.repeat(runs),
  });
});

test('a CronJob is followed from run to run, with init containers and without other Jobs', async () => {
  await using cluster = await logCluster();
  const cronJob = cronJobOf('report', 'done', { successfulJobsHistoryLimit: 0 });
  Object.assign(cronJob.spec.jobTemplate.spec.template.spec, {
    initContainers: [{ name: 'first', image: 'done' }],
  });
  await cluster.apply([cronJob, cronJobOf('report-2', 'failing')], 0);
  const following = cluster.spawn('logs -f cronjob/report --all-containers --prefix');
  await cluster.clock.advance(150_000);
  expect((await following.stop()).out).toMatch(
    /^(\[pod\/(report-\d+-\w+)\/first\] done\n\[pod\/\2\/main\] done\n){2}$/,
  );
});

test('a host of 0.11, which refuses the option that selects a run, is followed too', async () => {
  await using cluster = await logCluster();
  const known = STREAM_OPTIONS.logs!.filter((name) => name !== 'run' && name !== 'kept');
  const replaced = jest.replaceProperty(STREAM_OPTIONS as Record<string, string[]>, 'logs', known);
  await cluster.apply(workloadOf('Deployment', 'v1'));
  const following = cluster.spawn('logs -f deployment/web');
  await cluster.clock.advance(1_000);
  await cluster.print(() => ['more']);
  await cluster.clock.advance(1_000);
  replaced.restore();
  expect(await following.stop()).toMatchObject({ code: 0, out: 'v1 started\nmore\n' });
});

test('a log that began on a host of 0.11 is not repeated when a newer host serves the deleted pod', async () => {
  await using cluster = await logCluster();
  const known = STREAM_OPTIONS.logs!.filter((name) => name !== 'run' && name !== 'kept');
  const replaced = jest.replaceProperty(STREAM_OPTIONS as Record<string, string[]>, 'logs', known);
  await cluster.apply(workloadOf('Deployment', 'v1'));
  // The limit ends a log that is repeated for ever.
  const following = cluster.spawn('logs -f deployment/web --limit-bytes=33');
  await cluster.clock.advance(1_000);
  replaced.restore();
  await cluster.apply(workloadOf('Deployment', 'v1', 0));
  expect(await following.stop()).toMatchObject({ code: 0, out: 'v1 started\n' });
});

test('a pod whose label is removed and set again is printed once', async () => {
  await using cluster = await logCluster();
  const { clock, client } = cluster;
  const label = async (app: string | null) => {
    await clock.until(client.patch('pods', 'one', { metadata: { labels: { app } } }));
    await clock.advance(1_000);
  };
  await cluster.apply(podOf('one'));
  const following = cluster.spawn('logs -f -l app=web');
  for (const app of ['web', null, 'web']) await label(app);
  await cluster.print(() => ['more']);
  await clock.advance(1_000);
  expect(await following.stop()).toMatchObject({ code: 0, out: 'v1 started\nmore\n' });
});

test('pods that have ended are read within --max-log-requests', async () => {
  await using cluster = await logCluster({ agent: { limits: { logStreams: 4 } } });
  await cluster.apply(jobOf('many', 'done', { completions: 20, parallelism: 20 }), 20_000);
  const { code, out, err } = await cluster.troupe('logs -f job/many --max-log-requests=2');
  expect([code, out, err.includes('retrying')]).toEqual([0, 'done\n'.repeat(20), false]);
});

test.each([
  ['deployment/web', 'pods', '"watch" on pods.'],
  ['job/night', 'jobs', '"watch" on pods and jobs.'],
])('following %s without watch on %s names what is needed', async (target, plural, needed) => {
  await using cluster = await logCluster();
  await cluster.apply([workloadOf('Deployment', 'v1'), jobOf('night', 'v1')]);
  cluster.faults.forbidden = new RegExp(`\\.api\\.watch\\.${plural}\\.`);
  const { code, err } = await cluster.troupe(`logs -f ${target}`);
  expect([code, err]).toEqual([1, expect.stringContaining(`needs "list" and ${needed} To follow one pod`)]);
});

test('the limits of streams, bytes and waiting hold', async () => {
  await using cluster = await logCluster();
  expect(await cluster.troupe('logs -f -l app=web --pod-running-timeout 5s')).toMatchObject({
    code: 1,
    err: expect.stringContaining('timed out waiting for the condition'),
  });
  await cluster.apply(workloadOf('Deployment', 'v1', 2));
  const following = cluster.spawn('logs -f deployment/web --max-log-requests=2 --limit-bytes=2');
  await cluster.clock.advance(1_000);
  await cluster.apply(workloadOf('Deployment', 'v1', 3));
  expect(await following.ended()).toMatchObject({
    code: 1,
    out: 'v1\nv1\n',
    err: expect.stringContaining('follow 3 log streams, but maximum allowed concurrency is 2'),
  });
});

test.each([
  ['deployment/web', 'deployments', 'shop/web'],
  ['deployment/web', 'namespaces', 'shop'],
  ['-l app=web', 'namespaces', 'shop'],
])('following %s outlasts its pods, and ends when it is deleted from %s', async (target, plural, name) => {
  await using cluster = await logCluster();
  const web = (replicas: number) => ({
    ...workloadOf('Deployment', 'v1', replicas),
    metadata: { name: 'web', namespace: 'shop' },
  });
  await cluster.apply([{ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } }, web(1)]);
  const following = cluster.spawn(`logs -f ${target} -n shop`);
  for (const replicas of [1, 0, 1]) await cluster.apply(web(replicas), 12_000);
  await cluster.remove(plural, name, {}, 30_000);
  expect(following.err).toMatch(/Stopped following: \S+ "(web|shop)" not found\n$/);
  expect(await following.ended()).toMatchObject({ code: 0, out: 'v1 started\nv1 started\n' });
});
