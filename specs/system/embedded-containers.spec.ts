// `startCluster({ runtime: 'containerd' })` with real containers, from a registry on loopback.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MAX_LOG_BYTES } from '../../daemon/supervision/log-rotation.ts';
import { serverProcesses } from '../../daemon/supervision/roles.ts';
import { persistentVolumes } from '../../drivers/computer/real-removal.ts';
import { type Cluster, type ClusterOptions, startCluster } from '../../index.ts';
import { busybox, containerPids, leftovers, startMirror, troupe, until } from '../support/real-cluster.ts';

let mirror: Awaited<ReturnType<typeof startMirror>>;
let directory: string;
let options: ClusterOptions;

beforeAll(async () => {
  mirror = await startMirror();
});
afterAll(() => mirror.stop());
beforeEach(async () => {
  directory = await mkdtemp('/tmp/troupe-spec-');
  options = { runtime: 'containerd', nats: 'memory', directory, registryMirrors: { _default: mirror.url } };
});
afterEach(async () => {
  const { code } = await troupe(['down', '--volumes', '--yes', '--directory', directory]);
  expect({ code, left: await leftovers(directory) }).toEqual({ code: 0, left: [] });
});

/** Runs a program that starts a pod and then closes the cluster or exits. Resolves to the pod's UID. */
async function program(given: ClusterOptions, ending: 'close' | 'crash'): Promise<string> {
  const source = `
    import { startCluster } from 'troupe';
    const cluster = await startCluster(${JSON.stringify(given)});
    await cluster.apply(${JSON.stringify(busybox('sleeper', ['sleep', '600']))});
    console.log((await cluster.pod('sleeper').until((pod) => pod.status?.phase === 'Running')).metadata.uid);
    ${ending === 'close' ? 'await cluster.close()' : 'process.exit(0)'}`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', source], {
    timeout: 90_000,
  });
  return stdout.trim();
}

async function compute(cluster: Cluster): Promise<string> {
  await cluster.apply(busybox('sum', ['sh', '-c', 'echo $((6 * 7))'], { restartPolicy: 'Never' }));
  await cluster.pod('sum').until((pod) => pod.status?.phase === 'Succeeded');
  let log = '';
  for await (const bytes of cluster.logs('sum')) log += Buffer.from(bytes);
  return log;
}

test('close leaves only the state directory, which can be reused by one cluster at a time', async () => {
  await program(options, 'close');
  expect(await leftovers(directory)).toEqual([`directory ${directory}`]);
  expect((await troupe(['up', '--detach', '--directory', directory])).stderr).toContain(
    'belongs to an embedded cluster',
  );
  await using cluster = await startCluster(options);
  await expect(startCluster(options)).rejects.toThrow('is in use by another cluster');
  for (const command of [['stop'], ['down', '--yes', '--volumes']])
    expect((await troupe([...command, '--directory', directory])).stderr).toContain(
      'stop that program first',
    );
  await expect(cluster.close({ keepContainers: true })).rejects.toThrow('requires a durable store');
  expect(await compute(cluster)).toBe('42\n');
}, 180_000);

test('with a persistent store, the containers of a crashed program outlast a failed start, and are adopted', async () => {
  const uid = await program({ ...options, nats: 'embedded' }, 'crash');
  const pids = await containerPids(directory, uid);
  expect(pids).not.toEqual([]);
  const [server] = serverProcesses(join(directory, 'nats'));
  // This start fails after its node has adopted the containers, because it cannot read the key of the API.
  await mkdir(join(directory, 'api.key'));
  await expect(startCluster({ ...options, nats: 'embedded', api: true })).rejects.toThrow('EISDIR');
  expect(serverProcesses(join(directory, 'nats'))).toEqual([server]);
  await using cluster = await startCluster({ ...options, nats: 'embedded' });
  expect(await compute(cluster)).toBe('42\n');
  expect(await containerPids(directory, uid)).toEqual(pids);
}, 180_000);

test('rotates the log of a containerd that keeps running', async () => {
  const durable = { ...options, nats: 'embedded' } as const;
  await (await startCluster(durable)).close({ keepContainers: true });
  const log = join(directory, 'node/containerd/containerd.log');
  await truncate(log, MAX_LOG_BYTES + 1);
  await using _cluster = await startCluster(durable);
  await until('the log is rotated', async () => (await stat(log)).size < MAX_LOG_BYTES || undefined);
  expect((await stat(`${log}.1`)).size).toBeGreaterThan(MAX_LOG_BYTES);
}, 180_000);

test('with an in-memory store, the next start or troupe down removes the containers of a crashed program', async () => {
  const first = await program(options, 'crash');
  const second = await program(options, 'crash');
  expect(await containerPids(directory, first)).toEqual([]);
  expect(await containerPids(directory, second)).not.toEqual([]);
}, 180_000);

test('keepContainers keeps pods, DNS and logs, and a copy or move of the directory cannot use them', async () => {
  const durable = { ...options, nats: 'embedded', defaultStorageClass: true } as const;
  await using first = await startCluster(durable);
  await first.resource('services').apply({ metadata: { name: 'db' }, spec: { ports: [{ port: 80 }] } });
  await first.resource('persistentvolumeclaims').apply({
    metadata: { name: 'data' },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Mi' } } },
  });
  const lookUp = 'nslookup -type=a db.default.svc.cluster.local >/dev/null && echo resolved';
  const command = ['sh', '-c', `exec >>/data/log; echo ran; while sleep 1; do ${lookUp}; done`];
  await first.resource('pods').apply({
    metadata: { name: 'user' },
    spec: {
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 1,
      containers: [
        { name: 'main', image: 'busybox', command, volumeMounts: [{ name: 'data', mountPath: '/data' }] },
      ],
      volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'data' } }],
    },
  });
  await first.pod('user').until((pod) => pod.status?.phase === 'Running');
  await compute(first);
  await first.close({ keepContainers: true });
  const log = join(persistentVolumes(join(directory, 'node'))[0]!, 'log');
  const count = async (word: string) => (await readFile(log, 'utf8')).split(word).length - 1;

  const copy = `${directory}-copy`;
  await promisify(execFile)('cp', ['-ax', directory, copy]);
  await expect(startCluster({ ...durable, directory: copy })).rejects.toThrow(`is a copy of ${directory}`);
  expect(await troupe(['down', '--volumes', '--yes', '--directory', copy])).toMatchObject({ code: 0 });
  const before = await count('resolved');
  await until('the pod resolves a name', async () => (await count('resolved')) > before + 1 || undefined);

  await using second = await startCluster(durable);
  expect(await troupe(['logs', 'sum', '--directory', directory])).toMatchObject({ stdout: '42\n' });
  expect((await second.pod('user').get()).status?.phase).toBe('Running');
  expect(await count('ran')).toBe(1);
  const backup = `${directory}.backup`;
  expect(await troupe(['backup', backup, '--directory', directory])).toMatchObject({ code: 0 });
  await second.close();

  await rename(directory, copy);
  await expect(startCluster({ ...durable, directory: copy })).rejects.toThrow(`was moved from ${directory}`);
  await rm(copy, { recursive: true });
  // Under another path, the node has another identity, as on another machine.
  directory = copy;
  expect(await troupe(['restore', backup, '--directory', directory])).toMatchObject({ code: 0 });
  await rm(backup);
  await using restored = await startCluster({ ...durable, directory });
  expect((await restored.resource('services').get('db')).spec?.ports).toMatchObject([{ port: 80 }]);
  await restored.apply(busybox('new', ['true'], { restartPolicy: 'Never' }));
  await restored.pod('new').until((pod) => pod.status?.phase === 'Succeeded');
}, 400_000);

test('the directory of troupe up is refused and left unchanged', async () => {
  await writeFile(join(directory, 'up.json'), JSON.stringify({ cluster: 'dev', bridge: 'unused' }));
  await expect(startCluster(options)).rejects.toThrow('belongs to a cluster of the troupe command');
  expect(await readdir(directory)).toEqual(['up.json']);
  await rm(directory, { recursive: true });
});
