// Eviction for disk pressure with real containers, on a small disk that holds only containerd's data.
import { mkdir, mkdtemp, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { mount } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const WITHIN_MS = 90_000;
const WITHIN = waitLimit(WITHIN_MS);

let cluster: RealCluster;
let images: string;
let root: string;

beforeAll(async () => {
  images = await mkdtemp('/tmp/troupe-disk-');
  const image = join(images, 'disk');
  expect(await runProgram('mkfs.ext4', ['-q', '-m', '0', image, '128M'])).toMatchObject({ exitCode: 0 });
  cluster = await startRealCluster({
    runtime: 'containerd',
    flags: ['--eviction-pressure-transition-period', '5s', '--eviction-hard', 'imagefs.available<50%'],
    async prepare(directory) {
      root = join(directory, 'node/containerd/root');
      await mkdir(root, { recursive: true });
      await mount('-o', 'loop', image, root);
    },
  });
  // It has more visible data than a pod that writes only to a deleted file.
  await cluster.client.create(busybox('quiet', ['sh', '-c', 'head -c 1000000 /dev/zero >/data; sleep 600']));
  await cluster.client.pod('quiet').until(({ status }) => status?.phase === 'Running', WITHIN);
}, 180_000);

afterAll(async () => {
  const left = await cluster?.remove();
  await rm(images, { recursive: true });
  expect(left).toEqual([]);
}, 60_000);

const FILL = 'dd if=/dev/zero bs=1M count=80';

test.each([
  ['visible', `${FILL} >/big; sleep 600`, /Container \S+ was using/],
  ['deleted', `exec >/big; rm /big; ${FILL}; sleep 600 & sleep 600`, /kept (80Mi|8\d{4}Ki) of deleted files/],
])(
  'evicts only the pod that fills the disk with a %s file, and DiskPressure clears',
  async (name, script, message) => {
    const { client } = cluster;
    await client.create(busybox(name, ['sh', '-c', script]));
    const evicted = await client.pod(name).until(({ status }) => status?.reason === 'Evicted', WITHIN);
    expect(evicted.status?.message).toMatch(message);
    const isRelieved = async () =>
      /DiskPressure +False/.test((await cluster.troupe('describe', 'node', 'n1')).stdout) || undefined;
    await until('DiskPressure ends', isRelieved, WITHIN_MS);
    const { bavail, blocks } = await statfs(root);
    expect(bavail / blocks).toBeGreaterThan(0.5);
    expect((await client.pod('quiet').get()).status?.phase).toBe('Running');
  },
  240_000,
);
