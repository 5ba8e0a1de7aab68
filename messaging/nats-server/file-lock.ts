// flock(2), for which Node.js has no call. A lock belongs to the open file, so it outlasts the `flock` program that
// takes it on an inherited descriptor. The kernel releases it when the last process closes that file.
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, rmSync } from 'node:fs';
import { toolPath, unless } from './named-pipe.ts';

const CONFLICT = 1;

/** Creates an empty, locked file. Undefined without the program, or if the file system does not enforce the lock. */
export function createLockedFile(path: string): number | undefined {
  if (process.platform !== 'linux') return undefined;
  const descriptor = openSync(path, 'wx', 0o600);
  if (flock('-x', descriptor) === 0 && isFileLocked(path)) return descriptor;
  closeSync(descriptor);
  rmSync(path, { force: true });
  return undefined;
}

/** Undefined if the program is missing or fails. */
export function isFileLocked(path: string): boolean | undefined {
  const descriptor = process.platform === 'linux' ? unless(['ENOENT'], () => openSync(path, 'r')) : undefined;
  if (descriptor === undefined) return false;
  // A shared lock, so that two trials do not conflict.
  const status = flock('-s', descriptor);
  closeSync(descriptor);
  return status === 0 || status === CONFLICT ? status === CONFLICT : undefined;
}

function flock(mode: '-x' | '-s', descriptor: number): number | null {
  const env = { PATH: toolPath() };
  return spawnSync('flock', ['-n', mode, '0'], { env, stdio: [descriptor, 'ignore', 'ignore'] }).status;
}
