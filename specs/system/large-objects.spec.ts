// Secrets and ConfigMaps of 1 MiB on a real cluster, and Events across a restart of the real server.
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { secret } from '../support/api-world.ts';
import { kubectl } from '../support/kubectl.ts';
import { busybox, type RealCluster, startRealCluster } from '../support/real-cluster.ts';

const value = randomBytes(2 ** 20);

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
}, 120_000);
afterAll(async () => {
  for (const name of cluster ? ['value', '.kube'] : [])
    await rm(path.join(cluster.directory, name), { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

async function run(line: string): Promise<string> {
  const { directory } = cluster;
  const env = { PATH: process.env.PATH, HOME: directory, KUBECONFIG: statePaths(directory).kubeconfig };
  return (await promisify(execFile)(kubectl, line.split(' '), { env, maxBuffer: 2 ** 24 })).stdout;
}

test('kubectl creates, updates, lists and deletes a 1 MiB Secret and ConfigMap, and a pod mounts them', async () => {
  const file = path.join(cluster.directory, 'value');
  await writeFile(file, value);
  await run(`create secret generic big --from-file=${file}`);
  await run(`create configmap big --from-file=${file}`);
  await run('label secret/big configmap/big size=big');
  const listed = await run('get secrets,configmaps -l size=big -o jsonpath={..value}');
  expect(listed.split(' ').map((text) => value.equals(Buffer.from(text, 'base64')))).toEqual([true, true]);
  const watched = await run('get --raw /api/v1/namespaces/default/secrets?watch=1&timeoutSeconds=2');
  expect(watched.includes(value.toString('base64'))).toBe(true);
  const pod = busybox('reader', ['sh', '-c', 'cat /s/value /c/value | sha256sum > /dev/termination-log'], {
    restartPolicy: 'Never',
    volumes: [
      { name: 's', secret: { secretName: 'big' } },
      { name: 'c', configMap: { name: 'big' } },
    ],
  });
  (pod.spec as any).containers[0].volumeMounts = ['s', 'c'].map((name) => ({ name, mountPath: `/${name}` }));
  await cluster.client.create(pod);
  const { status } = await cluster.client.pod('reader').until((one) => one.status?.phase === 'Succeeded');
  const sum = createHash('sha256').update(value).update(value).digest('hex');
  expect(status!.containerStatuses![0]!.state!.terminated!.message).toContain(sum);
  await run('delete pod/reader secret/big configmap/big');
}, 120_000);

test('an Events watch resumed across a restart of NATS gets 410', async () => {
  const { resourceVersion } = (await cluster.client.list('events')).metadata;
  await cluster.restarted('nats-server', await cluster.kill('nats-server'));
  const after = (await cluster.client.list('events')).metadata.resourceVersion;
  expect(Number(after)).toBeGreaterThan(Number(resourceVersion));
  const text = await run(`get --raw /api/v1/events?watch=1&resourceVersion=${resourceVersion}`);
  expect(JSON.parse(text)).toMatchObject({ type: 'ERROR', object: { code: 410 } });
}, 120_000);

test('a restarted host loads more Secrets than any buffer holds, and a slow watcher gets each one once', async () => {
  const { client } = cluster;
  const names = Array.from({ length: 120 }, (_, index) => `s${100 + index}`);
  for (const name of names) await client.create(secret(name, value));
  await cluster.restarted('host', await cluster.kill('host'));
  await client.list('secrets', { limit: 1 });
  const seen: string[] = [];
  for await (const { type, object } of client.watch('secrets', { namespace: 'default' })) {
    if (type === 'BOOKMARK') break;
    seen.push(object.metadata.name);
    await sleep(80);
  }
  expect(seen).toEqual(names);
}, 120_000);
