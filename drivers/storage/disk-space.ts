// Reserves disk space for images. Each image reserves its full size, and allocates it immediately if the file system
// supports fallocate. Space that is reserved but not allocated is counted, so that no other image gets it. This happens
// without fallocate, and after fstrim or mkfs discards blocks on a loop device.

import type { Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { VolumeStats } from '../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { keyedSerialQueue } from '../../messaging/serial-queue.ts';
import { runOnPath } from '../files/real-shares.ts';
import { type FileSystem, stat, whenRefused, withFileSystem } from '../files/real-user-paths.ts';

/** The unit of the block count in `stat`. */
const BLOCK_BYTES = 512;
const OWNER_WRITE_BIT = 0o200;
/** Allows for file systems that must write the blocks they allocate. */
const ALLOCATE_TIMEOUT_MS = 600_000;

/** The reservations in a folder take turns, so that two cannot count the same free space. */
const inTurn = keyedSerialQueue();

/**
 * Extends the file to this size if it is smaller. Errors: VolumeProblem if the disk lacks the space, or would have less
 * than `keptBytes` free.
 */
export function reserveDiskSpace(path: string, sizeBytes: number, keptBytes = 0): Promise<void> {
  return inTurn(dirname(path), () =>
    withFileSystem(path, (files) => reserve(files, path, sizeBytes, keptBytes)),
  );
}

async function reserve(files: FileSystem, path: string, sizeBytes: number, keptBytes: number): Promise<void> {
  const folder = dirname(path);
  const statOf = (name: string) => files.call('stat', join(folder, name));
  let reservedBytes = 0;
  for (const name of await files.call('readdir', folder)) {
    if (name === basename(path)) continue;
    // A new image can have got its final name since the listing.
    const other = statOf(name).catch(() => statOf(basename(name, '.new')));
    reservedBytes += await other.then(unallocatedBytes, whenRefused(0));
  }
  // Read last, so that blocks which another image allocates meanwhile never count as free.
  const { bavail, bsize } = await files.call('statfs', folder);
  const freeBytes = bavail * bsize - reservedBytes;
  const found = await files.call('stat', path);
  const neededBytes = Math.max(found.size, sizeBytes) - allocatedBytes(found);
  if (freeBytes < neededBytes) {
    throw new VolumeProblem(
      `the disk has ${Math.max(0, freeBytes)} bytes free, but ${neededBytes} were requested`,
    );
  }
  if (freeBytes - neededBytes < keptBytes) {
    throw new VolumeProblem(
      `the disk has ${freeBytes} bytes free, but ${neededBytes} were requested, ` +
        `and ${keptBytes} must stay free so that the node evicts no pods`,
    );
  }
  if (found.size < sizeBytes) await files.call('truncate', path, sizeBytes);
}

const allocatedBytes = ({ blocks }: { blocks: number }) => blocks * BLOCK_BYTES;

/** Returns the space that an image has reserved but not allocated. It is 0 for a read-only image such as a snapshot. */
function unallocatedBytes(found: Stats): number {
  if (!found.isFile() || (found.mode & OWNER_WRITE_BIT) === 0) return 0;
  return Math.max(0, found.size - allocatedBytes(found));
}

/** Allocates the reserved space. Errors: VolumeProblem if another program has used it in the meantime. */
export async function allocateDiskSpace(path: string): Promise<void> {
  const { size, blocks } = await stat(path);
  if (allocatedBytes({ blocks }) >= size) return;
  const args = ['--length', String(size), path];
  const { exitCode, stderr } = await runOnPath(path, 'fallocate', args, ALLOCATE_TIMEOUT_MS);
  if (exitCode === 0 || /not supported/i.test(stderr)) return;
  throw new VolumeProblem(`the disk cannot allocate the requested ${size} bytes: ${stderr.trim()}`);
}

/** Reallocates discarded blocks if the disk still has space. The image stays usable either way. */
export async function reallocateDiskSpace(path: string): Promise<void> {
  if (unallocatedBytes(await stat(path)) === 0) return;
  try {
    await reserveDiskSpace(path, 0);
    await allocateDiskSpace(path);
  } catch (error) {
    if (!(error instanceof VolumeProblem)) throw error;
  }
}

/** Uses df(1), because a child process can be killed if a network server is unreachable. */
export async function fileSystemStats(path: string): Promise<VolumeStats | undefined> {
  const columns = '--output=size,avail,used,itotal,iavail,iused';
  const { stdout } = await runOnPath(path, 'df', ['--block-size=1', columns, path]);
  const values = (stdout.split('\n')[1] ?? '').trim().split(/\s+/).map(Number);
  const [capacityBytes, availableBytes, usedBytes, inodes, inodesFree, inodesUsed] = values;
  if (!capacityBytes) return undefined;
  // Some file systems, such as Btrfs, have no fixed number of inodes.
  return { capacityBytes, availableBytes, usedBytes, ...(inodes ? { inodes, inodesFree, inodesUsed } : {}) };
}
