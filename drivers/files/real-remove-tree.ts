// Deletes a tree of any size in bounded memory. Node's recursive `rm` starts on all files at once, so rm(1) does the
// work. Starting a process costs more than deleting the few files of most pods, so those are deleted here.
import { lstat, opendir, rmdir, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import { runOnPath, shareOf } from './real-shares.ts';
import { realpath, whenRefused } from './real-user-paths.ts';

const MAX_OWN_ENTRIES = 128;
/** Freeing the blocks of a larger file can hold a thread for long. */
const MAX_OWN_FILE_BYTES = 16 * 2 ** 20;
const TIMEOUT_MS = 24 * 3_600_000;

/** Throws if anything is mounted at or below the path, because deleting it would delete the mounted data. */
export async function checkUnmounted(path: string): Promise<void> {
  const [point] = await mountsBelow(await realpath(path).catch(whenRefused(path)));
  if (point !== undefined) throw new Error(`cannot delete ${path}: ${point} is still mounted`);
}

/** Deletes a file or a tree that contains no mount, and throws if it contains one. Errors: HungShare. */
export async function removeUnmounted(path: string): Promise<void> {
  await checkUnmounted(path);
  await ((await shareOf(dirname(path))) ? runRm(path) : removeLocalTree(path));
}

/** For a path in the node's own directories, below which nothing is mounted. Follows no symbolic link. */
export async function removeLocalTree(path: string): Promise<void> {
  const isMissing = (error: NodeJS.ErrnoException) => error.code === 'ENOENT' && error.path === path;
  // rm also handles what fails here, such as a name that is not UTF-8, or a path that is too long.
  if (!(await removeIfSmall(path, { entries: MAX_OWN_ENTRIES }).catch(isMissing))) await runRm(path);
}

async function removeIfSmall(path: string, budget: { entries: number }): Promise<boolean> {
  const found = await lstat(path);
  if (found.size > MAX_OWN_FILE_BYTES) return false;
  if (!found.isDirectory()) return unlink(path).then(() => true);
  const children: string[] = [];
  for await (const { name } of await opendir(path)) {
    budget.entries -= 1;
    if (budget.entries < 0) return false;
    children.push(join(path, name));
  }
  const removed = await Promise.all(children.map((child) => removeIfSmall(child, budget).catch(() => false)));
  return removed.every(Boolean) && rmdir(path).then(() => true);
}

async function runRm(path: string): Promise<void> {
  const { exitCode, stderr } = await runOnPath(dirname(path), 'rm', ['-rf', '--', path], TIMEOUT_MS);
  if (exitCode !== 0) throw new Error(stderr.split('\n', 1)[0] || `rm failed with exit code ${exitCode}`);
}
