// A system-wide lock around the allocation of address ranges, so that concurrent labs do not choose the same ones.
import { waitForFileLock } from '../../messaging/nats-server/file-lock.ts';
import { TroupeError } from '../../schemas/errors.ts';

const WAIT_SECONDS = 60;
/** The lock is taken on a directory that always exists, so that no lock file is left behind. */
const LOCK_PATH = '/run';

export function withAllocationLock<T>(work: () => Promise<T>): Promise<T> {
  return withLock(LOCK_PATH, 'another lab has held the address allocation lock', work);
}

/** Runs `work` with the lock of a directory. Errors: `SETUP`, starting with `heldText`, and those of `work`. */
export async function withLock<T>(path: string, heldText: string, work: () => Promise<T>): Promise<T> {
  using lock = await waitForFileLock(path, WAIT_SECONDS);
  if (!lock) throw new TroupeError('SETUP', `${heldText} for more than ${WAIT_SECONDS} s: try again`);
  return await work();
}
