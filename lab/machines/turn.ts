// One lab at a time decides which addresses of the box are free, and takes them: two that looked at once would take the
// same ones.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { TroupeError } from '../../schemas/errors.ts';

const WAIT_SECONDS = 60;
/** A directory that every box has, so that no file is left behind. */
const LOCKED = '/run';

/** flock(1) has the lock for as long as this process lives and holds the pipe. Errors: `SETUP`; those of the work. */
export async function inTurn<T>(work: () => Promise<T>): Promise<T> {
  const words = ['--timeout', String(WAIT_SECONDS), LOCKED, 'sh', '-c', 'echo; exec cat'];
  const holder = spawn('flock', words, { stdio: ['pipe', 'pipe', 'ignore'] });
  const isHeld = await Promise.race([
    once(holder.stdout, 'data').then(() => true),
    once(holder, 'exit').then(() => false),
  ]);
  if (!isHeld) {
    const text = `another lab has held the address allocation lock for more than ${WAIT_SECONDS} s: try again`;
    throw new TroupeError('SETUP', text);
  }
  try {
    return await work();
  } finally {
    holder.stdin.end();
  }
}
