// Compiles the sources into dist if they have changed since the last build. A stamp file in dist hashes the path, size
// and modification time of every source, so an added or removed file also counts as a change.
// It does not check types, which `npm run check` does.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundle } from './bundle.mjs';
import { bundleForDemo } from './demo-build.mjs';
import { completeDist } from './dist.mjs';
import { print, step } from './progress.mjs';
import { run } from './run.mjs';
import { filesUnder, sourceRoots } from './tree.mjs';

/** Development tools are run by path, because npx would download a missing one. */
export const TOOLS = {
  tsc: 'node_modules/typescript/bin/tsc',
  biome: 'node_modules/@biomejs/biome/bin/biome',
  jest: 'node_modules/jest/bin/jest.js',
};

/** Resolves to true if dist is up to date. If the sources do not compile, prints the errors and resolves to false. */
export async function ensureBuilt(root) {
  const stampFile = join(root, 'dist', '.built');
  const digest = sourcesDigest(root);
  const complete = ['index.js', 'bin/main.js', 'lib/index.js', 'web/main.js', 'types'].every((path) =>
    existsSync(join(root, 'dist', path)),
  );
  if (complete && existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) return true;
  // The compiler's incremental state would stop it from rewriting files that were deleted by hand.
  if (!complete) rmSync(join(root, 'dist/.tsbuildinfo'), { force: true });
  const done = step('compiling');
  const { code, output } = await run(
    process.execPath,
    [TOOLS.tsc, '-p', 'tsconfig.build.json', '--noCheck'],
    {
      cwd: root,
      quiet: true,
    },
  );
  if (code !== 0) {
    done('failed');
    print(output.trim());
    return false;
  }
  completeDist(root);
  await bundle(root);
  writeFileSync(stampFile, digest);
  done();
  return true;
}

/** Like `ensureBuilt`, but builds only what the demo runs. Its stamp does not satisfy `ensureBuilt`. */
export async function ensureDemoBuilt(root) {
  const stampFile = join(root, 'dist', '.built');
  const digest = sourcesDigest(root);
  const complete = ['.built', 'bin/main.js', 'web/main.js'].every((path) =>
    existsSync(join(root, 'dist', path)),
  );
  if (complete && [digest, `demo ${digest}`].includes(readFileSync(stampFile, 'utf8'))) return true;
  const done = step('compiling');
  rmSync(stampFile, { force: true });
  if (!(await bundleForDemo(root))) {
    done('failed');
    return false;
  }
  completeDist(root);
  writeFileSync(stampFile, `demo ${digest}`);
  done();
  return true;
}

function sourcesDigest(root) {
  const settings = [
    'tsconfig.json',
    'tsconfig.build.json',
    'package-lock.json',
    'setup/debian.json',
    'setup/demo-build.mjs',
    'setup/dist.mjs',
    'setup/bundle.mjs',
    'setup/bundle-declarations.mjs',
    'setup/bundle-library.mjs',
    'setup/bundle-vendor.mjs',
    'setup/bundle-links.mjs',
    'setup/bundle-licenses.mjs',
  ];
  const hash = createHash('sha256');
  for (const path of [...settings, ...sourceRoots(root).flatMap((each) => filesUnder(root, each))]) {
    const { size, mtimeMs } = statSync(join(root, path));
    hash.update(`${path}\n${size}\n${mtimeMs}\n`);
  }
  return hash.digest('hex');
}
