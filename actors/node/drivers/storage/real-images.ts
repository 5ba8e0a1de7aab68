// Files that are disks: an image with a file system, or none, of a hard size. While one is mounted the kernel
// has a loop device for it, which it frees with the last mount; a device that pods get as it is has to be taken and
// given back. Images grow at any time. Their file systems grow with them where the kernel lets them; else as nobody
// uses them.
import { rename, rm, stat, writeFile } from 'node:fs/promises';
import { isMountedFrom } from '../runtime/mounts.ts';
import { runProgram } from '../runtime/programs.ts';
import { checkFiles, format, growFiles, succeed } from './real-file-systems.ts';
import { promiseRoom, takeRoom } from './real-room.ts';

/** Makes an image whole or not at all; one that is there stays as it is. Without `fsType` it has no files. */
export async function makeImage(path: string, sizeBytes: number, fsType: string | undefined): Promise<void> {
  if (await stat(path).catch(() => undefined)) return;
  const made = `${path}.new`;
  await rm(made, { force: true });
  await writeFile(made, '', { flag: 'wx', mode: 0o600 });
  try {
    promiseRoom(made, sizeBytes);
    if (fsType !== undefined) await format(made, fsType);
    // Only now, since mkfs gives back what it does not write to.
    await takeRoom(made);
  } catch (error) {
    await rm(made, { force: true });
    throw error;
  }
  await rename(made, path);
}

/** Its devices and files do not know of it yet. One that is as large already stays as it is. */
export async function enlargeImage(path: string, sizeBytes: number): Promise<void> {
  const { size } = await stat(path);
  if (size > sizeBytes) return;
  // It never gets smaller again: somebody may be mounting it.
  if (size < sizeBytes) promiseRoom(path, sizeBytes);
  await takeRoom(path);
}

/** The loop devices of an image. */
export async function loopDevices(path: string): Promise<string[]> {
  const { stdout } = await runProgram('losetup', ['--associated', path, '--noheadings', '--output', 'NAME']);
  return stdout
    .split('\n')
    .map((line) => line.trim())
    .filter(Boolean);
}

/** The device of an image that pods use as it is; taken when there is none yet. */
export async function attachImage(path: string): Promise<string> {
  const [device] = await loopDevices(path);
  return device ?? (await succeed('losetup', ['--find', '--show', path])).trim();
}

/** Gives its devices back; the kernel keeps one until its last user is gone. */
export async function detachImage(path: string): Promise<void> {
  for (const device of await loopDevices(path)) await succeed('losetup', ['--detach', device]);
}

/** Gives back the devices of all images below a directory, also of those that are removed by now. */
export async function freeDevices(directory: string): Promise<void> {
  const { stdout } = await runProgram('losetup', ['--noheadings', '--raw', '--output', 'NAME,BACK-FILE']);
  for (const [, device, file] of stdout.matchAll(/^(\S+) (.*)$/gm)) {
    if (file!.startsWith(`${directory}/`)) await runProgram('losetup', ['--detach', device!]);
  }
}

/** Before the image itself is removed: its devices, and what was being made when somebody was interrupted. */
export async function forgetImage(path: string): Promise<void> {
  await detachImage(path);
  await rm(`${path}.new`, { force: true });
}

/** Before an image is mounted: its files in order and, where that is possible now, as large as it. */
export async function checkImage(path: string): Promise<void> {
  if ((await loopDevices(path)).length === 0) await checkFiles(path);
}

/** True when the files have the room, too, or get it with the next mount; false: not while they are in use. */
export async function growImage(path: string, sizeBytes: number): Promise<boolean> {
  await enlargeImage(path, sizeBytes);
  let isGrown = true;
  for (const device of await loopDevices(path)) {
    await succeed('losetup', ['--set-capacity', device]);
    // What pods have on a device that is theirs as it is they see to themselves.
    if (await isMountedFrom(device)) isGrown = (await growFiles(device)) && isGrown;
  }
  return isGrown;
}
