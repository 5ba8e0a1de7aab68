// Keeps two starts from using one directory, by whichever paths they name it.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createServer } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import { serverPaths } from '../../messaging/nats-server/configuration.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { commandLineOf } from '../supervision/roles.ts';

/** Node.js 20 pads a shorter name with NUL bytes and later versions do not, so they would not share a lock. */
const NAME_BYTES = 107;

export type Unlock = () => void;

/**
 * Resolves to undefined if the name is locked. The lock is an abstract socket, which the kernel releases when the
 * process exits. Where there are no such sockets, as outside Linux, it is always granted.
 */
export async function tryLock(name: string): Promise<Unlock | undefined> {
  if (process.platform !== 'linux') return () => {};
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await once(server.listen({ path: `\0${name}`, exclusive: true }), 'listening');
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE' ? undefined : () => {};
  }
  // A connection that cannot be accepted fails only for its client.
  server.on('error', () => {});
  return () => void server.close();
}

/** The name of the lock for one use of a directory, which need not exist. */
export function lockName(directory: string, use: string): string {
  const digest = createHash('sha256')
    .update(`${use}\0${realPath(resolve(directory))}`)
    .digest('hex');
  return `troupe-${digest}`.padEnd(NAME_BYTES, '-');
}

function realPath(path: string): string {
  if (path === dirname(path)) return path;
  return existsSync(path) ? realpathSync(path) : join(realPath(dirname(path)), basename(path));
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
  const used = orElse(undefined, () => commandLineOf(Number(readFileSync(pid, 'utf8'))).at(-1));
  if (!used || used === configuration || realPath(used) !== realPath(configuration)) return;
  throw new TroupeError(
    'SETUP',
    `${natsDirectory} is in use as ${dirname(used)}: name the directory by that path`,
  );
}
