// Bundles the command into dist/bin and the library into dist/lib. See docs/decisions/0045.
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

const SHARED = { bundle: true, platform: 'node', target: 'node20', logLevel: 'warning' };

/** Bundled CommonJS dependencies of the command call `require`. */
const REQUIRE =
  "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);";

/** Dependencies that an in-memory cluster may never use. Each loads when one of its exports is first read. */
const DEFERRED =
  /^(\s*(?:var )?import_\w+ = )(require\("(?:@grpc\/.+|@nats-io\/.+|croner|dns-packet|yaml)"\));$/gm;

const LIBRARY_BANNER = `"use strict";
const __url = require("node:url").pathToFileURL(__filename).href;
const __defer = (load, loaded) => new Proxy({}, { get: (_, name) => (loaded ??= load())[name] });`;

/** Bundles sources that have compiled. */
export async function bundle(root) {
  // esbuild is missing until the dependencies are installed.
  const { build, stop } = await import('esbuild');
  await Promise.all([bundleCommand(root, build), bundleLibrary(root, build)]);
  await stop();
}

async function bundleCommand(root, build) {
  const outdir = join(root, 'dist/bin');
  rmSync(outdir, { recursive: true, force: true });
  await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: ['cli/main.ts'],
    outdir,
    splitting: true,
    format: 'esm',
    banner: { js: REQUIRE },
  });
  chmodSync(join(outdir, 'main.js'), 0o755);
}

/** One CommonJS file, and an ES module that re-exports it, so that `import` and `require` share their classes. */
async function bundleLibrary(root, build) {
  const outfile = join(root, 'dist/lib/index.cjs');
  for (const folder of ['dist/lib', 'dist/types']) mkdirSync(join(root, folder), { recursive: true });
  await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: ['index.ts'],
    outfile,
    format: 'cjs',
    packages: 'external',
    // Jest rejects import() unless Node runs with --experimental-vm-modules.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': '__url', 'import.meta.dirname': '__dirname' },
    banner: { js: LIBRARY_BANNER },
  });
  writeFileSync(outfile, readFileSync(outfile, 'utf8').replace(DEFERRED, '$1__defer(() => $2);'));
  const names = Object.keys(createRequire(outfile)(outfile)).join(', ');
  // An import statement would make Node scan the whole bundle for its exports.
  const wrapper = `${REQUIRE}\nexport const { ${names} } = require('./index.cjs');\n`;
  writeFileSync(join(root, 'dist/lib/index.js'), wrapper);
  writeFileSync(join(root, 'dist/types/package.json'), '{ "type": "commonjs" }\n');
  writeFileSync(join(root, 'dist/lib/index.d.ts'), "export * from '../types/index.js';\n");
}
