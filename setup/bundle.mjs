// Makes few files of the command's hundreds of modules and of the libraries that they need, in dist/bin: it starts in half
// the time and half the work. The library is left as the compiler makes it.
import { chmodSync, rmSync } from 'node:fs';
import { join } from 'node:path';

/** Libraries written for `require` look for it. */
const REQUIRE =
  "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);";

/** Bundles the sources of the command, which compile. */
export async function bundleCommand(root) {
  // It is not there before the first installation.
  const { build, stop } = await import('esbuild');
  const outdir = join(root, 'dist/bin');
  rmSync(outdir, { recursive: true, force: true });
  await build({
    absWorkingDir: root,
    entryPoints: ['cli/main.ts'],
    outdir,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    banner: { js: REQUIRE },
    logLevel: 'warning',
  });
  await stop();
  chmodSync(join(outdir, 'main.js'), 0o755);
}
