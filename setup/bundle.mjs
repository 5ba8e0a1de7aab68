// Bundles the command into dist/bin, the library into dist/lib and the dashboard's page into dist/web.
// See docs/decisions/0045-bundling.md.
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
  await Promise.all([bundleCommand(root, build), bundleLibrary(root, build), bundlePage(root, build)]);
  await stop();
}

/** The packages whose code is in the page. */
const IN_PAGE = ['@dagrejs/dagre', '@dagrejs/graphlib', 'fp-ts', 'preact'];

async function bundlePage(root, build) {
  const outdir = join(root, 'dist/web');
  await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'].map((name) => `dashboard/app/${name}`),
    outdir,
    platform: 'browser',
    target: 'es2022',
    format: 'esm',
    minify: true,
    legalComments: 'none',
    loader: { '.html': 'copy', '.svg': 'copy' },
  });
  const license = (name) => `${name}\n\n${readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8')}`;
  writeFileSync(join(outdir, 'LICENSES.txt'), IN_PAGE.map(license).join('\n\n'));
}

async function bundleCommand(root, build) {
  const outdir = join(root, 'dist/bin');
  rmSync(outdir, { recursive: true, force: true });
  await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: { main: 'cli/main.ts', 'sim-worker': 'cli/sim/sim-worker.ts' },
    outdir,
    splitting: true,
    format: 'esm',
    banner: { js: REQUIRE },
  });
  chmodSync(join(outdir, 'main.js'), 0o755);
}

/**
 * One CommonJS file that evaluates each entry point on first use. Small modules re-export it, so that `troupe` and
 * `troupe/lab` share their classes, with `import` and with `require`.
 */
async function bundleLibrary(root, build) {
  const outfile = join(root, 'dist/lib/bundle.cjs');
  const entries = Object.entries({ index: 'index', lab: 'lab/index' });
  const contents = entries
    .map(([name, path]) => `exports.${name} = () => require('./${path}.ts');`)
    .join('\n');
  for (const folder of ['dist/lib', 'dist/types']) mkdirSync(join(root, folder), { recursive: true });
  await build({
    ...SHARED,
    absWorkingDir: root,
    stdin: { contents, resolveDir: root },
    outfile,
    format: 'cjs',
    packages: 'external',
    // Jest rejects import() unless Node runs with --experimental-vm-modules.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': '__url', 'import.meta.dirname': '__dirname' },
    banner: { js: LIBRARY_BANNER },
  });
  writeFileSync(outfile, readFileSync(outfile, 'utf8').replace(DEFERRED, '$1__defer(() => $2);'));
  const write = (file, text) => writeFileSync(join(root, 'dist', file), `${text}\n`);
  for (const [name, path] of entries) {
    const names = Object.keys(createRequire(outfile)(outfile)[name]()).join(', ');
    const load = `require('./bundle.cjs').${name}()`;
    // The second line names the exports for Node's static analysis of CommonJS modules.
    write(`lib/${name}.cjs`, `module.exports = ${load};\n0 && (module.exports = { ${names} });`);
    // An import statement would make Node scan the whole bundle for its exports.
    write(`lib/${name}.js`, `${REQUIRE}\nexport const { ${names} } = ${load};`);
    write(`lib/${name}.d.ts`, `export * from '../types/${path}.js';`);
  }
  write('types/package.json', '{ "type": "commonjs" }');
}
