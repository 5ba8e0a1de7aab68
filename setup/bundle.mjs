// Bundles the command into dist/bin, the library into dist/lib (for Node) and dist/esm (for bundlers), and the
// dashboard's page into dist/web. The package ships these instead of the compiler's output.
// See docs/decisions/0045-bundling.md.
import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { bundleParts } from './library-parts.mjs';

const SHARED = { bundle: true, platform: 'node', target: 'node20', logLevel: 'warning', metafile: true };

const LIBRARY_ENTRIES = { index: 'index', actors: 'library/actors/index', lab: 'lab/index' };

/** Example programs that import Troupe's internal modules, by their names in dist/esm. */
const EXAMPLES = { 'csi-loop': 'examples/csi-loop/driver' };

/** Bundled CommonJS dependencies of the command call `require`. */
const REQUIRE =
  "import { createRequire as requireAt } from 'node:module'; const require = requireAt(import.meta.url);";

/** Dependencies that an in-memory cluster may never use. Each loads when one of its exports is first read. */
const DEFERRED =
  /^(\s*(?:var )?import_\w+ = )(require\("(?:@grpc\/.+|@nats-io\/.+|croner|dns-packet|ipaddr\.js|yaml)"\));$/gm;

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
      const words = new Set(readFileSync(importer, 'utf8').match(/\w+/g));
      const isUsed = (name) => !name.includes('type ') && words.has(name.trim());
      const exports = [...readFileSync(path, 'utf8').matchAll(/export \{([^}]*)\} from '.*';/g)];
      const used = exports.filter(([, names]) => names.split(',').some(isUsed));
      return { contents: used.map(([statement]) => statement).join('\n'), loader: 'ts' };
    });
  },
};

const LIBRARY_BANNER = `"use strict";
const __url = require("node:url").pathToFileURL(__filename).href;
const __defer = (load, loaded) => new Proxy({}, { get: (_, name) => (loaded ??= load())[name] });`;

/** Bundles the sources. Call it after they have compiled. */
export async function bundle(root) {
  // esbuild is missing until the dependencies are installed.
  const { build, stop } = await import('esbuild');
  const bundles = [bundleCommand, bundleLibrary, bundlePage, bundleBrowser].map((make) => make(root, build));
  const [command, vendor] = await Promise.all(bundles);
  await bundleModules(root, build, vendor.specifiers);
  await stop();
  copyDeclarations(root);
  writeFileSync(join(root, 'dist/lib/LICENSES.txt'), licenses(root, [command, vendor.metafile]));
}

/** Copies the declarations that the library's entry points reach from dist/types to dist/lib/types. */
function copyDeclarations(root) {
  const outdir = join(root, 'dist/lib/types');
  rmSync(outdir, { recursive: true, force: true });
  const modules = new Set([...Object.values(LIBRARY_ENTRIES), 'browser/index']);
  for (const path of modules) {
    const text = readFileSync(join(root, 'dist/types', `${path}.d.ts`), 'utf8');
    mkdirSync(join(outdir, dirname(path)), { recursive: true });
    writeFileSync(join(outdir, `${path}.d.ts`), text);
    const code = text.replace(/^\s*\/\*\*.*?\*\//gms, '');
    for (const [, imported] of code.matchAll(/['"](\.\.?\/[^'"]+)\.[jt]sx?['"]/g)) {
      modules.add(join(dirname(path), imported));
    }
  }
  writeFileSync(join(outdir, 'package.json'), '{ "type": "commonjs" }\n');
}

/** The license texts of the packages whose code is in these bundles. */
function licenses(root, metafiles) {
  const inputs = metafiles.flatMap((metafile) => Object.keys(metafile.inputs));
  const folders = new Set(
    inputs.flatMap((path) => /^[^:]*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
  );
  const sections = [...folders].sort().map((folder) => {
    const read = (file) => readFileSync(join(root, folder, file), 'utf8');
    const { name, version, license } = JSON.parse(read('package.json'));
    const files = readdirSync(join(root, folder)).filter((file) =>
      /^(licen[cs]e|notice|copyright)/i.test(file),
    );
    return [`${name} ${version} (${license})`, ...files.map(read)].join('\n\n');
  });
  return sections.join('\n\n');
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

/** `troupe/browser` is one file without imports, so that a page can also load it without a bundler. */
async function bundleBrowser(root, build) {
  const shared = { ...SHARED, absWorkingDir: root, entryPoints: ['browser/index.ts'], platform: 'browser' };
  for (const [format, file] of Object.entries({ esm: 'browser.js', cjs: 'browser.cjs' }))
    await build({ ...shared, target: 'es2022', format, outfile: join(root, 'dist/lib', file) });
  writeFileSync(join(root, 'dist/lib/browser.d.ts'), "export * from './types/browser/index.js';\n");
}

async function bundleCommand(root, build) {
  const outdir = join(root, 'dist/bin');
  rmSync(outdir, { recursive: true, force: true });
  const { metafile } = await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: {
      main: 'cli/main.ts',
      'sim-worker': 'cli/sim/sim-worker.ts',
      'task-worker': 'daemon/worker/task-worker.ts',
    },
    outdir,
    splitting: true,
    format: 'esm',
    banner: { js: REQUIRE },
    plugins: [NARROW_INDEXES],
  });
  chmodSync(join(outdir, 'main.js'), 0o755);
  rejectDynamicCommonJs(metafile);
  return metafile;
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

/**
 * Two CommonJS files that evaluate each module on first use: core.cjs has what `troupe/actors` needs, and bundle.cjs the
 * rest. Small modules re-export them, so that all entry points share their classes, with `import` and with `require`.
 */
async function bundleLibrary(root, build) {
  const entries = Object.entries(LIBRARY_ENTRIES);
  const options = {
    ...SHARED,
    absWorkingDir: root,
    format: 'cjs',
    packages: 'external',
    // Jest rejects import() unless Node runs with --experimental-vm-modules.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': '__url', 'import.meta.dirname': '__dirname' },
    banner: { js: LIBRARY_BANNER },
  };
  const sources = entries.map(([, path]) => `${path}.ts`);
  const parts = await bundleParts(build, options, sources, `${LIBRARY_ENTRIES.actors}.ts`);
  const vendor = await bundleVendor(root, build, parts.metafile);
  mkdirSync(join(root, 'dist/lib'), { recursive: true });
  for (const [file, text] of parts.files) {
    const code = text
      .replace(DEFERRED, '$1__defer(() => $2);')
      .replace(/\brequire\("([^"]+)"\)/g, (call, specifier) =>
        vendor.specifiers.includes(specifier) ? `require("./vendor.cjs")["${specifier}"]()` : call,
      );
    writeFileSync(join(root, 'dist/lib', file), code);
  }
  const write = (file, text) => writeFileSync(join(root, 'dist', file), `${text}\n`);
  for (const [name, path] of entries) {
    const [file, source] = [`./${parts.fileOf(`${path}.ts`)}`, `${path}.ts`];
    const names = Object.keys(createRequire(join(root, 'dist/lib/'))(file)[source]()).join(', ');
    const load = `{ ...require('${file}')['${source}']() }`;
    // The second line names the exports for Node's static analysis of CommonJS modules.
    write(`lib/${name}.cjs`, `module.exports = ${load};\n0 && (module.exports = { ${names} });`);
    // An import statement would make Node scan the whole bundle for its exports.
    write(`lib/${name}.js`, `${REQUIRE}\nexport const { ${names} } = ${load};`);
    write(`lib/${name}.d.ts`, `export * from './types/${path}.js';`);
  }
  return vendor;
}

/**
 * Bundles the packages that the library imports and that are not among its `dependencies` into dist/lib/vendor.cjs,
 * which exports a loader for each import specifier.
 */
async function bundleVendor(root, build, library) {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const external = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const isInstalled = (path) => isBuiltin(path) || external.some((name) => `${path}/`.startsWith(`${name}/`));
  const imports = Object.values(library.outputs).flatMap((output) => output.imports.map(({ path }) => path));
  const specifiers = [...new Set(imports)].filter((path) => !isInstalled(path)).sort();
  const contents = specifiers.map((path) => `exports['${path}'] = () => require('${path}');`).join('\n');
  const { metafile } = await build({
    ...SHARED,
    absWorkingDir: root,
    stdin: { contents, resolveDir: root },
    outfile: join(root, 'dist/lib/vendor.cjs'),
    format: 'cjs',
    external,
  });
  return { specifiers, metafile };
}

/** Bundles the library as ES modules with static imports, which a user's bundler can follow, and the examples with it. */
async function bundleModules(root, build, vendored) {
  const outdir = join(root, 'dist/esm');
  rmSync(outdir, { recursive: true, force: true });
  const entries = Object.entries({ ...LIBRARY_ENTRIES, ...EXAMPLES });
  await build({
    ...SHARED,
    absWorkingDir: root,
    entryPoints: entries.map(([out, path]) => ({ in: `${path}.ts`, out })),
    outdir,
    splitting: true,
    format: 'esm',
    packages: 'external',
    plugins: [vendorPlugin(root, vendored)],
  });
  for (const [name, path] of Object.entries(EXAMPLES)) {
    const file = join(root, 'dist', `${path}.js`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `import '${relative(dirname(file), outdir)}/${name}.js';\n`);
  }
}

/** Replaces each vendored package with an ES module that re-exports it from vendor.cjs. */
function vendorPlugin(root, vendored) {
  const namespace = 'vendor';
  const loaders = createRequire(join(root, 'package.json'))('./dist/lib/vendor.cjs');
  const reexport = (path) => {
    const names = Object.keys(loaders[path]()).filter((name) => name !== 'default');
    return `import loaders from '../lib/vendor.cjs';
      const all = loaders['${path}']();
      export default all;
      export const { ${names.join(', ')} } = all;`;
  };
  return {
    name: namespace,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^[^.]/ }, ({ path }) =>
        vendored.includes(path) ? { path, namespace } : undefined,
      );
      onResolve({ filter: /./, namespace }, ({ path }) => ({ path, external: true }));
      onLoad({ filter: /./, namespace }, ({ path }) => ({ contents: reexport(path) }));
    },
  };
}
