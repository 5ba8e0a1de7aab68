// What removes the logs of deleted pods from a real node.
import { readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { isPodFinished, scriptPod } from '../support/script-pod.ts';

let cluster: RealCluster;

jest.setTimeout(150_000);

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
});

afterAll(async () => {
  expect(await cluster.remove()).toEqual([]);
});

test('logs outlast a stop of the cluster, and go when they expire, exceed the budget or the disk is short', async () => {
  const folder = path.join(cluster.directory, 'node', 'agent', 'kept-logs');
  const uids = new Map<string, string>();
  for (const name of ['old', 'large', 'fresh']) {
    await cluster.client.create(scriptPod(name, `echo ${name}`));
    uids.set(name, (await cluster.client.pod(name).until(isPodFinished, waitLimit(30_000))).metadata.uid!);
  }
  for (const name of uids.keys()) await cluster.troupe('delete', 'pod', name);
  await troupe(['stop', '--directory', cluster.directory]);
  const file = path.join(folder, `${uids.get('old')}.json`);
  const record = JSON.parse(await readFile(file, 'utf8'));
  record.pod.deletedAt -= 86_400_000;
  await writeFile(file, JSON.stringify(record));
  await truncate(path.join(folder, uids.get('large')!, 'main', '0.log'), 257 * 2 ** 20);
  expect((await cluster.up()).code).toBe(0);
  expect((await cluster.troupe('logs', 'fresh')).stdout).toBe('fresh\n');
  expect((await readdir(folder)).sort()).toEqual([uids.get('fresh'), `${uids.get('fresh')}.json`]);

  await troupe(['stop', '--directory', cluster.directory]);
  await troupe([
    'up',
    '--detach',
    '--directory',
    cluster.directory,
    '--eviction-hard',
    'nodefs.available<1Pi',
  ]);
  await until('the logs are gone', async () => (await readdir(folder)).length === 0 || undefined);
});
