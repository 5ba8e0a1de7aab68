// Volumes mounted below a ConfigMap, Secret, downwardAPI or projected volume, in real containers.
import { readFile } from 'node:fs/promises';
import { OCI_RUNTIMES } from '../support/containerd-2.ts';
import { waitLimit } from '../support/load.ts';
import { containerPids, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const items = [
  { key: 'mode', path: 'mode' },
  { key: 'mode', path: 'conf/mode' },
];
const fieldRef = { fieldPath: "metadata.labels['mode']" };
const outer = [
  { name: 'config', configMap: { name: 'outer', items } },
  { name: 'secret', secret: { secretName: 'outer', items } },
  { name: 'downward', downwardAPI: { items: items.map(({ path }) => ({ path, fieldRef })) } },
  { name: 'projected', projected: { sources: [{ configMap: { name: 'outer', items } }] } },
];
const DIRECTORIES = ['tls', 'deep/er', 'conf/tls'];
const FILES = ['file', 'conf/file'];
const volumeMounts = outer.flatMap(({ name }) => [
  { name, mountPath: `/${name}` },
  ...DIRECTORIES.map((path) => ({ name: 'inner', mountPath: `/${name}/${path}` })),
  ...FILES.map((path) => ({ name: 'inner', mountPath: `/${name}/${path}`, subPath: 'key' })),
]);
const spec = {
  terminationGracePeriodSeconds: 1,
  volumes: [...outer, { name: 'inner', secret: { secretName: 'inner' } }],
  containers: [
    {
      name: 'main',
      image: 'busybox',
      imagePullPolicy: 'IfNotPresent',
      command: ['sleep', '600'],
      volumeMounts,
    },
  ],
};

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
});
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
});

async function applyAndCheck(name: string, mode: string): Promise<void> {
  for (const object of [
    { kind: 'ConfigMap', metadata: { name: 'outer' }, data: { mode } },
    { kind: 'Secret', metadata: { name: 'outer' }, stringData: { mode } },
    { kind: 'Secret', metadata: { name: 'inner' }, stringData: { key: 'nested' } },
    { kind: 'Pod', metadata: { name, labels: { mode } }, spec: { ...spec, runtimeClassName: name } },
  ]) {
    await cluster.client.apply(JSON.stringify({ apiVersion: 'v1', ...object }));
  }
  const pod = await cluster.client
    .pod(name)
    .until(({ status }) => status?.phase === 'Running', waitLimit(45_000));
  const pids = await containerPids(cluster.directory, pod.metadata.uid!);
  const read = async (path: string) =>
    (
      await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/root/${path}`, 'utf8').catch(() => '')))
    ).join('');
  const inEach = (paths: string[]) =>
    outer.flatMap((volume) => paths.map((path) => `${volume.name}/${path}`));
  for (const path of inEach(['mode', 'conf/mode'])) {
    await until(`${path} is ${mode}`, async () => (await read(path)) === mode || undefined);
  }
  for (const path of inEach([...FILES, ...DIRECTORIES.map((one) => `${one}/key`)])) {
    expect([path, await read(path)]).toEqual([path, 'nested']);
  }
}

test.each(OCI_RUNTIMES)(
  '%s: nested mounts survive updates and an agent restart',
  async (runtime) => {
    await applyAndCheck(runtime, 'one');
    await applyAndCheck(runtime, 'two');
    await cluster.restarted('node', await cluster.kill('node'));
    await applyAndCheck(runtime, 'three');
  },
  120_000,
);
