// Prepares block devices that back volumes, such as a dedicated disk. As in Kubernetes, a blank device is formatted on
// first use. A device that holds any data or cannot be read is never formatted.
import { constants, type FileHandle, open } from 'node:fs/promises';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { checkFileSystem, formatFileSystem, runOrThrow } from './real-file-systems.ts';

/** blkid's exit code for no signature. It also returns it for a device that it cannot open or read. */
const BLKID_NO_SIGNATURE = 2;
/**
 * The size checked at each end of the device. It is enough to find data after a lost partition table or before its
 * backup copy.
 */
const BLANK_CHECK_MIB = 8;

/** Before mounting, checks the device's file system, or creates one if the device is blank. Errors: VolumeProblem. */
export async function prepareDevice(path: string, fsType: string, isReadOnly: boolean): Promise<void> {
  const probe = ['--probe', '--match-tag', 'TYPE', '--match-tag', 'PTTYPE', path];
  const { exitCode, stderr } = await runProgram('blkid', probe);
  if (exitCode !== 0 && exitCode !== BLKID_NO_SIGNATURE) {
    const reason = stderr.trim() || `blkid exited with code ${exitCode}`;
    throw new VolumeProblem(`failed to get disk format of disk ${path}: ${reason}`);
  }
  const device = await openExclusive(path);
  // The device is already in use, so its file system was prepared earlier.
  if (!device) return;
  try {
    if (exitCode === BLKID_NO_SIGNATURE) await assertBlank(device, path);
  } finally {
    await device.close();
  }
  if (exitCode === 0) return isReadOnly ? undefined : checkFileSystem(path);
  if (isReadOnly) {
    throw new VolumeProblem(
      `cannot mount unformatted disk ${path} as we are manipulating it in read-only mode`,
    );
  }
  await formatFileSystem(path, fsType);
}

/** Opens the device exclusively. Returns undefined if it is mounted or part of another device. */
async function openExclusive(path: string): Promise<FileHandle | undefined> {
  return open(path, constants.O_RDONLY | constants.O_EXCL).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'EBUSY') return undefined;
    throw error;
  });
}

async function assertBlank(device: FileHandle, path: string): Promise<void> {
  const sizeBytes = Number(await runOrThrow('blockdev', ['--getsize64', path]));
  const length = Math.min(sizeBytes, BLANK_CHECK_MIB * 2 ** 20);
  const zeros = Buffer.alloc(length);
  for (const position of [0, sizeBytes - length]) {
    const { bytesRead, buffer } = await device.read(Buffer.alloc(length), 0, length, position);
    if (bytesRead === length && buffer.equals(zeros)) continue;
    const advice = `it is formatted only if its first and last ${BLANK_CHECK_MIB} MiB are zeros`;
    throw new VolumeProblem(`disk ${path} has no file system, but is not empty; ${advice}`);
  }
}
