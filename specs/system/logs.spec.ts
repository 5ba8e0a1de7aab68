// Logs on a real containerd with a tiny rotation size. Following a fast writer across many rotations yields each line
// exactly once. Also covers the selection of containers and of previous runs.
import { readdir, stat } from 'node:fs/promises';
import path from 'node:path';
import type { KubeObject } from '../../schemas/object.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';
import { isPodFinished, scriptPod } from '../support/script-pod.ts';

let cluster: RealCluster;

beforeAll(async () => {
  const flags = ['--container-log-max-size', '20k', '--container-log-max-files', '3'];
  cluster = await startRealCluster({ runtime: 'containerd', flags });
}, 60_000);

afterAll(async () => {
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

async function filesOf(name: string): Promise<string[]> {
  const root = path.join(cluster.directory, 'node', 'agent', 'logs');
  const folder = (await readdir(root)).find((one) => one.startsWith(`default_${name}_`));
  return folder ? (await readdir(path.join(root, folder, 'main'))).sort() : [];
}

/** The line numbers in the output of a `logs` command. */
const numbersOf = (text: string) =>
  text
    .trim()
    .split('\n')
    .map((line) => Number(line.split(' ').at(-1)));
const ascending = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at);

test('follows a fast writer across rotations with each line once and in order, and limits the number of files', async () => {
  // About 20 kB per second for half a minute. The agent checks the log size every 10 s.
  const script =
    'i=0; while [ $i -lt 9000 ]; do echo "a line of this log with the number $i"; i=$((i+1)); [ $((i%300)) = 0 ] && sleep 1; done; true';
  await cluster.client.create(scriptPod('fast', script));
  await cluster.client
    .pod('fast')
    .until(({ status }) => status?.phase === 'Running' || status?.phase === 'Succeeded');
  const followed = await cluster.troupe('logs', '-f', 'fast');
  expect(followed.stderr).toBe('');
  expect(numbersOf(followed.stdout)).toEqual(ascending(0, 9_000));

  await cluster.client.pod('fast').until(isPodFinished);
  const files = await filesOf('fast');
  expect(files.length).toBe(3);
  expect(files[0]).toBe('0.log');
  const kept = numbersOf((await cluster.troupe('logs', 'fast')).stdout);
  expect(kept).toEqual(ascending(kept[0]!, 9_000));
  expect(kept[0]).toBeGreaterThan(0);
  expect(numbersOf((await cluster.troupe('logs', 'fast', '--tail=3000')).stdout)).toEqual(
    ascending(6_000, 9_000),
  );
  const folder = (await readdir(path.join(cluster.directory, 'node', 'agent', 'logs')))[0]!;
  expect((await stat(path.join(cluster.directory, 'node', 'agent', 'logs', folder))).mode & 0o777).toBe(
    0o700,
  );
}, 120_000);

test('reads logs of an init container, all containers, pods by label, and the previous run', async () => {
  const pod = scriptPod('several', 'echo main', { metadata: { labels: { app: 'web' } } });
  const first = {
    name: 'first',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: ['echo', 'init'],
  };
  const { spec } = pod as KubeObject & { spec: { containers: object[] } };
  const other = { ...first, name: 'other', command: ['echo', 'other'] };
  await cluster.client.create({
    ...pod,
    spec: { ...spec, initContainers: [first], containers: [...spec.containers, other] },
  });
  await cluster.client.create(
    scriptPod('crashing', 'echo run; sleep 0.2; exit 3', {
      metadata: { labels: { app: 'web' }, annotations: { 'troupe.dev/restart-backoff-base-seconds': '0.1' } },
      spec: { restartPolicy: 'Always' },
    }),
  );
  await cluster.client.pod('several').until(isPodFinished);
  expect((await cluster.troupe('logs', 'several', '-c', 'first')).stdout).toBe('init\n');
  const all = await cluster.troupe('logs', 'several', '--all-containers', '--prefix');
  expect(all.stdout).toBe('[pod/several/first] init\n[pod/several/main] main\n[pod/several/other] other\n');
  await cluster.client
    .pod('crashing')
    .until(({ status }) => (status?.containerStatuses?.[0]?.restartCount ?? 0) > 1);
  expect((await cluster.troupe('logs', '-p', 'crashing')).stdout).toBe('run\n');
  const labelled = await cluster.troupe('logs', '-l', 'app=web', '-c', 'main', '--prefix');
  expect(labelled.stdout).toContain('[pod/several/main] main\n');
  expect(labelled.stdout).toContain('[pod/crashing/main] run\n');
  // Only the logs of the last two runs of a crash-looping container are kept.
  await cluster.client
    .pod('crashing')
    .until(({ status }) => (status?.containerStatuses?.[0]?.restartCount ?? 0) > 4);
  await until(
    'old logs are gone',
    async () => ((await filesOf('crashing')).length <= 3 ? true : undefined),
    20_000,
  );
}, 90_000);
