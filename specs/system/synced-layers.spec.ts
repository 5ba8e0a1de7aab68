// The layers of an image are on disk when the node reports it as pulled, so a power cut leaves no empty files in them.
import { execFileSync } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { mount, unmount } from '../../actors/node/drivers/runtime/mounts.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { waitLimit } from '../support/load.ts';
import { startRealCluster } from '../support/real-cluster.ts';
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
