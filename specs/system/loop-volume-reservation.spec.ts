// A loop volume's image file keeps its reserved space when other files fill the disk. Uses a small separate disk with
// real mounts and loop devices, so it needs root.
import { mkdir, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LOCAL_PATH, LOOP, type NodeVolume, type Storage } from '../../actors/node/ports/storage.ts';
import type { Volumes } from '../../actors/node/ports/volumes.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import {
  attachImage,
  detachImage,
  detachLoopDevicesBelow,
  loopDevices,
} from '../../drivers/storage/real-images.ts';
import { openVolumes, removeVolumes } from '../../drivers/volumes/real.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { mount, unmount } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const MIB = 2 ** 20;
const TARGET_PATH = 'claims/a/data';
const { PATH } = process.env;

let root: string;
let directory: string;
let volumes: Volumes;
let storage: Storage;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-room-'));
  directory = join(root, 'persistent');
  await mkdir(directory);
  await succeed('truncate', '--size=110M', join(root, 'disk'));
  await succeed('mkfs.ext4', '-q', '-m', '0', join(root, 'disk'));
  await mount('-o', 'loop', join(root, 'disk'), directory);
  volumes = await openVolumes(join(root, 'volumes'));
  const options = { directory, registry: join(root, 'registry'), volumes };
  storage = await openStorage({ ...options, clock: systemClock(), trace: silentTrace });
});

afterEach(async () => {
  process.env.PATH = PATH;
  storage.close();
  await removeVolumes(join(root, 'volumes'));
  await unmount(directory);
  await rm(root, { recursive: true });
});

async function succeed(program: string, ...args: readonly string[]): Promise<void> {
  expect(await runProgram(program, args)).toMatchObject({ exitCode: 0 });
}

async function provisionVolume(name: string, more: Partial<NodeVolume> = {}): Promise<NodeVolume> {
  const accessModes = ['ReadWriteOnce'];
  const volumeMode = more.isBlock ? ('Block' as const) : ('Filesystem' as const);
  const request = { name, provisioner: LOOP, parameters: {}, sizeBytes: 64 * MIB, accessModes, volumeMode };
  const answer = await storage.provision(request);
  const source = answer.done ? answer.source : {};
  return { name, source, isBlock: false, mountOptions: [], accessModes, ...more };
}

async function withPublished(volume: NodeVolume, work: (path: string) => Promise<void>): Promise<void> {
  await storage.stage(volume);
  await storage.publish(volume, TARGET_PATH, { isReadOnly: false });
  await work(volumes.absolute(TARGET_PATH));
  await storage.unpublish(volume, TARGET_PATH);
  await storage.unstage(volume);
}

const allocatedBytes = async (name: string) => (await stat(join(directory, 'loop', name))).blocks * 512;

/** Uses up all unreserved space on the disk. */
async function fillDisk(): Promise<void> {
  const { stderr } = await runProgram('dd', ['if=/dev/zero', `of=${directory}/full`, 'bs=1M']);
  expect(stderr).toContain('No space left on device');
}

test('a pod can write to its volume on a full disk, and a second volume that does not fit is rejected', async () => {
  // With `discard`, the kernel releases the blocks of deleted files.
  const volume = await provisionVolume('first', { mountOptions: ['discard'] });
  await expect(provisionVolume('second')).rejects.toThrow(
    /^the disk has \d+ bytes free, but 67108864 were requested$/,
  );
  const { source } = volume;
  await expect(
    storage.expand({ name: 'first', provisioner: LOOP, source, sizeBytes: 128 * MIB }),
  ).rejects.toThrow(/^the disk has \d+ bytes free, but 67\d+ were requested$/);
  const written = Buffer.alloc(48 * MIB, 'kept');
  await withPublished(volume, async (path) => {
    await writeFile(join(path, 'file'), written);
    await succeed('sync', '--file-system', path);
    await rm(join(path, 'file'));
    await succeed('sync', '--file-system', path);
    await fillDisk();
    await writeFile(join(path, 'file'), written);
    await succeed('sync', '--file-system', path);
  });
  await withPublished(volume, async (path) => {
    expect((await readFile(join(path, 'file'))).equals(written)).toBe(true);
  });
});

test('an image leaves the eviction threshold free, if its disk is that of the pods', async () => {
  const reopen = async (pods: Volumes) => {
    storage.close();
    const options = {
      directory,
      registry: join(root, 'registry'),
      volumes: pods,
      evictionBytes: () => 48 * MIB,
    };
    storage = await openStorage({ ...options, clock: systemClock(), trace: silentTrace });
  };
  const onSameDisk = await openVolumes(join(directory, 'pods'));
  try {
    await reopen(onSameDisk);
    await expect(provisionVolume('first')).rejects.toThrow('must stay free');
    await reopen(volumes);
    const { source } = await provisionVolume('first');
    await reopen(onSameDisk);
    await expect(
      storage.expand({ name: 'first', provisioner: LOOP, source, sizeBytes: 70 * MIB }),
    ).rejects.toThrow('must stay free');
  } finally {
    await removeVolumes(join(directory, 'pods'));
  }
});

test('blocks that a pod discards stay reserved for its volume, and are reallocated for the next pod', async () => {
  const volume = await provisionVolume('first', { isBlock: true });
  await withPublished(volume, (path) => succeed('blkdiscard', path));
  expect(await allocatedBytes('first')).toBeLessThan(MIB);
  await expect(provisionVolume('second')).rejects.toThrow(/^the disk has \d+ bytes free/);
  await withPublished(volume, async () =>
    expect(await allocatedBytes('first')).toBeGreaterThanOrEqual(64 * MIB),
  );
  // If other files have taken the space, the volume is still published, without the reallocation.
  await withPublished(volume, (path) => succeed('blkdiscard', path));
  await fillDisk();
  await withPublished(volume, async () => expect(await allocatedBytes('first')).toBeLessThan(MIB));
});

test('accounts for reserved space on a file system without fallocate', async () => {
  const failingScript =
    '#!/bin/sh\necho "fallocate: fallocate failed: Operation not supported" >&2\nexit 1\n';
  await writeFile(join(root, 'fallocate'), failingScript, { mode: 0o755 });
  process.env.PATH = `${root}:${PATH}`;
  await provisionVolume('first');
  expect(await allocatedBytes('first')).toBeLessThan(16 * MIB);
  await expect(provisionVolume('second')).rejects.toThrow(
    /^the disk has \d+ bytes free, but 67108864 were requested$/,
  );
});

test('a volume that contains a mount is not deleted', async () => {
  const volume = { name: 'first', provisioner: LOCAL_PATH };
  await storage.provision({
    ...volume,
    parameters: {},
    sizeBytes: MIB,
    accessModes: [],
    volumeMode: 'Filesystem',
  });
  const point = join(directory, 'local-path/first/mounted');
  await mkdir(point);
  await mount('-t', 'tmpfs', 'tmpfs', point);
  try {
    await writeFile(join(point, 'file'), 'kept');
    await expect(storage.unprovision({ ...volume, source: {} })).rejects.toThrow(`${point} is still mounted`);
    expect(await readFile(join(point, 'file'), 'utf8')).toBe('kept');
  } finally {
    await unmount(point);
  }
  await storage.unprovision({ ...volume, source: {} });
  await expect(stat(point)).rejects.toThrow('ENOENT');
});

test("a cleanup keeps the devices of another container's images below the same path", async () => {
  const images = ['same', 'other'].map((name) => join(directory, name));
  const counts = async () => (await Promise.all(images.map(loopDevices))).map(({ length }) => length);
  await succeed('truncate', '--size=1M', ...images);
  try {
    for (const image of images) await attachImage(image);
    await mount('-t', 'tmpfs', 'tmpfs', directory);
    await writeFile(images[0]!, '');
    await detachLoopDevicesBelow(directory).finally(() => succeed('umount', directory));
    expect(await counts()).toEqual([1, 1]);
    await detachLoopDevicesBelow(directory);
    expect(await counts()).toEqual([0, 0]);
  } finally {
    for (const image of images) await detachImage(image);
  }
});
