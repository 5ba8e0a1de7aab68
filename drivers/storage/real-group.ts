// Applies a pod's `fsGroup` to a volume, as Kubernetes does: the group can read and write all files, and owns new ones.
// The root directory is changed last, so that an interrupted change is detected.

import type { NodeVolume } from '../../actors/node/ports/storage.ts';
import { runOnPath } from '../files/real-shares.ts';
import { stat } from '../files/real-user-paths.ts';

/** Allows for a volume with very many files. */
const TIMEOUT_MS = 600_000;
const SETGID_BIT = 0o2000;

/** With `onRootMismatch`, does nothing if the root directory already belongs to the group. */
export async function applyFsGroup(group: number, directory: string, onRootMismatch: boolean): Promise<void> {
  const { gid, mode } = await stat(directory);
  if (onRootMismatch && gid === group && (mode & SETGID_BIT) !== 0) return;
  // Do not follow symbolic links or cross into other file systems.
  const traversal = [directory, '-xdev', '-depth'];
  const chgrp = ['-exec', 'chgrp', '--no-dereference', String(group), '{}', '+'];
  const directories = ['(', '-type', 'd', '-exec', 'chmod', 'g+rwxs', '{}', '+', ')'];
  const files = ['(', '-type', 'f', '-exec', 'chmod', 'g+rw', '{}', '+', ')'];
  const { exitCode, stderr } = await runOnPath(
    directory,
    'find',
    [...traversal, ...chgrp, '(', ...directories, '-o', ...files, ')'],
    TIMEOUT_MS,
  );
  if (exitCode !== 0)
    throw new Error(`failed to change the volume's group to ${group}: ${stderr.split('\n', 1)[0]}`);
}

/** As in Kubernetes, `fsGroup` does not apply to shared volumes, unless a CSIDriver's policy is `File`. */
export function supportsFsGroup({ source, isBlock, accessModes, driverSettings }: NodeVolume): boolean {
  const { hostPath, nfs, csi } = source;
  const { fsGroupPolicy } = driverSettings ?? {};
  if (isBlock || hostPath || nfs || fsGroupPolicy === 'None') return false;
  if (!csi || fsGroupPolicy === 'File') return true;
  return csi.fsType !== undefined && !accessModes.some((mode) => mode.endsWith('Many'));
}
