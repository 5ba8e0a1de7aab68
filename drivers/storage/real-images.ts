// Fixed-size disk image files, with or without a file system. The kernel frees the loop device of a mounted image with
// its last mount, but a raw block volume's loop device must be attached and detached explicitly. An image can grow at
// any time. Its file system grows online if the kernel allows it, and otherwise once it is unused.

import { unescape as unescapeBytes } from 'node:querystring';
import { isMountedFrom } from '../../messaging/system/mounts.ts';
import { KILLED, runProgram } from '../../messaging/system/programs.ts';
import { removeUnmounted } from '../files/real-remove-tree.ts';
import { runOnPath } from '../files/real-shares.ts';
import { isPresent, rename, stat, writeFile } from '../files/real-user-paths.ts';
import { allocateDiskSpace, reserveDiskSpace } from './disk-space.ts';
import { checkFileSystem, formatFileSystem, growFileSystem, runOrThrow } from './real-file-systems.ts';

/** Creates an image atomically, unless it exists. Without `fsType`, it has no file system. `keptBytes` stay free. */
export async function createDiskImage(
  path: string,
  sizeBytes: number,
  fsType: string | undefined,
  keptBytes = 0,
): Promise<void> {
  if (await isPresent(path)) return;
  const tempFile = `${path}.new`;
  await removeUnmounted(tempFile);
  await writeFile(tempFile, '', { flag: 'wx', mode: 0o600 });
  try {
    await reserveDiskSpace(tempFile, sizeBytes, keptBytes);
    if (fsType !== undefined) await formatFileSystem(tempFile, fsType);
    // Allocate after formatting, because mkfs discards the blocks that it does not write.
    await allocateDiskSpace(tempFile);
  } catch (error) {
    await removeUnmounted(tempFile);
    throw error;
  }
  await rename(tempFile, path);
}

/** Extends the image file, but not its loop devices or file system. Leaves a larger image unchanged. */
export async function enlargeImage(path: string, sizeBytes: number, keptBytes = 0): Promise<void> {
  const { size } = await stat(path);
  if (size > sizeBytes) return;
  // Never shrink the image back, because it may be mounted concurrently.
  if (size < sizeBytes) await reserveDiskSpace(path, sizeBytes, keptBytes);
  await allocateDiskSpace(path);
}

/** The loop devices of an image. */
export async function loopDevices(path: string): Promise<string[]> {
  const args = ['--associated', path, '--noheadings', '--output', 'NAME'];
  const { exitCode, stdout, stderr } = await runOnPath(path, 'losetup', args);
  // An empty list means that the image is unused, and may be repaired or attached again.
  if (exitCode === KILLED)
    throw new Error(`cannot list the loop devices of ${path}: ${stderr.trim() || 'losetup was killed'}`);
  return stdout
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
}

/** Returns the loop device of a raw block image, and attaches one if needed. */
export async function attachImage(path: string): Promise<string> {
  const [device] = await loopDevices(path);
  return device ?? (await runOrThrow('losetup', ['--find', '--show', path])).trim();
}

/** Detaches the image's loop devices. The kernel keeps each until its last user closes it. */
export async function detachImage(path: string): Promise<void> {
  for (const device of await loopDevices(path)) await runOrThrow('losetup', ['--detach', device]);
}

/** Detaches the loop devices of all images below a directory, including deleted images. */
export async function detachLoopDevicesBelow(directory: string): Promise<void> {
  const { stdout } = await runProgram('losetup', ['--noheadings', '--raw', '--output', 'NAME,BACK-FILE']);
  for (const [, device, file] of stdout.matchAll(/^(\S+) (.*)$/gm)) {
    if (!file!.startsWith(`${directory}/`)) continue;
    // Containers share loop devices, and can have the same paths. For a present file, losetup compares inodes.
    const path = unescapeBytes(file!.replaceAll('%', '%25').replaceAll('\\x', '%'));
    if (
      path.endsWith(' (deleted)') ||
      ((await isPresent(path)) && (await loopDevices(path)).includes(device!))
    )
      await runProgram('losetup', ['--detach', device!]);
  }
}

/** Prepares an image for deletion: detaches its devices and removes the leftover of an interrupted creation. */
export async function releaseImage(path: string): Promise<void> {
  await detachImage(path);
  await removeUnmounted(`${path}.new`);
}

/** Before mounting, checks the image's file system and grows it if possible. Skips an image that is in use. */
export async function checkImage(path: string): Promise<void> {
  if ((await loopDevices(path)).length === 0) await checkFileSystem(path);
}

/**
 * Returns true if the file system was resized too, or will be at the next mount. Returns false if it cannot grow while
 * in use.
 */
export async function growImage(path: string, sizeBytes: number, keptBytes = 0): Promise<boolean> {
  await enlargeImage(path, sizeBytes, keptBytes);
  let isGrown = true;
  for (const device of await loopDevices(path)) {
    await runOrThrow('losetup', ['--set-capacity', device]);
    // The contents of a raw block volume are the pod's responsibility.
    if (await isMountedFrom(device)) isGrown = (await growFileSystem(device)) && isGrown;
  }
  return isGrown;
}
