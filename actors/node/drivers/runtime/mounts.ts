// Mounts of this machine: what is mounted below a directory, mounting, unmounting. Talks to mount(8) and umount(8)
// with lists of arguments, and believes only the kernel's table.
import { readFile } from 'node:fs/promises';
import { runProgram } from './programs.ts';

/** Mount points at or below the directory, outermost first, as a process sees them. */
export async function mountsBelow(directory: string, pid: number | 'self' = 'self'): Promise<string[]> {
  const table = await readFile(`/proc/${pid}/mountinfo`, 'utf8');
  return table
    .split('\n')
    .map((line) => unescaped(line.split(' ')[4] ?? ''))
    .filter((point) => point === directory || point.startsWith(`${directory}/`));
}

export async function isMounted(point: string): Promise<boolean> {
  return (await mountsBelow(point)).includes(point);
}

/** Whether the files of a device are mounted anywhere. */
export async function isMountedFrom(device: string): Promise<boolean> {
  const table = await readFile('/proc/self/mountinfo', 'utf8');
  return table.split('\n').some((line) => line.split(' - ')[1]?.split(' ')[1] === device);
}

export async function mount(...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await runProgram('mount', args);
  if (exitCode !== 0) throw new Error(`mount failed: ${stderr.trim() || `exit code ${exitCode}`}`);
}

/** Unmounts this one in good order; throws when somebody uses it. Nothing happens when nothing is mounted there. */
export async function unmount(point: string): Promise<void> {
  while (await isMounted(point)) {
    const { exitCode, stderr } = await runProgram('umount', ['--no-canonicalize', point]);
    if (exitCode !== 0) throw new Error(`umount failed: ${stderr.trim() || `exit code ${exitCode}`}`);
  }
}

/** Unmounts all at or below the directory, deepest first; throws when one stays. What is in use goes with its user. */
export async function unmountAll(directory: string): Promise<void> {
  const points = await mountsBelow(directory);
  if (points.length === 0) return;
  for (const point of points.reverse()) await runProgram('umount', ['--lazy', '--no-canonicalize', point]);
  const [left] = await mountsBelow(directory);
  if (left !== undefined) throw new Error(`${left} cannot be unmounted`);
}

/** The kernel writes blanks and backslashes in paths as octal numbers. */
function unescaped(text: string): string {
  return text.replaceAll(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
}
