// Provides the pages of the API reference. They take most of a build's time, so they are kept until an input changes.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { step } from '../setup/progress.mjs';
import { filesUnder } from '../setup/tree.mjs';

const CACHE = join(import.meta.dirname, 'node_modules/.cache/reference');
const SETTINGS = ['package.json', 'package-lock.json', 'site/package-lock.json', 'site/typedoc.mjs'];

/** Returns the Markdown of each page by its path, as if the pages were in docs/api. */
export async function apiPages(root) {
  const hash = createHash('sha256');
  for (const path of [...SETTINGS, ...filesUnder(root, 'dist/lib/types')])
    hash.update(path).update(readFileSync(join(root, path)));
  const stamp = join(CACHE, hash.digest('hex'));
  if (!existsSync(stamp)) {
    const done = step('generating the API reference');
    rmSync(CACHE, { recursive: true, force: true });
    const { writeReference } = await import('./typedoc.mjs');
    await writeReference(root, join(CACHE, 'docs/api'));
    writeFileSync(stamp, '');
    done();
  }
  return new Map(filesUnder(CACHE, 'docs').map((path) => [path, readFileSync(join(CACHE, path), 'utf8')]));
}
