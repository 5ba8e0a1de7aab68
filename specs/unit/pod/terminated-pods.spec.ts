// Garbage collection of terminated pods, on clusters in virtual time.
import { startCluster } from '../../../index.ts';
import { job } from '../../support/workloads.ts';

type Cluster = Awaited<ReturnType<typeof startCluster>>;

const images = {
  good: { run: { exitAfterMs: 100 } },
  busybox: { run: { exitAfterMs: 100 } },
  bad: { run: { exitAfterMs: 100, exitCode: 1 } },
  writer: { run: { writableBytes: 2 ** 21 } },
};
const start = (terminatedPodThreshold: number) =>
  startCluster({ time: 'virtual', seed: 1, hosts: 2, images, limits: { terminatedPodThreshold } });

async function run(cluster: Cluster, name: string, image: string, finalizers?: string[]): Promise<void> {
  const containers = [{ name: 'main', image, resources: { limits: { 'ephemeral-storage': '1Mi' } } }];
  const spec = { restartPolicy: 'Never', containers };
  await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name, finalizers }, spec });
  await cluster.advance('2s');
}

async function names(cluster: Cluster): Promise<string[]> {
  const { items } = await cluster.resource('pods').list();
  return items.map(({ metadata }) => metadata.name).sort();
}

test('evicted pods are deleted first, then the oldest, and never a running pod', async () => {
  await using cluster = await start(3);
  await run(cluster, 'running', 'nginx');
  await run(cluster, 'c-oldest', 'bad');
  await run(cluster, 'b', 'good');
  await run(cluster, 'a', 'bad');
  await cluster.advance('1m');
  expect(await names(cluster)).toEqual(['a', 'b', 'c-oldest', 'running']);
  await run(cluster, 'evicted', 'writer');
  await cluster.advance('1m');
  expect(await names(cluster)).toEqual(['a', 'b', 'c-oldest', 'running']);
  await run(cluster, 'newest', 'good');
  await cluster.advance('1m');
  expect(await names(cluster)).toEqual(['a', 'b', 'newest', 'running']);
});

test('a pod that waits for a finalizer does not cause more deletions', async () => {
  await using cluster = await start(1);
  await run(cluster, 'held', 'good', ['example.com/hold']);
  await run(cluster, 'kept', 'good');
  await cluster.advance('2m');
  expect(await names(cluster)).toEqual(['held', 'kept']);
  expect((await cluster.pod('held').get()).metadata.deletionTimestamp).toBeDefined();
});

test.each([
  [2, 2],
  [0, 30],
])(
  'with a threshold of %d, a Job counts its 30 pods once and %d remain [long]',
  async (threshold, remaining) => {
    await using cluster = await start(threshold);
    await cluster.create(job({ completions: 30, parallelism: 5 }));
    await cluster.advance('2m');
    expect((await cluster.resource('jobs').ref('sum').get()).status).toMatchObject({ succeeded: 30 });
    expect(await names(cluster)).toHaveLength(remaining);
  },
);
