// The room that images have on their disk. Each is promised all that it may come to hold, and takes that at once where
// the file system lets it (fallocate). What is promised and not taken is counted, so that no other image gets it: where
// that cannot be, and after a pod has given room back, as fstrim and mkfs do on a loop device.
import { readdirSync, statfsSync, statSync, truncateSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { VolumeProblem } from '../../ports/volumes.ts';
import { runProgram } from '../runtime/programs.ts';

/** As `stat` counts them. */
const BLOCK_BYTES = 512;
const OWNER_WRITES = 0o200;
/** Only some file systems have to write what they reserve. */
const TAKE_WITHIN_MS = 600_000;

/** Makes the file this large, or leaves it as it is. Errors: VolumeProblem when the disk lacks what it is to take. */
export function promiseRoom(path: string, sizeBytes: number): void {
  // Without a pause: nobody else counts the same room.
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

/** What an image has not taken yet. One that is only read, such as a snapshot, takes no more. */
function untakenBytes(path: string): number {
  const found = statSync(path, { throwIfNoEntry: false });
  if (!found?.isFile() || (found.mode & OWNER_WRITES) === 0) return 0;
  return Math.max(0, found.size - takenBytes(found));
}

/** Takes all that was promised. Errors: VolumeProblem when somebody else has taken it meanwhile. */
export async function takeRoom(path: string): Promise<void> {
  const { size, blocks } = await stat(path);
  if (takenBytes({ blocks }) >= size) return;
  const args = ['--length', String(size), path];
  const { exitCode, stderr } = await runProgram('fallocate', args, undefined, TAKE_WITHIN_MS);
  if (exitCode === 0 || /not supported/i.test(stderr)) return;
  throw new VolumeProblem(`the disk cannot allocate the requested ${size} bytes: ${stderr.trim()}`);
}

/** Takes again what was given back, if the disk has it still. What the image holds can be used in any case. */
export async function regainRoom(path: string): Promise<void> {
  if (untakenBytes(path) === 0) return;
  try {
    promiseRoom(path, 0);
    await takeRoom(path);
  } catch (error) {
    if (!(error instanceof VolumeProblem)) throw error;
  }
}
