// `troupe logs` and `troupe why` for deleted pods, on simulated nodes.
import { text } from 'node:stream/consumers';
import { clientOf } from '../../../client/index.ts';
import { listKeptPods } from '../../../client/kept-logs.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { encode, respondError } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { asUserSubject, userInbox } from '../../../messaging/user-subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { cronJobOf, jobOf, logCluster, podOf, workloadOf } from '../../support/log-cluster.ts';
import { grantOf, rule } from '../../support/rbac.ts';

const subjects = subjectsOf('dev');

test('a deleted pod is read by its name, with the usual options, and is no pod for any other client', async () => {
  await using cluster = await logCluster();
  const { troupe, client, clock } = cluster;
  await cluster.apply(podOf('web'));
  await cluster.print(() => ['two', 'three']);
  await cluster.remove('pods', 'web');
  expect(await troupe('logs web')).toEqual({
    code: 0,
    out: 'v1 started\ntwo\nthree\n',
    err: expect.stringMatching(/^pod\/web was deleted at \S+Z\n$/),
  });
  expect((await troupe('logs -f pod/web --tail=1 --prefix')).out).toBe('[pod/web/main] three\n');
  expect((await troupe('logs web -c other')).err).toContain(
    'container "other" in the deleted pod "web" has no log',
  );
  expect((await troupe('logs web -p')).err).toContain(
    'previous terminated container "main" in the deleted pod',
  );
  expect(await troupe('logs other')).toEqual({
    code: 1,
    out: '',
    err: 'Error from server (NotFound): pods "other" not found\n',
  });
  await expect(clock.until(text(client.logs('web', { container: 'main' })))).rejects.toThrow(
    'pods "web" not found',
  );
  expect(await cluster.files().list('logs')).toEqual([]);
});

test.each([
  ['by force', { gracePeriodSeconds: 0 }, {}],
  ['but held by a finalizer', {}, { finalizers: ['example.com/hold'] }],
])('a pod that is deleted %s is read too', async (_how, options, metadata) => {
  await using cluster = await logCluster();
  await cluster.apply({ ...podOf('web'), metadata: { name: 'web', ...metadata } });
  await cluster.remove('pods', 'web', options);
  expect(await cluster.troupe('logs web')).toMatchObject({ code: 0, out: 'v1 started\n' });
});

test('a Job that has deleted its failing pod shows the error in logs, why and a failed wait', async () => {
  await using cluster = await logCluster({ nodes: 2 });
  const { troupe, client, clock } = cluster;
  await cluster.apply(jobOf('night', 'failing'), 0);
  await expect(clock.until(client.resource('jobs').ref('night').untilComplete())).rejects.toThrow(
    /exited with code 3. Its last lines:\n {2}\| no such table$/,
  );
  expect(await cluster.pods()).toEqual([]);
  expect(await troupe('logs job/night')).toMatchObject({ code: 0, out: 'no such table\n' });
  expect(await troupe('logs -f job/night')).toMatchObject({ code: 0, out: 'no such table\n' });
  const { out } = await troupe('why job/night');
  expect(out).toMatch(
    /BackoffLimitExceeded.*\nPod default\/night-\w+ was deleted at .*\n.*code 3.*\n {2}\| no such table\n/,
  );
  const [, advice] = /Read its log with "troupe (.*)"/.exec(out)!;
  expect((await troupe(advice!)).out).toBe('no such table\n');
});

test.each([0, 50, 500, 2_000])(
  'a failed wait has the error while its pod is removed, which takes %d ms',
  async (ms) => {
    await using cluster = await logCluster({ latencyMs: { removePodSandbox: ms } });
    await cluster.apply(jobOf('night', 'failing'), 0);
    await expect(
      cluster.clock.until(cluster.client.resource('jobs').ref('night').untilComplete()),
    ).rejects.toThrow(/exited with code 3. Its last lines:\n {2}\| no such table$/);
  },
);

test('the log of an init container that failed is the default, and -p reads the run before', async () => {
  await using cluster = await logCluster();
  const initContainers = [{ name: 'migrate', image: 'failing' }];
  await cluster.apply(podOf('web', 'v1', { initContainers }), 60_000);
  await cluster.remove('pods', 'web');
  const { out, err } = await cluster.troupe('logs web --timestamps');
  expect(err).toContain('container "migrate" exited with code 3');
  const previous = (await cluster.troupe('logs web -p --timestamps')).out;
  expect([out, previous]).toEqual(Array(2).fill(expect.stringMatching(/^\S+ no such table\n$/)));
  expect(previous < out).toBe(true);
  expect((await cluster.troupe('logs web --all-containers --prefix')).out).toBe(
    '[pod/web/migrate] no such table\n',
  );
});

test('a Job that its TTL or its CronJob has deleted is read by its name and by the CronJob', async () => {
  await using cluster = await logCluster();
  const { troupe } = cluster;
  await cluster.apply(jobOf('once', 'done', { ttlSecondsAfterFinished: 0 }), 10_000);
  await cluster.apply(cronJobOf('report', 'failing', { failedJobsHistoryLimit: 0 }), 190_000);
  expect((await troupe('get jobs')).out).toBe('');
  expect(await troupe('logs job/once')).toMatchObject({ code: 0, out: 'done\n' });
  expect(await troupe('why job/once')).toEqual({
    code: 1,
    out: expect.stringMatching(/^Pod default\/once-.*\n.*Its last lines:\n {2}\| done\n$/),
    err: expect.stringContaining('"once" not found'),
  });
  const last = await troupe('logs cronjob/report');
  expect([last.out, last.err]).toEqual(['no such table\n', expect.stringContaining('Found 3 deleted pods')]);
  const [, job] = /pod\/(report-\d+)-/.exec(last.err)!;
  expect((await troupe(`logs job/${job}`)).out).toBe('no such table\n');
  expect((await troupe('logs cronjob/report --deleted')).out).toBe('no such table\n'.repeat(3));
  // The newest run counts, whether or not its pod exists.
  await cluster.apply(cronJobOf('report', 'done', { failedJobsHistoryLimit: 0 }), 60_000);
  expect((await troupe('logs cronjob/report')).out).toBe('done\n');
  await cluster.apply(cronJobOf('report', 'failing', { failedJobsHistoryLimit: 0 }), 60_000);
  expect((await troupe('logs cronjob/report')).out).toBe('no such table\n');
});

test('a Job that is created again does not show the pods of the former one', async () => {
  await using cluster = await logCluster();
  await cluster.apply(jobOf('night', 'failing'), 60_000);
  await cluster.remove('jobs', 'night');
  await cluster.apply(
    jobOf('night', 'v1', { activeDeadlineSeconds: 5 }, { nodeSelector: { none: 'x' } }),
    20_000,
  );
  expect(await cluster.troupe('logs job/night')).toMatchObject({
    code: 1,
    err: expect.stringContaining('found no pod of job "night", nor the log of a deleted one'),
  });
  expect((await cluster.troupe('why job/night')).out).not.toContain('no such table');
});

test('a Deployment names its deleted pods, and is read from the newest once it has no other', async () => {
  await using cluster = await logCluster();
  const { troupe } = cluster;
  await cluster.apply(workloadOf('Deployment', 'v1'));
  await cluster.apply(workloadOf('Deployment', 'v2'), 10_000);
  expect(await troupe('logs deployment/web')).toMatchObject({
    out: 'v2 started\n',
    err: expect.stringMatching(/^Use --deleted for the logs of the deleted pod\/web-/),
  });
  expect((await troupe('logs deployment/web --deleted')).out).toBe('v1 started\n');
  await cluster.apply(workloadOf('Deployment', 'v2', 0), 10_000);
  expect((await troupe('logs deployment/web')).out).toBe('v2 started\n');
  await cluster.remove('deployments', 'web');
  expect((await troupe('logs deployment/web --deleted')).out).toBe('v1 started\nv2 started\n');
});

test('why shows the pod of a rejected release, also after the old release has lost a newer one', async () => {
  await using cluster = await logCluster({ nodes: 2 });
  const metadata = { name: 'web', annotations: { 'troupe.dev/trial': '30s' } };
  const release = (image: string, replicas: number) =>
    cluster.apply({ ...workloadOf('Deployment', image, replicas), metadata }, 20_000);
  await release('v1', 2);
  for (const replicas of [2, 3, 2]) await release('failing', replicas);
  expect((await cluster.troupe('why deployment/web')).out).toMatch(
    /^Deployment default\/web: ReleaseRejected.*exited with code 3. Its last lines:\n {2}\| no such table\n/s,
  );
  expect((await cluster.troupe('logs deployment/web')).out).toBe('v1 started\n');
  expect((await cluster.troupe('logs deployment/web --deleted')).out).toBe('no such table\nv1 started\n');
});

test('hosts that lack the verb, as those of 0.11 do, are named at once', async () => {
  await using cluster = await logCluster({ nodes: 0 });
  const { clock, world } = cluster;
  const startedAt = clock.now();
  const { unread } = await clock.until(
    listKeptPods(clientOf({ ...world('old'), cluster: 'old' }), 'default', {}),
  );
  expect([unread, clock.now() - startedAt < 1_000]).toEqual([
    ['no host serves the logs of deleted pods'],
    true,
  ]);
});

test('--deleted prints each pod that has had a name, oldest first', async () => {
  await using cluster = await logCluster({ nodes: 2 });
  await cluster.apply(workloadOf('StatefulSet', 'v1'));
  for (const line of ['first', 'second']) {
    await cluster.print(() => [line]);
    await cluster.remove('pods', 'web-0', {}, 10_000);
  }
  expect((await cluster.troupe('logs web-0')).out).toBe('v1 started\n');
  expect((await cluster.troupe('logs web-0 --deleted --tail=1')).out).toBe('first\nsecond\n');
  await cluster.remove('statefulsets', 'web', {}, 10_000);
  expect(await cluster.troupe('logs web-0')).toMatchObject({
    out: 'v1 started\n',
    err: expect.stringContaining('Found 3 deleted pods, using the newest'),
  });
});

test.each([
  ['logs -l app=web --deleted', '--deleted needs the name of a pod or of a workload'],
  ['logs svc/web --deleted', '--deleted needs the name of a pod or of a workload'],
  ['logs web -f --deleted', '--deleted cannot be used with --follow'],
])('rejects troupe %s', async (line, problem) => {
  await using cluster = await logCluster({ nodes: 0 });
  expect(await cluster.troupe(line)).toMatchObject({ code: 1, err: expect.stringContaining(problem) });
});

test('why shows control codes as text, and asks the nodes only for a failure', async () => {
  const run = { log: ['\u001b]0;title\u0007\u001b[2Jbad\rnews'], exitAfterMs: 1_000, exitCode: 1 };
  await using cluster = await logCluster({ nodes: 3, images: { wild: { run } } });
  await cluster.apply([jobOf('wild', 'wild'), jobOf('good', 'done'), workloadOf('Deployment', 'v1')], 60_000);
  const requests = async (line: string) => {
    cluster.faults.subjects = [];
    const { out } = await cluster.troupe(line);
    return { out, count: cluster.faults.subjects.filter((one) => /\.node\..*\.keptlogs$/.test(one)).length };
  };
  const { out, count } = await requests('why job/wild');
  expect([out, count]).toEqual([expect.stringMatching(/\| .*bad.*news/), 3]);
  expect(out).not.toMatch(/[^\P{Cc}\n]/u);
  for (const line of ['why job/good', 'why deployment/web']) expect((await requests(line)).count).toBe(0);
});

test('a node that is silent, down or of 0.11 is named, since it may have the log', async () => {
  await using cluster = await logCluster();
  const { troupe, clock, faults } = cluster;
  await cluster.apply(jobOf('night', 'failing'), 60_000);
  const expectNamed = async (reason: string) => {
    const note = `Logs of deleted pods may be missing: node "n1" ${reason}.`;
    for (const line of ['logs job/night', 'logs night-abcde', 'logs job/gone'])
      expect(await troupe(line)).toMatchObject({ code: 1, err: expect.stringContaining(note) });
    expect((await troupe('why job/night')).out).toContain(note);
  };
  faults.dropped = /\.node\.n1\.keptlogs$/;
  await expectNamed('did not answer');
  faults.dropped = undefined;
  await cluster.stopNode();
  const old = cluster
    .world('old')
    .bus.subscribe(subjects.node('n1', 'keptlogs'), (message) =>
      respondError(message, new TroupeError('UNSUPPORTED', 'unknown node verb "keptlogs"')),
    );
  await expectNamed('runs a release that keeps no logs');
  old.unsubscribe();
  await clock.advance(120_000);
  await expectNamed('is not ready');
  await cluster.startNode();
  await clock.advance(5_000);
  expect((await troupe('logs job/night')).out).toBe('no such table\n');
});

test('reading takes pods/log in the namespace, and a grant for one name reads no other pod', async () => {
  await using cluster = await logCluster();
  const { clock, client, host } = cluster;
  await cluster.apply([podOf('mine'), podOf('other', 'v2')]);
  for (const name of ['mine', 'other']) await cluster.remove('pods', name);
  const { pods } = await clock.until(listKeptPods(client, 'default', {}));
  const uidOf = (name: string) => pods.find((pod) => pod.name === name)!.uid;
  const credentials = new UserCredentials({
    world: host.kernel.world,
    context: { cluster: 'dev', server: '' },
  });
  const { credential } = await clock.until(
    credentials.issue({ username: 'ann', groups: [], ttlMs: 3_600_000 }),
  );
  const { bus } = cluster.world('ann');
  let requests = 0;
  /** Resolves to everything that the user receives. */
  const ask = async (verb: string, name: string, body: object = {}, namespace = 'default') => {
    const inbox = `${userInbox(credential.id)}.${++requests}`;
    let received = '';
    bus.subscribe(inbox, ({ data, headers }) => {
      received += `${Buffer.from(data)} ${JSON.stringify(headers)}`;
    });
    const subject = subjects.api(verb, { plural: 'pods', namespace, name });
    bus.publish(asUserSubject(subject, credential.id), encode(body), {}, inbox);
    await clock.advance(1_000);
    return received;
  };
  const read = (name: string, uid: string, namespace?: string) =>
    ask('logs', name, { container: 'main', kept: { node: 'n1', uid } }, namespace);

  await cluster.apply(grantOf('ann', [rule('get list', 'pods')], 'default'));
  expect(await ask('keptlogs', 'mine')).toContain('forbidden');
  expect(await read('mine', uidOf('mine'))).toContain('forbidden');

  await cluster.apply(grantOf('ann', [rule('get', 'pods/log', '', 'mine')], 'default'));
  expect(await ask('keptlogs', 'mine')).toMatch(/^(?!.*other).*"name":"mine"/);
  expect(await read('mine', uidOf('mine'))).toContain('v1 started');
  for (const name of ['', 'other']) expect(await ask('keptlogs', name)).toContain('forbidden');
  expect(await read('other', uidOf('other'))).toContain('forbidden');
  expect(await read('mine', uidOf('other'))).toContain('is not kept');

  await cluster.apply([podOf('live', 'v2'), ...grantOf('ann', [rule('get', 'pods/log')], 'kube-public')]);
  expect(await read('other', uidOf('other'), 'kube-public')).toContain('is not kept');
  const [live] = await cluster.pods();
  expect(await read('live', live!.metadata.uid!, 'kube-public')).toContain('is not kept');
  expect(await read('mine', live!.metadata.uid!)).toContain('is not kept');
});

test('a selector that matches no pod says how to read the deleted ones, if there are any', async () => {
  await using cluster = await logCluster();
  expect((await cluster.troupe('logs -l app=web')).err).toBe('No resources found in default namespace.\n');
  await cluster.apply([workloadOf('Deployment', 'v1'), podOf('other', 'v2')]);
  await cluster.remove('deployments', 'web');
  await cluster.remove('pods', 'other');
  const [, advice] = /"troupe (.*)"/.exec((await cluster.troupe('logs -l app=web')).err) ?? [];
  expect(advice).toBe('logs deployment/web --deleted -n default');
  expect((await cluster.troupe(advice!)).out).toBe('v1 started\n');
});

test('a CronJob shows its last run, also if an earlier one was deleted after it', async () => {
  await using cluster = await logCluster();
  await cluster.apply(cronJobOf('report', 'done'), 70_000);
  await cluster.apply(cronJobOf('report', 'failing'), 80_000);
  await cluster.remove('cronjobs', 'report');
  expect((await cluster.troupe('logs cronjob/report')).out).toBe('no such table\n');
});
