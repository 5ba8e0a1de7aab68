// How long a node keeps the logs of deleted pods, and what removes them.
import { text } from 'node:stream/consumers';
import { listKeptPods } from '../../../../client/kept-logs.ts';
import { type KeptPod, listOfKeptPods } from '../../../../schemas/protocols/kept-logs.ts';
import { cronJobOf, jobOf, logCluster, podOf } from '../../../support/log-cluster.ts';

type LogCluster = Awaited<ReturnType<typeof logCluster>>;

const team = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } };

async function runAndDelete(cluster: LogCluster, name: string, namespace = 'default', lines: string[] = []) {
  await cluster.apply(podOf(name, 'v1', {}, namespace), 2_000);
  await cluster.print(() => lines);
  await cluster.remove('pods', `${namespace}/${name}`, {}, 2_000);
}

async function keptNames({ clock, client }: LogCluster, namespace = 'default') {
  return (await clock.until(listKeptPods(client, namespace, {}))).pods.map(({ name }) => name);
}

test('logs outlast a restart of the agent, and expire on time', async () => {
  await using cluster = await logCluster({ agent: { limits: { keptLogMs: 400_000 } } });
  await runAndDelete(cluster, 'web');
  await cluster.stopNode();
  await cluster.files().write('kept-logs/damaged.json', Buffer.from('{'));
  await cluster.files().write('kept-logs/damaged/main/0.log', Buffer.from('x'));
  await cluster.files().write('kept-logs/unowned/main/0.log', Buffer.from('x'));
  await cluster.startNode();
  await cluster.clock.advance(390_000);
  expect([(await cluster.troupe('logs web')).out, await cluster.keptCount()]).toEqual(['v1 started\n', 1]);
  await cluster.clock.advance(10_000);
  expect((await cluster.troupe('logs web')).code).toBe(1);
  await cluster.clock.advance(300_000);
  expect(await cluster.keptCount()).toBe(0);
});

test('a pod that was deleted while the agent was down keeps its log', async () => {
  await using cluster = await logCluster();
  await cluster.apply([podOf('web'), podOf('forced')]);
  await cluster.stopNode();
  await cluster.remove('pods', 'web');
  await cluster.remove('pods', 'forced', { gracePeriodSeconds: 0 });
  await cluster.startNode();
  await cluster.clock.advance(30_000);
  expect((await keptNames(cluster)).sort()).toEqual(['forced', 'web']);
});

test('logs go with their namespace, also those of the pods that its deletion ends', async () => {
  await using cluster = await logCluster();
  await cluster.apply(team);
  await runAndDelete(cluster, 'kept');
  await runAndDelete(cluster, 'web', 'team');
  await cluster.apply(podOf('running', 'v1', {}, 'team'));
  await cluster.remove('namespaces', 'team', {}, 0);
  await cluster.clock.until(cluster.client.resource('namespaces').ref('team').untilGone());
  await cluster.clock.advance(100);
  expect([await cluster.keptCount(), await keptNames(cluster)]).toEqual([1, ['kept']]);
});

test.each(['was down', 'missed the message'])(
  'a new namespace never reads the logs of the former one from a node that %s',
  async (how) => {
    await using cluster = await logCluster();
    const { clock, client, faults } = cluster;
    await cluster.apply(team);
    await runAndDelete(cluster, 'web', 'team');
    const [{ node, uid }] = (await clock.until(listKeptPods(client, 'team', {}))).pods as [KeptPod];
    faults.dropped = /\.drained$|\.cluster\.deleted$/;
    if (how === 'was down') await cluster.stopNode();
    await cluster.remove('namespaces', 'team', {}, 15_000);
    await cluster.apply(team, 0);
    if (how === 'was down') await cluster.startNode();
    await clock.advance(10_000);
    expect([await cluster.keptCount(), await keptNames(cluster, 'team')]).toEqual([1, []]);
    const log = text(client.logs('team/web', { container: 'main', kept: { node, uid } }));
    await expect(clock.until(log)).rejects.toThrow('is not kept');
    faults.dropped = undefined;
    if (how === 'was down') await cluster.stopNode().then(() => cluster.startNode());
    await clock.advance(how === 'was down' ? 1_000 : 300_000);
    expect(await cluster.keptCount()).toBe(0);
  },
);

test('logs go first when the disk is short, and no pod is evicted if that is enough', async () => {
  let isShort = async () => false;
  const read = async () => ({ 'nodefs.available': { capacity: 100, available: (await isShort()) ? 1 : 50 } });
  await using cluster = await logCluster({ agent: { levels: { read } } });
  await runAndDelete(cluster, 'web');
  await cluster.apply([podOf('running'), podOf('ended', 'done', { restartPolicy: 'Never' })]);
  isShort = async () => (await cluster.keptCount()) > 0;
  await cluster.clock.advance(30_000);
  expect(await cluster.keptCount()).toBe(0);
  expect((await cluster.pods()).map(({ status }) => status?.phase)).toEqual(['Succeeded', 'Running']);
  expect((await cluster.troupe('logs ended')).out).toBe('done\n');
});

test('a deletion succeeds if its log cannot be kept', async () => {
  await using cluster = await logCluster();
  await cluster.apply(podOf('web'));
  jest.spyOn(cluster.files(), 'rename').mockRejectedValue(new Error('no space left on device'));
  await cluster.remove('pods', 'web');
  expect([await cluster.pods(), await cluster.keptCount(), await cluster.files().list('logs')]).toEqual([
    [],
    0,
    [],
  ]);
});

test('a log that is requested while its folder moves is complete', async () => {
  await using cluster = await logCluster();
  await cluster.apply(podOf('web'));
  const files = cluster.files();
  const rename = files.rename.bind(files);
  jest
    .spyOn(files, 'rename')
    .mockImplementation((from, to) => cluster.clock.sleep(2_000).then(() => rename(from, to)));
  await cluster.remove('pods', 'web', {}, 1_000);
  expect((await cluster.troupe('logs web --deleted')).out).toBe('v1 started\n');
});

test('a reader that is behind when its pod is deleted gets the rest', async () => {
  await using cluster = await logCluster();
  const { clock, client } = cluster;
  await cluster.apply(podOf('web'));
  await cluster.print(() => Array(3_000).fill('x'.repeat(999)));
  const chunks = client.logs('web')[Symbol.asyncIterator]();
  const first = await clock.until(chunks.next());
  await cluster.remove('pods', 'web');
  const rest = await clock.until(text({ [Symbol.asyncIterator]: () => chunks }));
  expect(first.value.length + rest.length).toBe('v1 started\n'.length + 3_000_000);
});

test('a CronJob that runs often pushes out only its own good runs', async () => {
  await using cluster = await logCluster({ agent: { limits: { keptLogPods: 5 } } });
  const limits = { successfulJobsHistoryLimit: 0, failedJobsHistoryLimit: 0 };
  await cluster.apply(jobOf('night', 'failing'), 30_000);
  await cluster.apply(cronJobOf('often', 'failing', limits), 60_000);
  await cluster.apply(cronJobOf('often', 'done', limits), 480_000);
  expect(await cluster.keptCount()).toBe(5);
  expect((await cluster.troupe('logs job/night')).out).toBe('no such table\n');
  expect((await cluster.troupe('logs cronjob/often --deleted')).out).toBe(
    'no such table\ndone\ndone\ndone\n',
  );
});

test('a noisy namespace pays for the bytes, and a single large log loses its oldest files first', async () => {
  const limits = { keptLogBytes: 30_000, logFileBytes: 5_000 };
  await using cluster = await logCluster({ agent: { limits } });
  const noise = (bytes: number) => ['x'.repeat(bytes)];
  await cluster.apply(team);
  await runAndDelete(cluster, 'quiet');
  for (const name of ['a', 'b', 'c', 'd']) await runAndDelete(cluster, name, 'team', noise(10_000));
  expect([await keptNames(cluster), await keptNames(cluster, 'team')]).toEqual([['quiet'], ['d', 'c']]);

  await cluster.remove('namespaces', 'team', {}, 15_000);
  await cluster.apply([team, podOf('large', 'v1', {}, 'team')]);
  for (const part of [1, 2, 3, 4]) {
    await cluster.print(() => [...noise(10_000), `part ${part}`]);
    await cluster.clock.advance(10_000);
  }
  await cluster.remove('pods', 'team/large');
  expect((await cluster.troupe('logs large -n team')).out).toMatch(/^x+\npart 4\n$/);
  expect(await keptNames(cluster)).toEqual(['quiet']);
});

test('a long list has the newest pods and the failed ones, and fits a message', () => {
  const podAt = (createdAt: number, failedWith?: number, name = 'main'): KeptPod => ({
    ...{
      name: `p${createdAt}`,
      uid: '',
      node: 'n1',
      owners: [],
      createdAt,
      deletedAt: 0,
      defaultContainer: name,
    },
    containers: [{ name, runs: [{ run: 0, failedWith }] }],
  });
  const { pods, omitted } = listOfKeptPods(
    Array.from({ length: 300 }, (_, at) => podAt(at, at === 7 ? 1 : undefined)),
  );
  expect([pods.length, omitted, pods[0]!.name, pods.at(-1)!.name]).toEqual([100, 200, 'p299', 'p7']);
  const large = listOfKeptPods(Array.from({ length: 100 }, (_, at) => podAt(at, 1, 'x'.repeat(10_000))));
  expect(JSON.stringify(large).length).toBeLessThan(2 ** 18);
  expect(large.pods.length + large.omitted).toBe(100);
});
