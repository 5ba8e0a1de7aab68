// The disk of a machine's nats-server: a small file system of its own in the box's memory, which outlives the
// machine's power and goes with the lab. To be full it is made as small as what is on it; to be freed, as
// large as before.
import { mkdirSync, statfsSync } from 'node:fs';
import { isMounted, mount } from '../../actors/node/drivers/runtime/mounts.ts';
import { placeOf } from '../../daemon/place.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { must } from './tools.ts';

/** Taken from the box's memory only as it is used. */
const DISK_BYTES = 1024 ** 3;
const ATTEMPTS = 20;
/** The kernel counts a file system in memory in pages. */
const PAGE_BYTES = 4_096;

/** Makes it, empty, before anything is written there. Errors: `SETUP`. */
export async function makeDisk(machineDirectory: string): Promise<void> {
  const { nats } = placeOf(machineDirectory);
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

/** Not a byte more fits on it, as long as nothing is taken away. Errors: `SETUP`. */
export async function fillDisk(machineDirectory: string): Promise<void> {
  const { nats } = placeOf(machineDirectory);
  for (let attempt = 1; ; attempt += 1) {
    const { blocks, bfree, bsize } = statfsSync(nats);
    try {
      return await resize(nats, Math.max((blocks - bfree) * bsize, PAGE_BYTES));
    } catch (error) {
      // The kernel refuses to make it smaller than what the server has written since.
      if (attempt === ATTEMPTS) throw error;
    }
  }
}

export async function freeDisk(machineDirectory: string): Promise<void> {
  await resize(placeOf(machineDirectory).nats, DISK_BYTES);
}

async function resize(path: string, sizeBytes: number): Promise<void> {
  await must('mount', ['-o', `remount,size=${sizeBytes}`, path]);
}
