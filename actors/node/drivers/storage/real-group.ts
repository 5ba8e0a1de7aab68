// Applies a pod's `fsGroup` to a volume, as Kubernetes does: the group can read and write all files, and owns new ones.
// The root directory is changed last, so that an interrupted change is detected.
import { stat } from 'node:fs/promises';
import { runProgram } from '../runtime/programs.ts';

/** Allows for a volume with very many files. */
const WITHIN_MS = 600_000;
const SET_GROUP = 0o2000;

/** With `isKept`, does nothing if the root directory already belongs to the group. */
export async function shareWith(group: number, directory: string, isKept: boolean): Promise<void> {
  const { gid, mode } = await stat(directory);
  if (isKept && gid === group && (mode & SET_GROUP) !== 0) return;
  // Do not follow symbolic links or cross into other file systems.
  const below = [directory, '-xdev', '-depth'];
  const owned = ['-exec', 'chgrp', '--no-dereference', String(group), '{}', '+'];
  const directories = ['(', '-type', 'd', '-exec', 'chmod', 'g+rwxs', '{}', '+', ')'];
  const files = ['(', '-type', 'f', '-exec', 'chmod', 'g+rw', '{}', '+', ')'];
  const { exitCode, stderr } = await runProgram(
    'find',
    [...below, ...owned, '(', ...directories, '-o', ...files, ')'],
    undefined,
    WITHIN_MS,
  );
  if (exitCode !== 0) throw new Error(`failed to change the volume's group to ${group}: ${stderr.trim()}`);
}
