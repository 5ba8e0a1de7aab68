// The disk of a machine's nats-server: a small tmpfs that survives the machine's power-off and is removed with the lab.
// The disk-full fault shrinks it to its used size, and healing restores its size.
import { mkdirSync, statfsSync } from 'node:fs';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { retry } from '../../messaging/retry.ts';
import { isMounted, mount } from '../../messaging/system/mounts.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { runChecked } from './tools.ts';

/** The maximum size. A tmpfs takes memory only as it is used. */
const DISK_BYTES = 1024 ** 3;
const ATTEMPTS = 20;
/** The kernel accounts for a tmpfs in pages. */
const PAGE_BYTES = 4_096;

/** Mounts the empty disk. Call it before anything is written to the directory. Errors: `SETUP`. */
export async function createNatsDisk(machineDirectory: string): Promise<void> {
  const { nats } = statePaths(machineDirectory);
  mkdirSync(nats, { recursive: true, mode: 0o700 });
  if (await isMounted(nats)) return;
  try {
    await mount('-t', 'tmpfs', '-o', `size=${DISK_BYTES},mode=700,nosuid,nodev`, 'tmpfs', nats);
  } catch (cause) {
    throw new TroupeError('SETUP', `cannot create a disk for nats-server: ${(cause as Error).message}`, {
      cause,
    });
  }
}

/** Shrinks the disk, so that writes fail until files are deleted. Errors: `SETUP`. */
export async function fillDisk(machineDirectory: string): Promise<void> {
  const { nats } = statePaths(machineDirectory);
  // The kernel refuses the new size if the server has written more in the meantime.
  return retry({ maxAttempts: ATTEMPTS }, undefined, () => {
    const { blocks, bfree, bsize } = statfsSync(nats);
    return resize(nats, Math.max((blocks - bfree) * bsize, PAGE_BYTES));
  });
}

export async function freeDisk(machineDirectory: string): Promise<void> {
  await resize(statePaths(machineDirectory).nats, DISK_BYTES);
}

async function resize(path: string, sizeBytes: number): Promise<void> {
  await runChecked('mount', ['-o', `remount,size=${sizeBytes}`, path]);
}
