// Lets Node.js 22.10 and later keep the command's compiled code. The cache is inside the package, so only someone who
// can change the code can change it, and it goes away with the package.
import { statSync } from 'node:fs';
import Module from 'node:module';
import { join } from 'node:path';

/** Node writes the cache at exit, and holds it in memory until then. A host or an agent has started by this time. */
const FLUSH_MS = 10_000;

interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

/** Node ignores a cache that is damaged or outdated, or that it cannot write. */
export function useCompileCache(dist: string): void {
  const { enableCompileCache, flushCompileCache } = Module as CompileCache;
  // Files that root leaves in a user's installation would keep that user from removing it.
  if (!enableCompileCache || !flushCompileCache || statSync(dist).uid !== process.geteuid?.()) return;
  enableCompileCache(join(dist, '.compile-cache'));
  setTimeout(flushCompileCache, FLUSH_MS).unref();
}
