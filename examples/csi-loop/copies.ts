// Copies of images, taken while pods write to them: the files on one stand still for as long as it takes, which is next
// to nothing where the disk shares blocks between files (XFS, Btrfs). Elsewhere only what was ever written is copied.
import { chmod, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import { enlargeImage, loopDevices } from '../../actors/node/drivers/storage/real-images.ts';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';

const COPY_MS = 600_000;

/** Makes a copy whole or not at all; one that is there stays as it is. It may be larger than what it is made of. */
export async function copyImage(from: string, to: string, sizeBytes = 0): Promise<void> {
  if (await stat(to).catch(() => undefined)) return;
  const source = await stat(from).catch(() => undefined);
  if (!source) throw new VolumeProblem(`path "${from}" does not exist`);
  if (sizeBytes > 0 && sizeBytes < source.size) {
    throw new VolumeProblem(`${source.size} bytes are to be copied, ${sizeBytes} are asked for`);
  }
  const made = `${to}.new`;
  await rm(made, { force: true });
  const thaw = await freeze(from);
  try {
    await succeed('cp', ['--reflink=auto', '--sparse=always', from, made]);
  } finally {
    await thaw();
  }
  // A volume may come to need all its room; a snapshot is only read, and keeps to what it holds.
  await chmod(made, sizeBytes > 0 ? 0o600 : 0o400);
  if (sizeBytes > 0) await enlargeImage(made, sizeBytes);
  await rename(made, to);
}

/** Whoever was interrupted may have left files standing still. */
export async function thawAll(directory: string): Promise<void> {
  for (const name of await readdir(directory)) {
    for (const point of await mountPoints(join(directory, name))) {
      await runProgram('fsfreeze', ['--unfreeze', point]);
    }
  }
}

/** Resolves to the way to let it go on. */
async function freeze(image: string): Promise<() => Promise<void>> {
  const [point] = await mountPoints(image);
  if (point === undefined) {
    // Pods may have the device itself.
    for (const device of await loopDevices(image)) await succeed('blockdev', ['--flushbufs', device]);
    return async () => {};
  }
  await succeed('fsfreeze', ['--freeze', point]);
  return async () => void (await succeed('fsfreeze', ['--unfreeze', point]));
}

async function mountPoints(image: string): Promise<string[]> {
  const found: string[] = [];
  for (const device of await loopDevices(image)) {
    const { stdout } = await runProgram('findmnt', ['--noheadings', '--output', 'TARGET', device]);
    found.push(...stdout.split('\n').filter(Boolean));
  }
  return found;
}

async function succeed(program: string, args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram(program, args, undefined, COPY_MS);
  if (exitCode !== 0) throw new Error(`${program} failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}
