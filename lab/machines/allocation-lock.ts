// A system-wide lock around the allocation of address ranges, so that concurrent labs do not choose the same ones.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { TroupeError } from '../../schemas/errors.ts';

const WAIT_SECONDS = 60;
/** The lock is taken on a directory that always exists, so that no lock file is left behind. */
const LOCK_PATH = '/run';

export function withAllocationLock<T>(work: () => Promise<T>): Promise<T> {
  return withLock(LOCK_PATH, 'another lab has held the address allocation lock', work);
}

/**
 * Runs `work` with the lock of a directory. flock(1) holds it while this process keeps the pipe open.
 * Errors: `SETUP`, starting with `heldText`, and those of `work`.
 */
export async function withLock<T>(path: string, heldText: string, work: () => Promise<T>): Promise<T> {
  const args = ['--timeout', String(WAIT_SECONDS), path, 'sh', '-c', 'echo; exec cat'];
  const holder = spawn('flock', args, { stdio: ['pipe', 'pipe', 'ignore'] });
  const isHeld = await Promise.race([
    once(holder.stdout, 'data').then(() => true),
    once(holder, 'exit').then(() => false),
  ]);
  if (!isHeld) {
    const text = `${heldText} for more than ${WAIT_SECONDS} s: try again`;
    throw new TroupeError('SETUP', text);
  }
  try {
    return await work();
  } finally {
    holder.stdin.end();
  }
}
