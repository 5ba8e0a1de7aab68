// Keeps a directory to its size where the file system counts by project, as ext4 and XFS do when they are mounted with
// `prjquota`. The project has the number of the directory's inode, which no other directory there has. Where nobody
// counts, or the machine lacks the program, the directory is as large as the disk.
import { stat } from 'node:fs/promises';
import { runProgram } from '../runtime/programs.ts';

const COUNTED = /(^|,)prjquota(,|$)/;
/** Projects are 32 bits wide, and some file systems' inodes more. */
const PROJECTS = 2 ** 32;
const NOT_FOUND = 127;

/** Where the directory's file system is mounted; undefined when it does not count by project. */
export async function countingMount(directory: string): Promise<string | undefined> {
  const wanted = ['--noheadings', '--output', 'OPTIONS,TARGET', '--target', directory];
  const { stdout } = await runProgram('findmnt', wanted);
  const [, options = '', mountPoint] = /^(\S+)\s+(.*)$/m.exec(stdout) ?? [];
  return COUNTED.test(options) ? mountPoint : undefined;
}

export async function limitDirectory(mountPoint: string, path: string, sizeBytes: number): Promise<void> {
  const project = String((await stat(path)).ino % PROJECTS);
  const kibibytes = String(Math.ceil(sizeBytes / 1_024));
  const limited = await runProgram('setquota', ['-P', project, '0', kibibytes, '0', '0', mountPoint]);
  if (limited.exitCode === NOT_FOUND) return;
  if (limited.exitCode !== 0) throw new Error(`setquota failed: ${limited.stderr.trim()}`);
  // What is made in it from now on belongs to the project, too.
  const { exitCode, stderr } = await runProgram('chattr', ['-p', project, '+P', path]);
  if (exitCode !== 0) throw new Error(`chattr failed: ${stderr.trim()}`);
}
