// Creates, mounts and unmounts a sparse ext4 image. It is mounted on the computer, where its files stay readable while
// its machine is off.
import {
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  statfsSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { namesIn } from '../../daemon/state/state-files.ts';
import { loopDevices } from '../../drivers/storage/real-images.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll, retry } from '../../messaging/retry.ts';
import { unmountAll } from '../../messaging/system/mounts.ts';
import { processPolling } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { controlDisk, type Disk, isDiskMounted } from './disk-control.ts';
import { runChecked } from './tools.ts';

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

/** Mounts an empty image as large as the free space of the file system that holds it. */
export async function createImage(disk: Disk): Promise<void> {
  writeFileSync(disk.image, '', { mode: 0o600 });
  const { bavail, bsize } = statfsSync(disk.image);
  truncateSync(disk.image, Math.min(Math.max(bavail * bsize, MIN_BYTES), MAX_BYTES));
  await runChecked('mkfs.ext4', [...FORMAT, disk.image]);
  await mountImage(disk);
  rmdirSync(join(disk.mountPoint, 'lost+found'));
}

/** Whether anything is mounted on the image's mount point. Unlike `isDiskMounted`, it starts no process. */
export function hasMount({ mountPoint }: Disk): boolean {
  const found = statSync(mountPoint, { throwIfNoEntry: false });
  return found !== undefined && found.dev !== statSync(dirname(mountPoint)).dev;
}

/** Ignores a failure, because an interrupted power cut leaves an image that is shut down. */
export async function syncImage({ mountPoint }: Disk): Promise<void> {
  await runProgram('sync', ['--file-system', mountPoint], '', TRANSFER_MS);
}

/** Discards what is not synced, and fails all further access. Errors: `SETUP`. */
export async function shutDownImage(disk: Disk): Promise<void> {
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

/** Unmounts the image in every mount namespace. */
export async function unmountImage({ image, mountPoint }: Disk): Promise<void> {
  await detachBlockVolumes(image);
  // This takes the mounts below it too, whose paths cannot be resolved on a file system that is shut down.
  await runProgram('umount', ['--lazy', '--no-canonicalize', mountPoint]);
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

/** Mounts an image that was shut down and unmounted. Errors: `SETUP`. */
export async function remountImage(disk: Disk, clock: Clock): Promise<void> {
  const isReleased = async () => (await loopDevices(disk.image)).length === 0;
  if (!(await poll(processPolling(clock, RELEASE_MS), undefined, isReleased)))
    await replaceByCopy(disk.image);
  await mountImage(disk);
}

/** A process outside the machine, such as a user's shell, can keep the old file system open for any time. */
async function replaceByCopy(image: string): Promise<void> {
  const copy = `${image}.new`;
  const { exitCode, stderr } = await runProgram('cp', ['--sparse=always', image, copy], '', TRANSFER_MS);
  if (exitCode !== 0)
    throw new TroupeError('SETUP', `${image} is in use, and cannot be copied: ${stderr.trim()}`);
  renameSync(copy, image);
}

async function mountImage({ image, mountPoint }: Disk): Promise<void> {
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
