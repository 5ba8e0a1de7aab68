// Keeps two starts from using one directory, by whichever paths they name it.
//
// Processes with the same PID and network namespaces find each other: commands in the process table, and programs by
// abstract sockets. They form a group, which shares the directory's lock. That lock excludes every other group.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmdirSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import { isOtherDirectoryFor, realPath } from '../../messaging/system/process-paths.ts';
import { tryLock } from '../../messaging/system/socket-lock.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { commandLineOf, roleProcesses } from '../supervision/roles.ts';
import { checkNoHiddenServer, releaseLock, removeClosedLocks, takeLock } from './store-lock.ts';

/** Node.js 20 pads a shorter name with NUL bytes and later versions do not, so they would not share a lock. */
const NAME_BYTES = 107;

export interface DirectoryLock extends Disposable {
  /** True if the directory was created for the lock. It is then removed with the lock, if it is empty. */
  readonly isNew: boolean;
}

/** Call before the first change of a state directory. Errors: `SETUP` if another container uses it. */
export function lockDirectory(directory: string): Promise<DirectoryLock> {
  return lockBeside(resolve(directory), []);
}

/** Like {@link lockDirectory}, but admits the groups whose processes the caller can terminate. Creates no directory. */
export async function lockToStop(directory: string): Promise<DirectoryLock | undefined> {
  if (!existsSync(directory)) return undefined;
  return lockBeside(
    directory,
    roleProcesses(directory).map(({ pid }) => groupOf(pid)),
  );
}

async function lockBeside(directory: string, admitted: readonly string[]): Promise<DirectoryLock> {
  const created = orElse(undefined, () => mkdirSync(directory, { recursive: true, mode: 0o700 }));
  const own = groupOf('self');
  let lock = await takeLock(directory, own, ({ group = own }) => group !== own && !admitted.includes(group));
  const release = () => {
    if (lock) releaseLock(lock);
    lock = undefined;
    removeClosedLocks(directory);
    for (let path = directory; created && path.startsWith(created); path = dirname(path))
      orElse(undefined, () => rmdirSync(path));
  };
  try {
    const nats = join(directory, 'nats');
    checkSameServerPath(nats);
    await checkNoHiddenServer(serverPaths(nats));
  } catch (error) {
    release();
    throw error;
  }
  return { isNew: created !== undefined, [Symbol.dispose]: release };
}

/** The kernel reuses the number of a namespace only after its last process has exited, and so closed its lock. */
function groupOf(pid: number | 'self'): string {
  return ['pid', 'net'].map((kind) => orElse(0, () => statSync(`/proc/${pid}/ns/${kind}`).ino)).join('-');
}

/** The name of the lock for one use of a directory, which need not exist. */
export function lockName(directory: string, use: string): string {
  const digest = createHash('sha256')
    .update(`${use}\0${realPath(resolve(directory))}`)
    .digest('hex');
  return `troupe-${digest}`.padEnd(NAME_BYTES, '-');
}

export function inUseError(directory: string): TroupeError {
  return new TroupeError(
    'SETUP',
    `${directory} is in use by another cluster: close it, or choose another directory`,
  );
}

/** A running program would restart what a command stops, on a store that may be erased. Errors: `SETUP`. */
export async function checkNoProgramRuns(directory: string): Promise<void> {
  const unlock = await tryLock(lockName(directory, 'node'));
  if (!unlock)
    throw new TroupeError('SETUP', `a program runs the cluster in ${directory}: stop that program first`);
  unlock();
}

/**
 * Processes are recognized by the path in their command line, so a start through a symlink would run a second
 * nats-server on the store. Errors: `SETUP`.
 */
export function checkSameServerPath(natsDirectory: string): void {
  const { pid, configuration } = serverPaths(resolve(natsDirectory));
  const server = orElse(0, () => Number(readFileSync(pid, 'utf8')));
  const used = commandLineOf(server).at(-1);
  if (!used || used === configuration || realPath(used) !== realPath(configuration)) return;
  if (isOtherDirectoryFor(server, dirname(used))) return;
  throw new TroupeError(
    'SETUP',
    `${natsDirectory} is in use as ${dirname(used)}: name the directory by that path`,
  );
}
