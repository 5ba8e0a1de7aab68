// The disk of a lab's node: a sparse ext4 image that is mounted on the machine's `node` folder, which has its volumes,
// containers and images. The machine's keys, logs and NATS store are outside that folder, so no fault of this disk
// reaches the control plane. The image is mounted on the computer, where its files stay readable while the machine is
// off. A node has a plain folder instead if the computer cannot mount images, or if its lab predates them.
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmdirSync,
  rmSync,
  statfsSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { unmountAll } from '../../actors/node/drivers/runtime/mounts.ts';
import { processPolling } from '../../actors/node/drivers/runtime/processes.ts';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { loopDevices } from '../../actors/node/drivers/storage/real-images.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { namesIn } from '../../daemon/state/state-files.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll, retry } from '../../messaging/retry.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { controlDisk, type Disk, isDiskMounted } from './disk-control.ts';
import { runChecked } from './tools.ts';

/** The image's path in its machine's directory. */
export const DISK_IMAGE = 'disk/troupe-lab.img';
const MIN_BYTES = 2 ** 30;
/** Half of the largest file on ext4. */
const MAX_BYTES = 2 ** 43;
/** With these options, a new image takes a few megabytes. */
const FORMAT = [
  ['-q', '-F', '-T', 'default', '-b', '4096', '-m', '0', '-J', 'size=64'],
  ['-O', 'sparse_super2,^resize_inode'],
  ['-E', 'lazy_itable_init=1,lazy_journal_init=1,num_backup_sb=0,nodiscard'],
].flat();
/**
 * - `nobarrier`: a lab does not outlive its computer's page cache, so a write that has reached the image is durable.
 * - `discard`: the computer gets back the space of deleted files.
 */
const MOUNT_OPTIONS = 'loop,noinit_itable,nobarrier,discard';
const MOUNT_ATTEMPTS = 5;
const RELEASE_MS = 3_000;
/** For the programs that read or write a whole disk. */
const TRANSFER_MS = 600_000;
/** The folders of the pods' volumes. */
const VOLUME_FOLDERS = ['persistent', 'volumes'];

export interface DiskFaults {
  /** Every write that needs a new block fails with ENOSPC. */
  readonly isFull: boolean;
  /** Every write waits. */
  readonly isStalled: boolean;
}

const FAULTS = [
  { key: 'isFull', marker: 'full', start: 'fill', end: 'free' },
  { key: 'isStalled', marker: 'stalled', start: 'freeze', end: 'thaw' },
] as const;

const fileOf = (directory: string, name: string) => join(directory, 'disk', name);

/** The kernel lists mounts and loop devices by their real paths. */
export function diskOf(directory: string): Disk {
  const real = realpathSync(directory);
  return { image: join(real, DISK_IMAGE), mountPoint: statePaths(real).node };
}

export function hasNodeDisk(directory: string): boolean {
  return existsSync(join(directory, DISK_IMAGE));
}

/** Mounts an empty disk as large as the free space of the file system that holds it. If it cannot, it records why. */
export async function createNodeDisk(directory: string): Promise<void> {
  const disk = diskOf(directory);
  mkdirSync(fileOf(directory, ''), { recursive: true, mode: 0o700 });
  try {
    await runChecked('perl', ['-e', '1']);
    const { bavail, bsize } = statfsSync(directory);
    writeFileSync(disk.image, '', { mode: 0o600 });
    truncateSync(disk.image, Math.min(Math.max(bavail * bsize, MIN_BYTES), MAX_BYTES));
    await runChecked('mkfs.ext4', [...FORMAT, disk.image]);
    await mountDisk(disk);
  } catch (error) {
    rmSync(disk.image, { force: true });
    writeFileSync(fileOf(directory, 'error'), (error as Error).message);
    return;
  }
  rmdirSync(join(disk.mountPoint, 'lost+found'));
  await runChecked('sync', ['--file-system', disk.mountPoint]);
}

/** What to tell the user at a power cut of a node. Undefined if the node loses its unsynced data. */
export function powerCutWarning(directory: string): string | undefined {
  if (hasNodeDisk(directory)) return undefined;
  return `a power cut of ${basename(directory)} loses no data, because ${whyNoDisk(directory)}`;
}

function whyNoDisk(directory: string): string {
  const error = orElse(undefined, () => readFileSync(fileOf(directory, 'error'), 'utf8'));
  return error === undefined
    ? 'it has no disk image: only the nodes of a lab that Troupe 0.10 or later created have one'
    : `it has no disk image, which needs loop devices, mkfs.ext4 and perl (${error})`;
}

export function diskFaultsOf(directory: string): DiskFaults {
  return {
    isFull: existsSync(fileOf(directory, 'full')),
    isStalled: existsSync(fileOf(directory, 'stalled')),
  };
}

/** Starts or ends the given faults, which last through power cuts. Idempotent. Errors: `SETUP`. */
export async function setDiskFaults(directory: string, faults: Partial<DiskFaults>): Promise<void> {
  for (const { key, marker, start, end } of FAULTS) {
    const path = fileOf(directory, marker);
    if (faults[key] === false && existsSync(path)) {
      // A disk that is not mounted has no fault, as after an interrupted power cut.
      if (await isDiskMounted(diskOf(directory))) await controlDisk(diskOf(directory), end);
      rmSync(path, { force: true });
    }
    if (!faults[key]) continue;
    if (!hasNodeDisk(directory)) {
      const problem = `the disk of ${basename(directory)} cannot be ${marker}`;
      throw new TroupeError('SETUP', `${problem}, because ${whyNoDisk(directory)}`);
    }
    // The marker comes first, so that the fault can be healed if this process is killed.
    writeFileSync(path, '');
    await controlDisk(diskOf(directory), start).catch((error: unknown) => {
      rmSync(path, { force: true });
      throw error;
    });
  }
}

/**
 * Syncs each file that is not in a volume, so that images, pod logs and the node's state survive a power cut.
 * containerd 1.6 does not sync the layers that it unpacks. The machine's processes must be stopped.
 */
export async function syncSystemFiles(directory: string): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  const { mountPoint } = diskOf(directory);
  // After an interrupted power cut the disk is already shut down, and can be neither read nor synced.
  const names = orElse([], () => namesIn(mountPoint)).filter((name) => !VOLUME_FOLDERS.includes(name));
  if (names.length === 0) return;
  const paths = names.map((name) => join(mountPoint, name));
  await runProgram('find', [...paths, '-xdev', '-type', 'f', '-exec', 'sync', '{}', '+'], '', TRANSFER_MS);
}

/** Discards what is not synced, and fails all further access. Errors: `SETUP`. */
export async function shutDownDisk(directory: string): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  const disk = diskOf(directory);
  if (!(await isDiskMounted(disk))) {
    if ((await loopDevices(disk.image)).length === 0) return;
    // Someone has unmounted it on the computer, but the file system lives on while it is in use or frozen.
    mkdirSync(disk.mountPoint, { recursive: true, mode: 0o700 });
    await runProgram('mount', ['-t', 'ext4', '-o', MOUNT_OPTIONS, disk.image, disk.mountPoint]);
    if (!(await isDiskMounted(disk))) return;
  }
  await controlDisk(disk, 'shut down');
  // Not even SIGKILL ends a process that waits for a frozen file system.
  await controlDisk(disk, 'thaw');
}

/** Unmounts the disk of a machine that is off, in every mount namespace. */
export async function unmountDisk(directory: string): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  const { image, mountPoint } = diskOf(directory);
  await detachBlockVolumes(image);
  await unmountAll(mountPoint);
  // Every mount namespace that was created meanwhile has a copy of the mount. Removing the folder detaches them all.
  if (existsSync(mountPoint) && namesIn(mountPoint).length === 0) rmdirSync(mountPoint);
}

/**
 * The loop devices of block volumes keep files of the disk open. They are matched by device number, because the kernel
 * no longer knows the full paths of those files once the machine's mounts are gone.
 */
async function detachBlockVolumes(image: string): Promise<void> {
  const own = await loopDevices(image);
  const table = await runChecked('losetup', ['--noheadings', '--output', 'NAME,MAJ:MIN,BACK-MAJ:MIN']);
  const rows = table.split('\n').map((line) => line.trim().split(/\s+/));
  const numbers = rows.flatMap(([device, number]) => (own.includes(device!) ? [number] : []));
  for (const [device, , backing] of rows)
    if (backing && numbers.includes(backing)) await runProgram('losetup', ['--detach', device!]);
}

/** Mounts a disk that was shut down again, with its faults. The machine must be off. Errors: `SETUP`. */
export async function remountDisk(directory: string, clock: Clock): Promise<void> {
  if (!hasNodeDisk(directory)) return;
  const disk = diskOf(directory);
  await unmountDisk(directory);
  const isReleased = async () => (await loopDevices(disk.image)).length === 0;
  if (!(await poll(processPolling(clock, RELEASE_MS), undefined, isReleased)))
    await replaceByCopy(disk.image);
  await mountDisk(disk);
  await setDiskFaults(directory, diskFaultsOf(directory));
}

/** Whether a machine that is off must have {@link remountDisk} before it boots. */
export async function isDiskMissing(directory: string): Promise<boolean> {
  return hasNodeDisk(directory) && !(await isDiskMounted(diskOf(directory)));
}

/** A process outside the machine, such as a user's shell, can keep the old file system open for any time. */
async function replaceByCopy(image: string): Promise<void> {
  const copy = `${image}.new`;
  const { exitCode, stderr } = await runProgram('cp', ['--sparse=always', image, copy], '', TRANSFER_MS);
  if (exitCode !== 0)
    throw new TroupeError('SETUP', `${image} is in use, and cannot be copied: ${stderr.trim()}`);
  renameSync(copy, image);
}

async function mountDisk({ image, mountPoint }: Disk): Promise<void> {
  mkdirSync(mountPoint, { recursive: true, mode: 0o700 });
  // Another mount can take the free device first.
  await retry({ maxAttempts: MOUNT_ATTEMPTS }, undefined, async () => {
    await createFreeLoopNode();
    await runChecked('mount', ['-t', 'ext4', '-o', MOUNT_OPTIONS, image, mountPoint]);
  });
}

/** The kernel adds loop devices on demand, but a container's /dev has only those that existed at its start. */
async function createFreeLoopNode(): Promise<void> {
  const [device] = /^\/dev\/loop\d+/.exec(await runChecked('losetup', ['--find'])) ?? [];
  if (device === undefined || existsSync(device)) return;
  const numbers = readFileSync(`/sys/block/${basename(device)}/dev`, 'utf8')
    .trim()
    .split(':');
  await runProgram('mknod', ['--mode=600', device, 'b', ...numbers]);
}
