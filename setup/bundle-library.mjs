// Bundles the library into dist/lib, once for Node, Jest and users' bundlers. Each module is in one of two CommonJS
// files: core.cjs has what `troupe/actors` imports, and bundle.cjs the rest. Small modules re-export them, so that all
// entry points share their classes, with `import` and with `require`.
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join, relative } from 'node:path';
import {
  deferredLink,
  eagerLoaders,
  links,
  loaders,
  loadFrom,
  namedLink,
  wholeLink,
} from './bundle-links.mjs';
import { bundledValidators, bundleVendor, loadVendor } from './bundle-vendor.mjs';

export const LIBRARY_ENTRIES = { index: 'index', actors: 'library/actors/index', lab: 'lab/index' };

const [CORE, REST] = ['./core.cjs', './bundle.cjs'];

/** Dependencies that an in-memory cluster may never use. */
const DEFERRED_PACKAGES = ['@grpc/', '@nats-io/', 'croner', 'dns-packet', 'ipaddr.js', 'yaml'];

/** A user's bundle in the ES module format has no `__dirname`. There, the directory of the program stands in. */
const BANNER = `"use strict";
const __directory = typeof __dirname === "string" ? __dirname : require("node:path").dirname(process.argv[1] ?? ".");`;

const OPTIONS = {
  format: 'cjs',
  packages: 'external',
  // Jest rejects import() unless Node runs with --experimental-vm-modules.
  supported: { 'dynamic-import': false },
  define: { 'import.meta.dirname': '__directory' },
  logOverride: { 'empty-import-meta': 'error' },
  banner: { js: BANNER },
};

/** Resolves to the result of `bundleVendor`. */
export async function bundleLibrary(root, build) {
  const outdir = join(root, 'dist/lib');
  const require = createRequire(`${outdir}/`);
  const buildModules = (stdin, options, ...plugins) =>
    build({ ...OPTIONS, ...options, stdin, plugins: [bundledValidators('./vendor'), ...plugins] });
  const entries = Object.values(LIBRARY_ENTRIES).map((path) => `${path}.ts`);
  const { metafile } = await buildModules(eagerLoaders(root, entries), { write: false });
  const { fileOf, exported, packages } = partition(metafile, entries);
  const vendor = await bundleVendor(root, build, packages);

  const buildFile = (file, stdin) => {
    const otherFile = links('link', /^\./, ({ path, resolveDir, kind }) => {
      const name = relative(root, join(resolveDir, path)).replaceAll('\\', '/');
      if (fileOf(name) === file) return undefined;
      const load = loadFrom(fileOf(name), name);
      return kind === 'dynamic-import'
        ? { name: `${name}?dynamic`, code: wholeLink(load) }
        : { name, code: namedLink(load, namesOf(name)) };
    });
    return buildModules(stdin, { outfile: join(outdir, file) }, otherFile, packageLinks(vendor));
  };
  const namesOf = (path) => Object.keys({ ...require(fileOf(path))[path]() });
  const exportsOf = (file) => exported.filter((path) => fileOf(path) === file);
  // The core reaches the rest only through `import()`, so it is complete when a named link copies its values.
  await buildFile(CORE, eagerLoaders(root, exportsOf(CORE)));
  await buildFile(
    REST,
    loaders(root, exportsOf(REST), (path) => `./${path}`),
  );
  for (const [name, path] of Object.entries(LIBRARY_ENTRIES)) {
    const source = `${path}.ts`;
    writeEntryPoint(join(outdir, name), path, loadFrom(fileOf(source), source), namesOf(source).join(', '));
  }
  return vendor;
}

/** Returns the file of a module, the modules that are used from outside their file, and the imported packages. */
function partition({ inputs, outputs }, entries) {
  const core = new Set([`${LIBRARY_ENTRIES.actors}.ts`]);
  for (const module of core) {
    for (const { path, kind, external } of inputs[module].imports) {
      if (!external && kind === 'import-statement') core.add(path);
    }
  }
  const fileOf = (path) => (core.has(path) ? CORE : REST);
  const crossing = Object.entries(inputs).flatMap(([importer, { imports }]) =>
    imports.filter(({ path, external }) => !external && fileOf(path) !== fileOf(importer)),
  );
  const external = Object.values(outputs).flatMap(({ imports }) => imports.map(({ path }) => path));
  return {
    fileOf,
    exported: [...new Set([...entries, ...crossing.map(({ path }) => path).sort()])],
    packages: [...new Set(external)].filter((path) => !path.startsWith('.')).sort(),
  };
}

function packageLinks({ specifiers }) {
  return links('package', /^[^.]/, ({ path: name }) => {
    const load = specifiers.includes(name) ? loadVendor('./vendor', name) : undefined;
    const isDeferred = DEFERRED_PACKAGES.some((prefix) => name.startsWith(prefix));
    if (isDeferred) return { name, code: deferredLink(load ?? `require('${name}')`) };
    return load && { name, code: wholeLink(load) };
  });
}

/** Node scans a CommonJS file for its exports before it imports it, so the files that users import are small. */
function writeEntryPoint(file, path, load, names) {
  const write = (extension, text) => writeFileSync(file + extension, `${text}\n`);
  write('.cjs', `const { ${names} } = ${load};\nmodule.exports = { ${names} };`);
  write('.js', `import all from './${basename(file)}.cjs';\nexport const { ${names} } = all;`);
  write('.d.ts', `export * from './types/${path}.js';`);
}
