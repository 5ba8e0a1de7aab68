// The file systems that images hold: made, brought in order before they are mounted, and grown to the size of what they
// lie on. ext4 grows at any time, in use only where the kernel lets it; XFS only in use.
import { open, stat } from 'node:fs/promises';
import { VolumeProblem } from '../../ports/volumes.ts';
import { runProgram } from '../runtime/programs.ts';

/** Making and checking file systems takes its time on a large or slow disk. */
const FORMAT_WITHIN_MS = 600_000;
const SUPERBLOCK_OFFSET = 1_024;
const EXT_MAGIC = 0xef53;
const XFS_MAGIC = 'XFSB';
/** The largest block of an ext file system, which an image need not end with. */
const BLOCK_BYTES = 65_536;
const NOT_FOUND = 127;

const MAKERS: Readonly<Record<string, readonly string[]>> = {
  // No room for root alone, and no tables written now that can be written later.
  ext4: ['-q', '-F', '-m', '0', '-E', 'lazy_itable_init=1'],
  xfs: ['-q', '-f'],
};

/** Errors: VolumeProblem for what this machine cannot make, or not of this size. */
export async function format(path: string, fsType: string): Promise<void> {
  const options = MAKERS[fsType];
  if (!options) throw new VolumeProblem(`${fsType}: this node cannot create that file system type`);
  const program = `mkfs.${fsType}`;
  const { exitCode, stderr } = await runProgram(program, [...options, path], undefined, FORMAT_WITHIN_MS);
  if (exitCode === 0) return;
  if (exitCode === NOT_FOUND) throw new VolumeProblem(`${program} is not installed on this machine`);
  // A size that is too small is said in the first line, and how to call the program after it.
  throw new VolumeProblem(`${program} failed: ${stderr.trim().split('\n')[0] || `exit code ${exitCode}`}`);
}

/** Of files that are not mounted: mends ext4 where it can be, and grows it. All else is left alone. */
export async function checkFiles(path: string): Promise<void> {
  const sizeBytes = extSizeBytes(await startOf(path));
  if (sizeBytes === undefined) return;
  const isShort = sizeBytes + BLOCK_BYTES < (await stat(path)).size;
  const args = isShort ? ['-f', '-p', path] : ['-p', path];
  const { exitCode, stdout, stderr } = await runProgram('e2fsck', args, undefined, FORMAT_WITHIN_MS);
  // 1: it was mended.
  if (exitCode > 1) {
    const trouble = (stderr || stdout).trim();
    throw new VolumeProblem(`e2fsck found errors in ${path} that it could not repair: ${trouble}`);
  }
  if (isShort) await succeed('resize2fs', [path]);
}

/** Of files that are mounted: gives them all of their device. False when the kernel does not let them have it. */
export async function growFiles(device: string): Promise<boolean> {
  const start = await startOf(device);
  const isXfs = start.toString('latin1', 0, XFS_MAGIC.length) === XFS_MAGIC;
  if (!isXfs && extSizeBytes(start) === undefined) return true;
  const program = isXfs ? 'xfs_growfs' : 'resize2fs';
  const { exitCode } = await runProgram(program, [device], undefined, FORMAT_WITHIN_MS);
  return exitCode === 0;
}

async function startOf(path: string): Promise<Buffer> {
  const file = await open(path, 'r');
  try {
    const start = Buffer.alloc(2 * SUPERBLOCK_OFFSET);
    await file.read(start, 0, start.length, 0);
    return start;
  } finally {
    await file.close();
  }
}

/** What the file system says that it takes up; undefined when it is none of ext2, ext3 and ext4. */
function extSizeBytes(start: Buffer): number | undefined {
  const block = start.subarray(SUPERBLOCK_OFFSET);
  if (block.readUInt16LE(56) !== EXT_MAGIC) return undefined;
  const blocks = block.readUInt32LE(4) + block.readUInt32LE(336) * 2 ** 32;
  return blocks * 1_024 * 2 ** block.readUInt32LE(24);
}

export async function succeed(program: string, args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(program, args, undefined, FORMAT_WITHIN_MS);
  if (exitCode === 0) return stdout;
  throw new Error(`${program} failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}
