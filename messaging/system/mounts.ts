// Lists, creates and removes mounts on this computer. Runs mount(8) and umount(8) without a shell, and takes the state
// only from the kernel's mount table. Functions that take a path ignore hidden mounts, which no path leads to.
import { readFile } from 'node:fs/promises';
import { isWithin, type MountEntry, parseMounts, visibleMounts } from './mount-table.ts';
import { runProgram } from './programs.ts';

const readTable = (pid: number | 'self' = 'self') => readFile(`/proc/${pid}/mountinfo`, 'utf8');

/** Mount points at or below the directory in a process's mount namespace, outermost first. */
export async function mountsBelow(directory: string, pid: number | 'self' = 'self'): Promise<string[]> {
  return (await entriesBelow(directory, pid)).map(({ point }) => point);
}

async function entriesBelow(directory: string, pid: number | 'self' = 'self'): Promise<MountEntry[]> {
  return visibleMounts(await readTable(pid)).filter(({ point }) => isWithin(directory, point));
}

/** Mount points with shared propagation, other than those at or below `except`. */
export async function sharedMounts(except?: string): Promise<string[]> {
  return visibleMounts(await readTable())
    .filter(({ isShared, point }) => isShared && (except === undefined || !isWithin(except, point)))
    .map(({ point }) => point);
}

/** The mount point of the file system that contains a real path. */
export async function mountPointOf(path: string): Promise<string | undefined> {
  return visibleMounts(await readTable()).findLast(({ point }) => isWithin(point, path))?.point;
}

/** The mount points of a device's file system. */
export async function mountsOfDevice(device: string): Promise<string[]> {
  return visibleMounts(await readTable()).flatMap(({ source, point }) => (source === device ? point : []));
}

export async function isMounted(point: string): Promise<boolean> {
  return (await mountsBelow(point)).includes(point);
}

/** Whether a device's file system is mounted anywhere, even if it is hidden. */
export async function isMountedFrom(device: string): Promise<boolean> {
  return parseMounts(await readTable()).some(({ source }) => source === device);
}

export async function mount(...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram('mount', args);
  if (exitCode !== 0) throw new Error(`mount failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}

/** Unmounts one mount point, and throws if it is busy. Does nothing if it is not mounted. */
export async function unmount(point: string): Promise<void> {
  while (await isMounted(point)) {
    const { exitCode, stderr } = await runProgram('umount', ['--no-canonicalize', point]);
    if (exitCode !== 0) throw new Error(`umount failed: ${stderr.trim() || `exit code ${exitCode}`}`);
  }
}

/**
 * Lazily unmounts everything at or below the directory, deepest first, so a busy mount is released with its last user.
 * It runs no helper such as umount.nfs, which could wait for a server.
 * Unmounting reveals the mounts that were hidden, so it repeats until none is left. Throws if a mount remains.
 */
export async function unmountAll(directory: string): Promise<void> {
  let mounts = await entriesBelow(directory);
  while (mounts.length > 0) {
    for (const { point } of mounts.toReversed())
      await runProgram('umount', ['--lazy', '--internal-only', '--no-canonicalize', point]);
    const tried = mounts;
    mounts = await entriesBelow(directory);
    const left = mounts.find((mount) =>
      tried.some(({ id, point }) => id === mount.id && point === mount.point),
    );
    if (left) throw new Error(`${left.point} cannot be unmounted`);
  }
}
