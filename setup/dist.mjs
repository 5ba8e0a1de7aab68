// Copies the files that the compiler skips (*.proto, pages, the table of Debian packages) into dist, and removes files
// from dist that no longer have a source.
import { copyFileSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { filesUnder, sourceRoots } from './tree.mjs';

const COMPILED = /\.(js|js\.map|d\.ts)$/;
/** Written by bundle.mjs, or cleared by it. */
const BUNDLED = /^(bin|lib|web|\.compile-cache)\//;

/** npm would pack these, because `Dockerfile` in `files` of package.json matches at any depth. */
const DOCKERFILE = /\/Dockerfile$/;

/** Only its bundle is shipped. */
const PAGE = 'dashboard/app/';

/** Completes `dist` after a compilation. */
export function completeDist(root) {
  const sources = sourceRoots(root)
    .flatMap((path) => filesUnder(root, path))
    .filter((path) => !path.startsWith(PAGE) && !DOCKERFILE.test(path));
  const assets = [...sources.filter((path) => !/\.tsx?$/.test(path)), 'setup/debian.json'];
  const wanted = new Set(sources.map((path) => path.replace(/\.tsx$/, '.ts')));
  for (const path of filesUnder(root, 'dist').map((file) => file.slice('dist/'.length))) {
    if (BUNDLED.test(path)) continue;
    const name = path.slice(path.lastIndexOf('/') + 1);
    const isAsset = assets.includes(path);
    if (
      !isAsset &&
      !name.startsWith('.') &&
      !wanted.has(path.replace(/^types\//, '').replace(COMPILED, '.ts'))
    ) {
      rmSync(join(root, 'dist', path));
    }
  }
  for (const path of assets) {
    const target = join(root, 'dist', path);
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(join(root, path), target);
  }
}
