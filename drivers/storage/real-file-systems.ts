// Creates, checks and resizes the file systems of images and devices. ext4 can grow offline, and online if the kernel
// allows it. XFS grows only online.
import { constants } from 'node:fs';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { runOnPath } from '../files/real-shares.ts';
import { stat, withFileSystem } from '../files/real-user-paths.ts';

/** Creating or checking a file system is slow on a large or slow disk. */
const FORMAT_TIMEOUT_MS = 600_000;
const SUPERBLOCK_OFFSET = 1_024;
const EXT_MAGIC = 0xef53;
const XFS_MAGIC = 'XFSB';
/** The largest ext block size. An image can end with an unused partial block. */
const BLOCK_BYTES = 65_536;
const NOT_FOUND = 127;

const MKFS_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  // Reserve no blocks for root, and initialize the inode tables lazily.
  ext4: ['-q', '-F', '-m', '0', '-E', 'lazy_itable_init=1'],
  xfs: ['-q', '-f'],
};

/** Errors: VolumeProblem if this computer cannot create the file system type, or the size is invalid for it. */
export async function formatFileSystem(path: string, fsType: string): Promise<void> {
  const options = MKFS_OPTIONS[fsType];
  if (!options) throw new VolumeProblem(`${fsType}: this node cannot create that file system type`);
  const program = `mkfs.${fsType}`;
  const { exitCode, stderr } = await runOnPath(path, program, [...options, path], FORMAT_TIMEOUT_MS);
  if (exitCode === 0) return;
  if (exitCode === NOT_FOUND) throw new VolumeProblem(`${program} is not installed on this machine`);
  // The first line has the error, such as a size that is too small. The rest is usage text.
  throw new VolumeProblem(`${program} failed: ${stderr.trim().split('\n')[0] || `exit code ${exitCode}`}`);
}

/** Repairs an unmounted ext file system and grows it to the size of its image. Ignores other file system types. */
export async function checkFileSystem(path: string): Promise<void> {
  const sizeBytes = extSizeBytes(await readHeader(path));
  if (sizeBytes === undefined) return;
  const needsResize = sizeBytes + BLOCK_BYTES < (await stat(path)).size;
  const args = needsResize ? ['-f', '-p', path] : ['-p', path];
  const { exitCode, stdout, stderr } = await runProgram('e2fsck', args, undefined, FORMAT_TIMEOUT_MS);
  // Exit code 1 means that errors were corrected.
  if (exitCode > 1) {
    const reason = (stderr || stdout).trim();
    throw new VolumeProblem(`e2fsck found errors in ${path} that it could not repair: ${reason}`);
  }
  if (needsResize) await runOrThrow('resize2fs', [path]);
}

/** Grows a mounted file system to the size of its device. Returns false if the kernel refuses. */
export async function growFileSystem(device: string): Promise<boolean> {
  const header = await readHeader(device);
  const isXfs = header.toString('latin1', 0, XFS_MAGIC.length) === XFS_MAGIC;
  if (!isXfs && extSizeBytes(header) === undefined) return true;
  const program = isXfs ? 'xfs_growfs' : 'resize2fs';
  const { exitCode } = await runProgram(program, [device], undefined, FORMAT_TIMEOUT_MS);
  return exitCode === 0;
}

function readHeader(path: string): Promise<Buffer> {
  return withFileSystem(path, async (files) => {
    const fd = await files.call('open', path, constants.O_RDONLY);
    try {
      const header = Buffer.alloc(2 * SUPERBLOCK_OFFSET);
      return (await files.call('read', fd, header, 0, header.length, 0)).buffer;
    } finally {
      await files.call('close', fd);
    }
  });
}

/** Returns the file system's size from its superblock, or undefined unless it is ext2, ext3 or ext4. */
function extSizeBytes(header: Buffer): number | undefined {
  const block = header.subarray(SUPERBLOCK_OFFSET);
  if (block.readUInt16LE(56) !== EXT_MAGIC) return undefined;
  const blocks = block.readUInt32LE(4) + block.readUInt32LE(336) * 2 ** 32;
  return blocks * 1_024 * 2 ** block.readUInt32LE(24);
}

export async function runOrThrow(program: string, args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runProgram(program, args, undefined, FORMAT_TIMEOUT_MS);
  if (exitCode === 0) return stdout;
  throw new Error(`${program} failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}
