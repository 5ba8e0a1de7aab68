// A lock in a directory: a named pipe, `ID.lock`, which is open for as long as any process has its read end. A process
// opens its own lock first, and goes on only if it then finds no conflicting one open. The pipe belongs to the file,
// not to a path or a namespace, so this excludes all processes on one kernel. See docs/decisions/0098-local-store.md.
// An empty file with a lock of flock(2) can take the place of the pipe.
import { randomBytes } from 'node:crypto';
import { closeSync, lstatSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { isFileLocked } from './file-lock.ts';
import { createPipe, hasReader, isPipe } from './named-pipe.ts';

export const LOCK_FILE = /^((?:\.troupe-([\d-]+)\.)?[0-9a-f]{16})\.(lock|new)$/;

export interface PipeLock {
  /** Its path without the extension. */
  readonly pipes: string;
  /** The processes that share it, as digits and dashes. Undefined for the lock of a nats-server. */
  readonly group: string | undefined;
}

export interface OwnLock extends PipeLock {
  /** The read end. A child that inherits it keeps the lock open. */
  readonly descriptor: number;
}

export function createLock(directory: string, group?: string, create = createPipe): OwnLock {
  const prefix = group === undefined ? '' : `.troupe-${group}.`;
  const pipes = join(directory, `${prefix}${randomBytes(8).toString('hex')}`);
  const descriptor = create(`${pipes}.new`);
  try {
    // A lock has its name only once it is open, so any process may remove one that is closed.
    renameSync(`${pipes}.new`, `${pipes}.lock`);
  } catch (error) {
    closeSync(descriptor);
    throw error;
  }
  return { pipes, group, descriptor };
}

/** Tries the locks that `isRelevant` selects, and removes the closed ones. */
export function openLocks(
  directory: string,
  isRelevant: (lock: PipeLock) => boolean = () => true,
): PipeLock[] {
  return readdirSync(directory).flatMap((entry) => {
    const [, name, group, extension] = LOCK_FILE.exec(entry) ?? [];
    if (extension !== 'lock' || !isLockFile(directory, entry)) return [];
    const pipes = join(directory, name!);
    if (!isRelevant({ pipes, group })) return [];
    const path = `${pipes}.lock`;
    const isOpen = isPipe(path) ? hasReader(path) : isFileLocked(path);
    if (isOpen === false) removePipes(pipes);
    return isOpen ? [{ pipes, group }] : [];
  });
}

export function isLockFile(directory: string, entry: string): boolean {
  if (!LOCK_FILE.test(entry)) return false;
  const found = lstatSync(join(directory, entry), { throwIfNoEntry: false });
  return !found || found.isFIFO() || (found.isFile() && found.size === 0);
}

export function removePipes(pipes: string): void {
  for (const extension of ['users', 'lock']) rmSync(`${pipes}.${extension}`, { force: true });
}
