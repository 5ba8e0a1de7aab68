// Bundles the command into dist/bin, the library into dist/lib, and the dashboard's page into dist/web. The package
// ships these instead of the compiler's output.
// See docs/decisions/0045-bundling.md.
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { writeChunks } from './bundle-chunks.mjs';
import { copyDeclarations } from './bundle-declarations.mjs';
import { bundleLibrary } from './bundle-library.mjs';
import { licenses } from './bundle-licenses.mjs';
import { DEFERRED_BUILT_INS, deferredLink, links, wholeLink } from './bundle-links.mjs';
import { sbom } from './bundle-sbom.mjs';
import { bundledValidators, loadVendor } from './bundle-vendor.mjs';

const SHARED = { bundle: true, platform: 'node', target: 'node20', logLevel: 'warning', metafile: true };

/**
 * The command loses only white space and comments, so that stack traces have the names of the source. Lines stay short,
 * because Node prints the line of an uncaught error.
 */
const COMPACT = { minifyWhitespace: true, lineLimit: 200, legalComments: 'none' };

/** A CommonJS file has no `import.meta`, so any other use fails the build. */
const WITHOUT_IMPORT_META = {
  define: { 'import.meta.dirname': '__dirname' },
  supported: { 'import-meta': false },
  logOverride: { 'empty-import-meta': 'error' },
};

/** Example programs that import Troupe's internal modules, by their names in dist/bin. */
const EXAMPLES = { 'csi-loop': 'examples/csi-loop/driver' };

/** The command loads these from node_modules on first use, so that a user's update reaches it too. */
const INSTALLED = /^(yaml|protobufjs|@grpc)(\/|$)/;

const NAMED_IMPORT = /^(import|export) \{[^}]*\} from '.*\/index\.ts'/gm;

/**
 * esbuild puts everything that an index.ts exports into each command that imports it. This plugin gives each importer
 * its own copy of a kernel layer's index, with only the files whose exports it mentions.
 */
const NARROW_INDEXES = {
  name: 'narrow-indexes',
  setup(build) {
    const filter = /actors[\\/](runtime|machines|resources)[\\/]index\.ts$/;
    build.onResolve({ filter: /^\..*\/index\.ts$/ }, ({ path, resolveDir, importer }) => {
      const file = join(resolveDir, path);
      const suffix = `?${relative(build.initialOptions.absWorkingDir, importer)}`;
      return filter.test(file) ? { path: file, suffix, pluginData: importer } : undefined;
    });
    build.onLoad({ filter }, ({ path, pluginData: importer }) => {
      const text = readFileSync(importer, 'utf8');
      const imports = text.includes('import * as') ? text : (text.match(NAMED_IMPORT)?.join() ?? text);
      const words = new Set(imports.match(/\w+/g));
      const isUsed = (name) => !name.includes('type ') && words.has(name.trim());
      const exports = [...readFileSync(path, 'utf8').matchAll(/export \{([^}]*)\} from '.*';/g)];
      const used = exports.filter(([, names]) => names.split(',').some(isUsed));
      return { contents: used.map(([statement]) => statement).join('\n'), loader: 'ts' };
    });
  },
};

/** Only from the ES modules of OpenTelemetry's SDK can esbuild leave out the unused three quarters. */
const TELEMETRY_MODULES = {
  name: 'telemetry-modules',
  setup(build) {
    build.onResolve({ filter: /^@opentelemetry\// }, async ({ path, kind, resolveDir, pluginData }) => {
      if (pluginData === TELEMETRY_MODULES) return undefined;
      const found = await build.resolve(path, { kind, resolveDir, pluginData: TELEMETRY_MODULES });
      const module = found.path.replace(join('build', 'src'), join('build', 'esm'));
      return existsSync(module) ? { path: module, sideEffects: found.sideEffects } : undefined;
    });
  },
};

/** Bundles the sources. Call it after they have compiled. */
export async function bundle(root) {
  // esbuild is missing until the dependencies are installed.
  const { build: buildWith, stop } = await import('esbuild');
  const build = (options) => buildWith({ ...SHARED, absWorkingDir: root, ...options });
  for (const folder of ['bin', 'lib', '.compile-cache'])
    rmSync(join(root, 'dist', folder), { recursive: true, force: true });
  const buildCompact = (options) => build({ ...COMPACT, ...options });
  const vendor = await bundleLibrary(root, buildCompact);
  const [inCommand, inPage] = await Promise.all([
    bundleCommand(root, buildCompact, vendor),
    bundlePage(root, build),
    bundleBrowser(root, build),
    bundleDetachedProcesses(buildCompact),
  ]);
  await stop();
  copyDeclarations(root);
  const inNode = [...inCommand, ...vendor.inputs, IN_DAGRE];
  writeFileSync(join(root, 'dist/lib/LICENSES.txt'), licenses(root, inNode));
  writeFileSync(join(root, 'dist/sbom.cdx.json'), sbom(root, [...inNode, ...inPage]));
}

/** dagre ships with this package bundled in, so a bundle's inputs do not name it. */
const IN_DAGRE = 'node_modules/@dagrejs/graphlib/package.json';

/** Resolves to the files that were bundled. */
async function bundlePage(root, build) {
  const outdir = join(root, 'dist/web');
  const { metafile } = await build({
    entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'].map((name) => `dashboard/app/${name}`),
    outdir,
    platform: 'browser',
    target: 'es2022',
    format: 'esm',
    minify: true,
    legalComments: 'none',
    loader: { '.html': 'copy', '.svg': 'copy' },
  });
  const inputs = [...Object.keys(metafile.inputs), IN_DAGRE];
  writeFileSync(join(outdir, 'LICENSES.txt'), licenses(root, inputs));
  return inputs;
}

/** The DNS process and the NATS proxy are one file each, so that they load little, and a file's hash is its version. */
async function bundleDetachedProcesses(build) {
  const entryPoints = { 'dns-standby': 'daemon/dns/main.ts', 'nats-proxy': 'daemon/nats-proxy/main.ts' };
  await build({
    entryPoints,
    outdir: 'dist/bin',
    format: 'cjs',
    banner: { js: '"use strict";' },
    ...WITHOUT_IMPORT_META,
  });
}

/** `troupe/browser` is one file without imports, so that a page can also load it without a bundler. */
async function bundleBrowser(root, build) {
  const shared = { entryPoints: ['browser/index.ts'], platform: 'browser' };
  for (const [format, file] of Object.entries({ esm: 'browser.js', cjs: 'browser.cjs' }))
    await build({ ...shared, target: 'es2022', format, outfile: join(root, 'dist/lib', file) });
  writeFileSync(join(root, 'dist/lib/browser.d.ts'), "export * from './types/browser/index.js';\n");
}

/** Resolves to the files that were bundled. */
async function bundleCommand(root, build, { specifiers }) {
  const vendorLinks = links('package', /^[^.]/, ({ path: name, kind }) =>
    kind !== 'dynamic-import' && specifiers.includes(name)
      ? { name, code: wholeLink(loadVendor('../lib/vendor', name)) }
      : undefined,
  );
  const installedLinks = links('installed', INSTALLED, ({ path: name }) => ({
    name,
    code: deferredLink(`require('${name}')`),
  }));
  const outdir = join(root, 'dist/bin');
  const entryPoints = {
    main: 'cli/main.ts',
    'sim-worker': 'cli/sim/sim-worker.ts',
    'type-reader': 'lab/explore/types/type-reader.ts',
    'task-worker': 'daemon/worker/task-worker.ts',
    ...Object.fromEntries(Object.entries(EXAMPLES).map(([name, path]) => [name, `${path}.ts`])),
  };
  const { metafile, outputFiles } = await build({
    entryPoints,
    outdir,
    splitting: true,
    format: 'esm',
    write: false,
    ...WITHOUT_IMPORT_META,
    plugins: [
      NARROW_INDEXES,
      bundledValidators('../lib/vendor'),
      vendorLinks,
      installedLinks,
      DEFERRED_BUILT_INS,
      TELEMETRY_MODULES,
    ],
  });
  writeChunks(root, { metafile, outputFiles }, Object.values(entryPoints));
  chmodSync(join(outdir, 'main.js'), 0o755);
  for (const [name, path] of Object.entries(EXAMPLES)) {
    const file = join(root, 'dist', `${path}.js`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `import '${relative(dirname(file), outdir)}/${name}.js';\n`);
  }
  rejectDynamicCommonJs(metafile);
  return Object.keys(metafile.inputs);
}

/** A split chunk of a CommonJS package has only a default export, so named imports work in specs but not here. */
function rejectDynamicCommonJs({ inputs }) {
  for (const [source, { imports }] of Object.entries(inputs)) {
    if (source.includes('node_modules/')) continue;
    const found = imports.find(
      ({ kind, path }) => kind === 'dynamic-import' && inputs[path]?.format === 'cjs',
    );
    if (found) {
      throw new Error(
        `${source} calls import() on the CommonJS package ${found.original}: import it statically in a module, and call import() on that module`,
      );
    }
  }
}
