// Lets one nats-server write a store. The server itself holds the lock, since it can outlive its parent.
import { randomInt } from 'node:crypto';
import { closeSync } from 'node:fs';
import { findServer } from '../../messaging/nats-server/binary.ts';
import type { ServerPaths } from '../../messaging/nats-server/configuration.ts';
import { createLockedFile } from '../../messaging/nats-server/file-lock.ts';
import { createPipe } from '../../messaging/nats-server/named-pipe.ts';
import {
  createLock,
  type OwnLock,
  openLocks,
  type PipeLock,
  removePipes,
} from '../../messaging/nats-server/pipe-lock.ts';
import { runningServerPid } from '../../messaging/nats-server/process.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { serverProcesses } from '../supervision/roles.ts';

/** A killed process keeps its lock until it has exited. */
const WAIT_MS = 3_000;
/** A directory with one of these errors cannot be written either. Its user reports that. */
const UNUSABLE = ['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'EROFS', 'EIO', 'ELOOP', 'ENAMETOOLONG'];

/** Call when a holder has exited. */
export function removeClosedLocks(directory: string): void {
  locksIn(directory);
}

function locksIn(directory: string, isRelevant?: (lock: PipeLock) => boolean): PipeLock[] {
  try {
    return openLocks(directory, isRelevant);
  } catch (error) {
    if (UNUSABLE.includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

/** Prefers a file, because `fs.cp` refuses a directory that has a pipe, and reading a pipe blocks. */
function createFileOrPipe(path: string): number {
  return createLockedFile(path) ?? createPipe(path);
}

/**
 * Resolves to undefined if no lock conflicts but none can be created, as on a full disk.
 * Errors: `SETUP`.
 */
export async function takeLock(
  directory: string,
  group: string | undefined,
  conflicts: (other: PipeLock) => boolean,
): Promise<OwnLock | undefined> {
  let own: OwnLock | undefined;
  const isFree = () =>
    locksIn(directory, (other) => other.pipes !== own?.pipes && conflicts(other)).length === 0;
  removeClosedLocks(directory);
  await waitOrRefuse(directory, () => {
    if (!isFree()) return false;
    own = orElse(undefined, () => createLock(directory, group, createFileOrPipe));
    if (isFree()) return true;
    if (own) releaseLock(own);
    return false;
  });
  return own;
}

export function releaseLock({ descriptor, pipes }: OwnLock): void {
  closeSync(descriptor);
  orElse(undefined, () => removePipes(pipes));
}

const isOfServer = ({ group }: PipeLock): boolean => group === undefined;

/** Resolves to the descriptors that the server must inherit, and that the caller then closes. Errors: `SETUP`. */
export async function lockStore({ directory }: ServerPaths): Promise<number[]> {
  const lock = await takeLock(directory, undefined, isOfServer);
  if (!lock && process.platform === 'linux')
    process.emitWarning(`flock and mkfifo failed, so ${directory} is not locked against other containers`);
  return lock ? [lock.descriptor] : [];
}

/** Errors: `SETUP` if the store has a server that this process can neither adopt nor stop. */
export function checkNoHiddenServer(paths: ServerPaths): Promise<void> {
  const { directory } = paths;
  return waitOrRefuse(
    directory,
    () =>
      locksIn(directory, isOfServer).length === 0 ||
      serverProcesses(directory).length > 0 ||
      runningServerPid(
        paths,
        orElse('', () => findServer(process.env)),
      ) !== undefined,
  );
}

async function waitOrRefuse(directory: string, attempt: () => boolean): Promise<void> {
  // The delay is random, so that processes that have withdrawn together do not meet again.
  const delayMs = () => randomInt(20, 200);
  if (await poll({ clock: systemClock(), delayMs, withinMs: WAIT_MS }, undefined, attempt)) return;
  throw new TroupeError(
    'SETUP',
    `${directory} is in use by another cluster, in another container or under another path: ` +
      'stop it there, or choose another directory',
  );
}
