// Lets Node.js 22.10 and later keep the command's compiled code. The cache is inside the package, so only someone who
// can change the code can change it, and it goes away with the package.
import { mkdirSync, statfsSync, statSync } from 'node:fs';
import Module from 'node:module';
import { join } from 'node:path';

/** Node writes the cache at exit, and holds it in memory until then. A host or an agent has started by this time. */
const FLUSH_MS = 10_000;
/** On a full disk, Node leaves temporary files behind in every run. */
const MIN_FREE_BYTES = 64 * 1024 * 1024;

interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

/** Node would create the directory with whatever the umask allows. */
function prepare(directory: string): boolean {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    const { bavail, bsize } = statfsSync(directory);
    return bavail * bsize >= MIN_FREE_BYTES;
  } catch {
    return false;
  }
}

/** Node ignores a cache that is damaged or outdated, or that it cannot write. */
export function useCompileCache(dist: string): void {
  const { enableCompileCache, flushCompileCache } = Module as CompileCache;
  // Files that root leaves in a user's installation would keep that user from removing it.
  if (!enableCompileCache || !flushCompileCache || statSync(dist).uid !== process.geteuid?.()) return;
  const directory = join(dist, '.compile-cache');
  if (process.env.NODE_DISABLE_COMPILE_CACHE !== undefined || !prepare(directory)) return;
  enableCompileCache(directory);
  setTimeout(flushCompileCache, FLUSH_MS).unref();
}
