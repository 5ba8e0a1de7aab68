// Copies volume images while pods write to them. The filesystem is frozen during the copy, which is almost instant on
// disks that support reflinks (XFS, Btrfs). On other disks only the written blocks are copied.
import { chmod, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { enlargeImage, loopDevices } from '../../drivers/storage/real-images.ts';
import { mountsOfDevice } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';

const COPY_MS = 600_000;

/**
 * Copies an image atomically, unless the destination exists. With `sizeBytes`, the copy may be larger than the source.
 */
export async function copyImage(from: string, to: string, sizeBytes = 0): Promise<void> {
  if (await stat(to).catch(() => undefined)) return;
  const source = await stat(from).catch(() => undefined);
  if (!source) throw new VolumeProblem(`path "${from}" does not exist`);
  if (sizeBytes > 0 && sizeBytes < source.size) {
    throw new VolumeProblem(`${source.size} bytes are to be copied, ${sizeBytes} are asked for`);
  }
  const temporary = `${to}.new`;
  await rm(temporary, { force: true });
  const thaw = await freeze(from);
  try {
    await runOrThrow('cp', ['--reflink=auto', '--sparse=always', from, temporary]);
  } finally {
    await thaw();
  }
  // A volume may need its full size, so it is enlarged. A snapshot is read-only and stays sparse.
  await chmod(temporary, sizeBytes > 0 ? 0o600 : 0o400);
  if (sizeBytes > 0) await enlargeImage(temporary, sizeBytes);
  await rename(temporary, to);
}

/** Unfreezes the filesystems that an interrupted copy left frozen. */
export async function thawAll(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    for (const point of await mountPoints(join(directory, name))) {
      await runProgram('fsfreeze', ['--unfreeze', point]);
    }
  }
}

/** Freezes the image's filesystem, and returns a function that unfreezes it. */
async function freeze(image: string): Promise<() => Promise<void>> {
  const [point] = await mountPoints(image);
  if (point === undefined) {
    // Pods may use the image as a raw block device.
    for (const device of await loopDevices(image)) await runOrThrow('blockdev', ['--flushbufs', device]);
    return async () => {};
  }
  await runOrThrow('fsfreeze', ['--freeze', point]);
  return async () => void (await runOrThrow('fsfreeze', ['--unfreeze', point]));
}

async function mountPoints(image: string): Promise<string[]> {
  const found: string[] = [];
  for (const device of await loopDevices(image)) found.push(...(await mountsOfDevice(device)));
  return found;
}

async function runOrThrow(program: string, args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(program, args, undefined, COPY_MS);
  if (exitCode !== 0) throw new Error(`${program} failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}
