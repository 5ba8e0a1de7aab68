// Limits a directory's size with project quotas, which ext4 and XFS support when mounted with `prjquota`. The project
// ID is the directory's inode number, which is unique on the file system. Without project quotas or setquota(8), the
// directory can fill the disk.

import { mountPointOf } from '../../messaging/system/mounts.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { realpath, stat, whenRefused } from '../files/real-user-paths.ts';

const PROJECT_QUOTA_OPTION = /(^|,)prjquota(,|$)/;
/** Project IDs have 32 bits, and inode numbers can have more. */
const PROJECT_ID_RANGE = 2 ** 32;
const NOT_FOUND = 127;

/** Returns the mount point of the directory's file system, or undefined if it has no project quotas. */
export async function projectQuotaMount(directory: string): Promise<string | undefined> {
  const point = await mountPointOf(await realpath(directory).catch(whenRefused(directory)));
  if (point === undefined) return undefined;
  // Of the mounts that are stacked at a point, the visible one is listed last.
  const last = ['--direction', 'backward', '--first-only'];
  const args = ['--noheadings', '--output', 'OPTIONS,TARGET', ...last, '--mountpoint', point];
  const { stdout } = await runProgram('findmnt', args);
  const [, options = '', mountPoint] = /^(\S+)\s+(.*)$/m.exec(stdout) ?? [];
  return PROJECT_QUOTA_OPTION.test(options) ? mountPoint : undefined;
}

export async function limitDirectory(mountPoint: string, path: string, sizeBytes: number): Promise<void> {
  const project = String((await stat(path)).ino % PROJECT_ID_RANGE);
  const kibibytes = String(Math.ceil(sizeBytes / 1_024));
  const limited = await runProgram('setquota', ['-P', project, '0', kibibytes, '0', '0', mountPoint]);
  if (limited.exitCode === NOT_FOUND) return;
  if (limited.exitCode !== 0) throw new Error(`setquota failed: ${limited.stderr.trim()}`);
  // `+P` makes new files inherit the project.
  const { exitCode, stderr } = await runProgram('chattr', ['-p', project, '+P', path]);
  if (exitCode !== 0) throw new Error(`chattr failed: ${stderr.trim()}`);
}
