// Reserves disk space for images. Each image reserves its full size, and allocates it immediately if the file system
// supports fallocate. Space that is reserved but not allocated is counted, so that no other image gets it. This happens
// without fallocate, and after fstrim or mkfs discards blocks on a loop device.
import { readdirSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { VolumeProblem } from '../../ports/volumes.ts';
import { runProgram } from '../runtime/programs.ts';

/** The unit of the block count in `stat`. */
const BLOCK_BYTES = 512;
const OWNER_WRITES = 0o200;
/** Allows for file systems that must write the blocks they allocate. */
const TAKE_WITHIN_MS = 600_000;

/** Extends the file to this size if it is smaller. Errors: VolumeProblem if the disk lacks the space. */
export function promiseRoom(path: string, sizeBytes: number): void {
  // Synchronous, so that concurrent reservations cannot count the same free space.
  const { bavail, bsize } = statfsSync(dirname(path));
  const others = readdirSync(dirname(path)).filter((name) => name !== basename(path));
  const promised = others.map((name) => untakenBytes(join(dirname(path), name)));
  const leftBytes = promised.reduce((left, bytes) => left - bytes, bavail * bsize);
  const found = statSync(path);
  const wantedBytes = Math.max(found.size, sizeBytes) - takenBytes(found);
  if (leftBytes < wantedBytes) {
    throw new VolumeProblem(
      `the disk has ${Math.max(0, leftBytes)} bytes free, but ${wantedBytes} were requested`,
    );
  }
  if (found.size < sizeBytes) truncateSync(path, sizeBytes);
}

const takenBytes = ({ blocks }: { blocks: number }) => blocks * BLOCK_BYTES;

/** Returns the space that an image has reserved but not allocated. It is 0 for a read-only image such as a snapshot. */
function untakenBytes(path: string): number {
  const found = statSync(path, { throwIfNoEntry: false });
  if (!found?.isFile() || (found.mode & OWNER_WRITES) === 0) return 0;
  return Math.max(0, found.size - takenBytes(found));
}

/** Allocates the reserved space. Errors: VolumeProblem if another program has used it in the meantime. */
export async function takeRoom(path: string): Promise<void> {
  const { size, blocks } = await stat(path);
  if (takenBytes({ blocks }) >= size) return;
  const args = ['--length', String(size), path];
  const { exitCode, stderr } = await runProgram('fallocate', args, undefined, TAKE_WITHIN_MS);
  if (exitCode === 0 || /not supported/i.test(stderr)) return;
  throw new VolumeProblem(`the disk cannot allocate the requested ${size} bytes: ${stderr.trim()}`);
}

/** Reallocates discarded blocks if the disk still has space. The image stays usable either way. */
export async function regainRoom(path: string): Promise<void> {
  if (untakenBytes(path) === 0) return;
  try {
    promiseRoom(path, 0);
    await takeRoom(path);
  } catch (error) {
    if (!(error instanceof VolumeProblem)) throw error;
  }
}
