// Runs a program so that the kernel follows no symbolic link in a volume or its copy. cp opens files by path and as
// root, so a pod that replaced a directory with a link could otherwise make it read the node's files.

import { dirname, join } from 'node:path';
import type { ProgramResult } from '../../../messaging/system/programs.ts';
import { realpath } from '../../files/real-user-paths.ts';
import { outputOf, runTool } from './tool.ts';

const NOT_MOUNTED = 125;
const SCRIPT = `
protect() {
  mount -n --rbind "$1" "$1" && mount -n -o remount,bind,nodev,nosymfollow "$1" || exit ${NOT_MOUNTED}
  case $(findmnt -n -o VFS-OPTIONS --mountpoint "$1") in
    *nosymfollow*) ;;
    *) echo 'nosymfollow needs Linux 5.10 and util-linux 2.37' >&2; exit ${NOT_MOUNTED} ;;
  esac
}
protect "$1"
if [ "\${2#"$1"/}" = "$2" ] || mountpoint -q "$2"; then protect "$2"; fi
shift 2
exec "$@"`;

/** Appends the two directories to `command`. The mounts end with it. Errors: VolumeProblem if they fail. */
export async function copyWithoutFollowing(
  command: readonly string[],
  source: string,
  target: string,
  signal: AbortSignal,
): Promise<ProgramResult> {
  const [from, to] = await Promise.all([realpath(source), realpath(target)]);
  // One mount covers a copy beside its volume, because reflinks cross mounts only since Linux 5.18.
  const parent = to.startsWith(join(dirname(from), '/')) ? dirname(from) : to;
  // The namespace receives the node's unmounts, so it keeps no other volume busy.
  const shell = ['unshare', '--mount', '--propagation', 'slave', 'sh', '-c', SCRIPT, 'sh', parent, from];
  const result = await runTool([...shell, ...command, `${from}/.`, to], { signal });
  if (result.exitCode === NOT_MOUNTED) outputOf('mounting the volume for its copy', result);
  return result;
}
