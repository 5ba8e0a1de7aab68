// Lists, creates and removes mounts on this machine. Runs mount(8) and umount(8) without a shell, and takes the state
// only from the kernel's mount table.
import { readFile, realpath, rm } from 'node:fs/promises';
import { runProgram } from './programs.ts';

/** Mount points at or below the directory in a process's mount namespace, outermost first. */
export async function mountsBelow(directory: string, pid: number | 'self' = 'self'): Promise<string[]> {
  const table = await readFile(`/proc/${pid}/mountinfo`, 'utf8');
  return table
    .split('\n')
    .map((line) => unescaped(line.split(' ')[4] ?? ''))
    .filter((point) => isWithin(directory, point));
}

/** Mount points with shared propagation, other than those at or below `except`. */
export async function sharedMounts(except?: string): Promise<string[]> {
  const table = await readFile('/proc/self/mountinfo', 'utf8');
  const points = table
    .split('\n')
    .map((line) => line.split(' - ')[0]!.split(' '))
    .filter((fields) => fields.slice(6).some((tag) => tag.startsWith('shared:')))
    .map((fields) => unescaped(fields[4]!));
  return [...new Set(points)].filter((point) => except === undefined || !isWithin(except, point));
}

const isWithin = (directory: string, point: string): boolean =>
  point === directory || point.startsWith(`${directory}/`);

export async function isMounted(point: string): Promise<boolean> {
  return (await mountsBelow(point)).includes(point);
}

/** Whether a device's file system is mounted anywhere. */
export async function isMountedFrom(device: string): Promise<boolean> {
  const table = await readFile('/proc/self/mountinfo', 'utf8');
  return table.split('\n').some((line) => line.split(' - ')[1]?.split(' ')[1] === device);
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
 * Throws if a mount remains.
 */
export async function unmountAll(directory: string): Promise<void> {
  const points = await mountsBelow(directory);
  if (points.length === 0) return;
  for (const point of points.reverse()) await runProgram('umount', ['--lazy', '--no-canonicalize', point]);
  const [left] = await mountsBelow(directory);
  if (left !== undefined) throw new Error(`${left} cannot be unmounted`);
}

/** Throws if anything is mounted at or below the path, because deleting it would delete the mounted data. */
export async function checkUnmounted(path: string): Promise<void> {
  const [point] = await mountsBelow(await realpath(path).catch(() => path));
  if (point !== undefined) throw new Error(`cannot delete ${path}: ${point} is still mounted`);
}

/** Deletes a file or a directory tree that contains no mount. */
export async function removeUnmounted(path: string): Promise<void> {
  await checkUnmounted(path);
  await rm(path, { recursive: true, force: true });
}

/** The kernel escapes whitespace and backslashes in paths as octal. */
function unescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
