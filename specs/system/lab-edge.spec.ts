// An edge node behind a real leaf node, with real containers: it imports images, and is cut off for longer than every
// timeout and rebooted meanwhile. specs/unit/node/edge-outage.long.spec.ts covers a cut of an hour.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { labPaths } from '../../lab/machines/plan.ts';
import { digestOf, type Image, imageOf } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { edgeDeployment, FROM_SETTINGS, isReady, podsOf, SETTINGS } from '../support/edge-pods.ts';
import { dockerArchive, ociArchive } from '../support/image-archives.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { until } from '../support/real-cluster.ts';

let lab: SpecLab;
let directory: string;
let busybox: Image;

beforeAll(async () => {
  directory = await mkdtemp('/tmp/troupe-edge-');
  busybox = await buildBusybox(directory);
  lab = await startLab('--nodes', '2', '--leaf', 'n2', '--node-monitor-grace-period', '12s');
}, 180_000);

afterAll(async () => {
  await rm(directory, { recursive: true });
  expect(await lab?.remove()).toEqual([]);
}, 120_000);

async function importImage(archive: Buffer, ...flags: string[]) {
  const file = join(directory, 'archive');
  await writeFile(file, archive);
  return lab.troupe('image', 'import', file, ...flags);
}

/** Each start of a container appends a line to a file on its machine's disk, which can be read during the cut. */
const startsFolder = () => join(directory, 'starts');
const startsOf = (app: string) =>
  readFile(join(startsFolder(), app), 'utf8').then(
    (text) => text.split('\n').slice(0, -1),
    () => [],
  );

function deployment(
  name: string,
  container: object = {},
  pod: object = {},
  volume: object = { emptyDir: {} },
) {
  const script = `echo x >> /own/n; echo "$NODE $(cat /own/n | wc -l)" >> /starts/${name}; httpd -f -h /own`;
  const volumeMounts = [
    { name: 'starts', mountPath: '/starts' },
    { name: 'own', mountPath: '/own' },
  ];
  const volumes = [
    { name: 'starts', hostPath: { path: startsFolder(), type: 'DirectoryOrCreate' } },
    { name: 'own', ...volume },
  ];
  const env = [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }];
  return edgeDeployment(
    name,
    { command: ['sh', '-c', script], env, volumeMounts, ...container },
    { volumes, terminationGracePeriodSeconds: 1, ...pod },
  );
}

test('nodes import OCI and Docker archives, and refuse a damaged one and one for another platform', async () => {
  const all = await importImage(gzipSync(await dockerArchive(busybox, ['till:v1'])));
  expect([all.code, all.stderr, all.stdout.trim().split('\n').sort()]).toEqual([
    0,
    '',
    ['node/n1 imported docker.io/library/till:v1', 'node/n2 imported docker.io/library/till:v1'],
  ]);
  const one = await importImage(await ociArchive(busybox, 'v1'), '--tag', 'shop/other:v1', '--node', 'n2');
  expect([one.code, one.stderr, one.stdout]).toEqual([0, '', 'node/n2 imported docker.io/shop/other:v1\n']);

  const config = (change: object) =>
    Buffer.from(JSON.stringify({ ...JSON.parse(String(busybox.config)), ...change }));
  const errorFor = async (image: Image) => {
    const { code, stdout, stderr } = await importImage(await ociArchive(image, 'bad:v1'), '--node', 'n2');
    expect([code, stdout]).toEqual([1, '']);
    return stderr;
  };
  expect(await errorFor(imageOf(busybox.layer, config({ architecture: 's390x' })))).toContain(
    'error: node/n2: "docker.io/library/bad:v1" is for s390x, and the node is',
  );
  const notTar = Buffer.alloc(1_024, 'text');
  const rootfs = { type: 'layers', diff_ids: [digestOf(notTar)] };
  expect(await errorFor(imageOf(gzipSync(notTar), config({ rootfs })))).toContain(
    'error: node/n2: containerd did not import the archive: failed to extract layer',
  );
}, 120_000);

test('the node restarts its pods after a reboot while it is cut off, and keeps those that tolerate the cut', async () => {
  const { client } = lab;
  const label = (node: string) => client.patch('nodes', node, { metadata: { labels: { site: 'shop1' } } });
  const ready = (app: string) =>
    until(
      `${app} has one pod, which is ready`,
      async () => {
        const [pod, other] = await podsOf(client, app);
        return pod && !other && isReady(pod) ? pod : undefined;
      },
      90_000,
    );
  const started = (app: string, count: number) =>
    until(
      `${app} has started ${count} times`,
      async () => (await startsOf(app)).length >= count || undefined,
      90_000,
    );
  await label('n2');
  const brief = [
    { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 1 },
  ];
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '16Mi' } } };
  await client.apply([
    SETTINGS,
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claim },
    deployment('till'),
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'till' },
      spec: { selector: { app: 'till' }, ports: [{ port: 80 }] },
    },
    deployment('caller', {
      command: ['sh', '-c', 'while sleep 1; do timeout 2 wget -qO- till/n >> /starts/caller; done'],
    }),
    deployment('stored', { image: 'shop/other:v1' }, {}, { persistentVolumeClaim: { claimName: 'data' } }),
    deployment('configured', FROM_SETTINGS),
    deployment('moved', {}, { tolerations: brief }),
  ]);
  const kept = ['till', 'stored', 'configured'];
  const uids = await Promise.all(kept.map(async (app) => (await ready(app)).metadata.uid));
  await ready('moved');
  await started('caller', 1);
  // Replacements could now run on n1.
  await label('n1');

  await lab.lab('cut', 'n2');
  await started('moved', 2);
  const logged = (file: string) => readFile(join(labPaths(lab.plan.directory).machine('.'), file), 'utf8');
  for (const file of ['n2/logs/leaf.log', 's1/nats/nats-server.log'])
    await until(
      `${file} reports the lost link`,
      async () => /Leafnode connection closed/i.test(await logged(file)) || undefined,
      60_000,
    );
  expect(await Promise.all(kept.map(startsOf))).toEqual([['n2 1'], ['n2 1'], ['n2 1']]);
  await started('caller', (await startsOf('caller')).length + 2);
  const refused = await importImage(await ociArchive(busybox, 'late:v1'));
  expect([refused.code, refused.stdout, refused.stderr]).toEqual([
    1,
    'node/n1 imported docker.io/library/late:v1\n',
    'error: node/n2: node "n2" is unreachable\n',
  ]);

  await lab.lab('kill', 'n2');
  await lab.lab('start', 'n2');
  await Promise.all([started('till', 2), started('stored', 2), started('moved', 3)]);
  expect(await startsOf('configured')).toEqual(['n2 1']);
  expect(await startsOf('moved')).toEqual(['n2 1', 'n1 1', 'n2 2']);

  await lab.lab('heal');
  await started('configured', 2);
  expect((await ready('moved')).spec?.nodeName).toBe('n1');
  expect(await Promise.all(kept.map(async (app) => (await ready(app)).metadata.uid))).toEqual(uids);
  expect(await Promise.all(kept.map(startsOf))).toEqual(Array(3).fill(['n2 1', 'n2 2']));
  const { name } = (await ready('till')).metadata;
  await until(
    'the token is mounted',
    () => lab.inPod(name, 'ls', '/var/run/secrets/kubernetes.io/serviceaccount/token'),
    90_000,
  );
}, 300_000);
