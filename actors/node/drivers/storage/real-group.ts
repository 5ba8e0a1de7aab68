// Gives the files of a volume to the group that a pod's processes have in common, as Kubernetes does for `fsGroup`:
// the group may read and write all there is, and owns what is made later. The root comes last, so that a change that
// was cut off is seen to be one.
import { stat } from 'node:fs/promises';
import { runProgram } from '../runtime/programs.ts';

/** Of a volume with very many files. */
const WITHIN_MS = 600_000;
const SET_GROUP = 0o2000;

/** `isKept`: files whose root belongs to the group already are left as they are. */
export async function shareWith(group: number, directory: string, isKept: boolean): Promise<void> {
  const { gid, mode } = await stat(directory);
  if (isKept && gid === group && (mode & SET_GROUP) !== 0) return;
  // Never through a link, and never on another file system.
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
