// flock(2), for which Node.js has no call. A lock belongs to the open file, so it outlasts the `flock` program that
// takes it on an inherited descriptor. The kernel releases it when the last process closes that file.
import { type SpawnOptions, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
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

/** Locks an existing file or directory. Resolves to undefined if another holder keeps it for `seconds`. */
export async function waitForFileLock(path: string, seconds: number): Promise<Disposable | undefined> {
  const descriptor = openSync(path, 'r');
  let isHeld = false;
  try {
    const [status] = await once(
      spawn('flock', ['-w', String(seconds), '-x', '0'], onFile(descriptor)),
      'exit',
    );
    isHeld = status === 0;
  } finally {
    if (!isHeld) closeSync(descriptor);
  }
  return isHeld ? { [Symbol.dispose]: () => closeSync(descriptor) } : undefined;
}

function flock(mode: '-x' | '-s', descriptor: number): number | null {
  return spawnSync('flock', ['-n', mode, '0'], onFile(descriptor)).status;
}

function onFile(descriptor: number): SpawnOptions {
  return { env: { PATH: toolPath() }, stdio: [descriptor, 'ignore', 'ignore'] };
}
