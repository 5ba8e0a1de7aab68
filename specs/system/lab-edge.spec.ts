// An edge node behind a real leaf node, with real containers: it imports images, and is cut off for longer than every
// timeout and rebooted meanwhile. specs/unit/node/edge-outage.long.spec.ts covers a cut of an hour.

import { execFileSync } from 'node:child_process';
import { appendFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { labPaths } from '../../lab/machines/plan.ts';
import { digestOf, type Image, imageOf } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { scrape } from '../../messaging/telemetry/scrape.ts';
import { edgeDeployment, FROM_SETTINGS, isReady, podsOf, SETTINGS } from '../support/edge-pods.ts';
import { dockerArchive, ociArchive } from '../support/image-archives.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { until } from '../support/real-cluster.ts';
import { metric } from '../support/telemetry.ts';

let lab: SpecLab;
let directory: string;
let busybox: Image;

beforeAll(async () => {
  directory = await mkdtemp('/tmp/troupe-edge-');
  busybox = await buildBusybox(directory);
  lab = await startLab('--nodes', '2', '--leaf', 'n2', '--node-monitor-grace-period', '12s');
  await appendFile(join(labPaths(lab.plan.directory).units('n2'), 'node'), '--secrets-on-disk\0');
  await lab.lab('kill', 'n2', '--process', 'agent');
  await until('the agent of n2 is back', () => metricsOf('n2').catch(() => undefined), 90_000);
}, 180_000);

afterAll(async () => {
  await rm(directory, { recursive: true });
  expect(await lab?.remove()).toEqual([]);
}, 120_000);

const metricsOf = (node: string) => scrape(lab.client.raw.requester, 'node', node);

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
    (): string[] => [],
  );

function deployment(
  name: string,
  container: object = {},
  pod: object = {},
  volume: object = { emptyDir: {} },
) {
  const script = `echo x >> /own/n; sync /own/n /own; echo "$NODE $(cat /own/n | wc -l)$a$b" >> /starts/${name}; httpd -f -h /own`;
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

/** Appends a line for each round of requests: how often `till` has started, by each of its names, or 0 on failure. */
function caller(name: string) {
  const ask = (host: string) => `$(timeout 2 wget -qO- ${host}/n | wc -l)`;
  const script = `while sleep 1; do echo ${ask('till')} ${ask('headless')} >> /starts/${name}; done`;
  return deployment(name, { command: ['sh', '-c', script] });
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
  // The other names of this image must still work in the next test.
  await importImage(await ociArchive(busybox, 'spare:v1'), '--node', 'n2');
  const removed = await lab.troupe('image', 'remove', 'spare:v1');
  expect([removed.code, removed.stdout]).toEqual([0, 'node/n2 removed docker.io/library/spare:v1\n']);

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
  expect(await errorFor(imageOf(gzipSync(notTar), config({ rootfs })))).toMatch(
    /error: node\/n2: containerd did not import the archive: .*failed to extract layer/,
  );
}, 120_000);

test('the node restarts its pods and Services after a reboot while it is cut off, and keeps those that tolerate the cut', async () => {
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
  const callerGets = async (line: string) => {
    const { length } = await startsOf('caller');
    await until(
      `the caller gets "${line}"`,
      async () => (await startsOf('caller')).includes(line, length) || undefined,
      90_000,
    );
  };
  await label('n2');
  const brief = [
    { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 1 },
  ];
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '16Mi' } } };
  await client.apply([
    SETTINGS,
    { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'key' }, stringData: { b: '-secret' } },
    {
      apiVersion: 'networking.k8s.io/v1',
      kind: 'NetworkPolicy',
      metadata: { name: 'till' },
      spec: {
        podSelector: { matchLabels: { app: 'till' } },
        ingress: [{ from: [{ podSelector: { matchLabels: { app: 'caller' } } }] }],
      },
    },
    { apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata: { name: 'data' }, spec: claim },
    deployment('till'),
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'till' },
      spec: { selector: { app: 'till' }, ports: [{ port: 80 }] },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'headless' },
      spec: { selector: { app: 'till' }, clusterIP: 'None' },
    },
    caller('caller'),
    caller('stranger'),
    deployment('stored', { image: 'shop/other:v1' }, {}, { persistentVolumeClaim: { claimName: 'data' } }),
    deployment('configured', { envFrom: [...FROM_SETTINGS.envFrom, { secretRef: { name: 'key' } }] }),
    deployment('moved', {}, { tolerations: brief }),
  ]);
  const kept = ['till', 'stored', 'configured'];
  const uids = await Promise.all(kept.map(async (app) => (await ready(app)).metadata.uid));
  await ready('moved');
  await ready('stranger');
  await callerGets('1 1');
  const { podIP } = (await ready('till')).status!;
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
  expect(await Promise.all(kept.map(startsOf))).toEqual([['n2 1'], ['n2 1'], ['n2 1b-secret']]);
  await callerGets('1 1');
  const refused = await importImage(await ociArchive(busybox, 'late:v1'));
  expect([refused.code, refused.stdout, refused.stderr]).toEqual([
    1,
    'node/n1 imported docker.io/library/late:v1\n',
    'error: node/n2: node "n2" is unreachable\n',
  ]);

  await lab.lab('kill', 'n2');
  await lab.lab('start', 'n2');
  await Promise.all([started('till', 2), started('stored', 2), started('moved', 3)]);
  await started('configured', 2);
  await callerGets('2 2');
  await started('stranger', (await startsOf('stranger')).length + 2);
  expect(new Set(await startsOf('stranger'))).toEqual(new Set(['0 0']));
  expect(await startsOf('moved')).toEqual(['n2 1', 'n1 1', 'n2 2']);

  await lab.lab('heal');
  expect((await ready('moved')).spec?.nodeName).toBe('n1');
  expect(await Promise.all(kept.map(async (app) => (await ready(app)).metadata.uid))).toEqual(uids);
  expect(await Promise.all(kept.map(startsOf))).toEqual([
    ['n2 1', 'n2 2'],
    ['n2 1', 'n2 2'],
    ['n2 1b-secret', 'n2 2b-secret'],
  ]);
  await until(
    'the new address is reported',
    async () => (await ready('till')).status!.podIP !== podIP || undefined,
  );
  await callerGets('2 2');
  const { name } = (await ready('till')).metadata;
  await until(
    'the token is mounted',
    () => lab.inPod(name, 'ls', '/var/run/secrets/kubernetes.io/serviceaccount/token'),
    90_000,
  );
}, 300_000);

test("the node reports the usage of a claim under kubelet's names", async () => {
  const { name } = (await podsOf(lab.client, 'stored'))[0]!.metadata;
  await lab.inPod(name, 'dd', 'if=/dev/urandom', 'of=/own/large', 'bs=1M', 'count=3');
  const [blocks, blockBytes, inodes] = (await lab.inPod(name, 'stat', '-fc', '%b %S %c', '/own'))!
    .split(' ')
    .map(Number);
  const input = await metricsOf('n2');
  const stat = (field: string) =>
    metric(input, `kubelet_volume_stats_${field}`, { namespace: 'default', persistentvolumeclaim: 'data' })!;
  expect(stat('used_bytes') / 2 ** 20).toBeCloseTo(3, 1);
  expect(stat('capacity_bytes')).toBe(blocks! * blockBytes!);
  expect(stat('available_bytes')).toBeLessThan(stat('capacity_bytes'));
  expect([stat('inodes'), stat('inodes_used') + stat('inodes_free')]).toEqual([inodes, inodes]);
  expect(execFileSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toBe('');
}, 60_000);
