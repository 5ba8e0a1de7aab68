// The layers of an image are on disk when the node reports it as pulled, so a power cut leaves no empty files in them.
import { execFileSync } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  containerdPaths,
  DEFAULT_SANDBOX_IMAGE,
} from '../../drivers/runtime/containerd/containerd-config.ts';
import { withSyncedLayers } from '../../drivers/runtime/containerd/synced-layers.ts';
import { silentTrace } from '../../index.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { mount, unmount } from '../../messaging/system/mounts.ts';
import { waitLimit } from '../support/load.ts';
import { startRealCluster } from '../support/real-cluster.ts';
import { startRealRuntime } from '../support/real-runtime.ts';
import { scriptPod, waitingStateOf } from '../support/script-pod.ts';
import { createVolatileDisk, type VolatileDisk } from '../support/volatile-disk.ts';

jest.setTimeout(90_000);

const SNAPSHOTS = 'io.containerd.snapshotter.v1.overlayfs/snapshots';
const OWN_SYNC = 'image_pull_with_sync_fs';

let disk: VolatileDisk;
let root: string | undefined;
beforeAll(async () => {
  disk = await createVolatileDisk();
});
afterAll(async () => {
  // `down` has unmounted it, unless the start has failed.
  if (root) await unmount(root);
  await disk.remove();
});

/** The flags with which containerd 2 leaves the sync to the agent, as 1.6 always does. */
async function withoutOwnSync(): Promise<string[]> {
  if (!execFileSync('containerd', ['config', 'default']).includes(OWN_SYNC)) return [];
  const config = join(disk.path, '../containerd.toml');
  await writeFile(config, `[plugins."io.containerd.grpc.v1.cri"]\n${OWN_SYNC} = false\n`);
  return ['--containerd-config', config];
}

/** The digest of busybox in each layer that has it. */
async function busyboxesIn(path: string): Promise<string[]> {
  const layers = await readdir(join(path, SNAPSHOTS));
  const read = (layer: string) => readFile(join(path, SNAPSHOTS, layer, 'fs/bin/busybox'));
  const files = await Promise.allSettled(layers.map(read));
  return files.flatMap((file) => (file.status === 'fulfilled' ? digestOf(file.value) : []));
}

test('the files of a pulled image survive a power cut', async () => {
  const cluster = await startRealCluster({
    runtime: 'containerd',
    flags: await withoutOwnSync(),
    async prepare(directory) {
      root = join(directory, 'node/containerd/root');
      await mkdir(root, { recursive: true });
      await mount('--bind', disk.path, root);
    },
  });
  try {
    // The container is refused after the pull. Unmounting its root file system would sync the disk.
    const container = { securityContext: { runAsNonRoot: true } };
    await cluster.client.create(scriptPod('refused', 'true', { container }));
    await cluster.client
      .pod('refused')
      .until((pod) => waitingStateOf(pod)?.reason === 'CreateContainerConfigError', waitLimit(60_000));
    const durable = await disk.readDurable(busyboxesIn);
    expect(durable).toHaveLength(1);
    expect(durable).toEqual(await busyboxesIn(disk.path));
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
});

// A cut during the commit of a layer leaves its parent with such a child too.
test.each([
  ['an interrupted unpack', 0],
  ['its image', 1],
])('a layer with a child that is not listed, which %s holds, does not stop the recovery', async (_, kept) => {
  const real = await startRealRuntime();
  const paths = containerdPaths(real.containerdDirectory);
  const ctr = (...args: string[]) =>
    String(execFileSync('ctr', ['-a', paths.socket, '-n', 'k8s.io', ...args], { stdio: 'pipe' }));
  const layers = (): string[] => ctr('snapshots', 'ls').match(/^sha256:\w+/gm) ?? [];
  const log = jest.fn();
  const options = { paths, clock: real.clock, trace: { ...silentTrace, log } };
  const startAgent = () => withSyncedLayers({ ...real.runtime, close() {} }, options);
  try {
    (await startAgent()).close();
    const image = await real.runtime.pullImage('busybox');
    const [layer] = layers();
    // This unpacks the layer again, under a lease that outlives the command.
    const target = join(real.directory, 'mounted');
    await mkdir(target);
    ctr('snapshots', 'rm', layer!);
    ctr('images', 'mount', 'docker.io/library/busybox:latest', target);
    await unmount(target);
    ctr('snapshots', 'prepare', 'child', layer!);
    ctr('snapshots', 'label', 'child', 'containerd.io/gc.root=');
    ctr('leases', 'create', '--id', 'collection');
    ctr('leases', 'rm', '--sync', 'collection');
    expect(() => ctr('snapshots', 'rm', layer!)).toThrow('with child');
    if (!kept) await real.runtime.removeImage(image);
    await real.runtime.pullImage(DEFAULT_SANDBOX_IMAGE);
    expect(layers()).toHaveLength(2);
    const agent = await startAgent();
    expect(layers()).toEqual(kept ? [layer] : []);
    expect(log.mock.calls.filter(([level]) => level === 'warn')).toHaveLength(kept);
    await agent.pullImage(DEFAULT_SANDBOX_IMAGE);
    agent.close();
    const synced = JSON.parse(await readFile(join(paths.root, 'troupe-synced-layers.json'), 'utf8')).layers;
    expect(synced.map((id: string) => id.split('@')[0])).toEqual(layers().filter((one) => one !== layer));
    expect(synced).not.toEqual([]);
  } finally {
    expect(await real.remove()).toEqual([]);
  }
});
