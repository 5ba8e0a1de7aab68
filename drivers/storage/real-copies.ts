// Clears the mount points of volumes after a file backup was restored. A backup of a running computer descends into its
// mounts, so a mount point comes back with a copy of the volume, and could never be removed. The copy is moved aside
// and not deleted, because it is the only one if the volume itself was not in the backup.
import { lstat, mkdir, opendir, rename, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { PRIVATE_MODE } from './real-locations.ts';

/** Moves what an unused mount point contains to `folder`, and returns its new path. */
export async function moveCopyAside(
  point: string,
  folder: string,
  name: string,
): Promise<string | undefined> {
  // The mount table comes first, because any access to an unreachable network volume blocks.
  if ((await mountsBelow(point)).length > 0) return undefined;
  const found = await lstat(point).catch(() => undefined);
  // The number of the device may belong to another one now.
  if (found?.isBlockDevice()) await unlink(point);
  if (!found || !(found.isDirectory() ? await hasEntries(point) : found.isFile() && found.size > 0))
    return undefined;
  await mkdir(folder, { recursive: true, mode: PRIVATE_MODE });
  const copy = join(folder, `${name}-${found.ino}`);
  await rename(point, copy);
  return copy;
}

async function hasEntries(directory: string): Promise<boolean> {
  for await (const _ of await opendir(directory)) return true;
  return false;
}
