// Bundles the library into dist/lib, once for Node, Jest and users' bundlers. Each module is in one of three CommonJS
// files: core.cjs has what `troupe/actors` imports, on-demand.cjs what that loads with `import()`, and bundle.cjs the rest.
// Small modules re-export them, so that all entry points share their classes, with `import` and with `require`.
import { readFileSync, writeFileSync } from 'node:fs';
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

const CORE = './core.cjs';
const ON_DEMAND = './on-demand.cjs';
const REST = './bundle.cjs';

/** esbuild keeps the comments of members. Node would hold them in memory, and users' bundles would have them too. */
const INDENTED_COMMENT = /^ +(\/\*\*(?:(?!\*\/)[\s\S])*\*\/|\/\/ .*)\n/gm;

const NAMED_IMPORT = /^(?:import|export) (?<type>type )?\{(?<names>[^}]*)\} from '(?<path>.*)';/gm;

/** These files keep their white space, because Node prints the line of an uncaught error. */
const READABLE = { minifyWhitespace: false, lineLimit: 0 };

/** Dependencies that an in-memory cluster may never use. */
const DEFERRED_PACKAGES = ['@grpc/', '@nats-io/', 'croner', 'dns-packet', 'ipaddr.js', 'smol-toml', 'yaml'];

/**
 * Node.js 20 has the symbols of `using` only in its main context, and Jest 29 runs tests in another.
 * A user's bundle in the ES module format has no `__dirname`. There, the directory of the program stands in.
 */
const BANNER = `"use strict";
Symbol.dispose ??= Symbol.for("nodejs.dispose");
Symbol.asyncDispose ??= Symbol.for("nodejs.asyncDispose");
const __directory = typeof __dirname === "string" ? __dirname : require("node:path").dirname(process.argv[1] ?? ".");`;

const OPTIONS = {
  ...READABLE,
  format: 'cjs',
  packages: 'external',
  // Jest rejects import() unless Node runs with --experimental-vm-modules.
  supported: { 'dynamic-import': false },
  define: { 'import.meta.dirname': '__directory' },
  logOverride: { 'empty-import-meta': 'error' },
  banner: { js: BANNER },
};

const fromRoot = (path) => `./${path}`;

/** Resolves to the result of `bundleVendor`. */
export async function bundleLibrary(root, build) {
  const outdir = join(root, 'dist/lib');
  const require = createRequire(`${outdir}/`);
  const buildModules = (stdin, options, ...plugins) =>
    build({ ...OPTIONS, ...options, stdin, plugins: [bundledValidators('./vendor'), ...plugins] });
  const entries = Object.values(LIBRARY_ENTRIES).map((path) => `${path}.ts`);
  const { metafile } = await buildModules(eagerLoaders(root, entries, fromRoot), { write: false });
  const { fileOf, exported, crossing, packages } = partition(metafile, entries);
  const vendor = await bundleVendor(root, build, packages);

  const buildFile = async (file, stdin) => {
    const otherFile = links('link', /^\./, ({ path, resolveDir, kind }) => {
      const name = relative(root, join(resolveDir, path)).replaceAll('\\', '/');
      if (fileOf(name) === file) return undefined;
      const load = loadFrom(fileOf(name), name);
      return kind === 'dynamic-import'
        ? { name: `${name}?dynamic`, code: wholeLink(load) }
        : { name, code: namedLink(load, namesOf(name)) };
    });
    const outfile = join(outdir, file);
    await buildModules(stdin, { outfile }, otherFile, packageLinks(vendor));
    await removeComments(outfile);
  };
  const namesOf = (path) => Object.keys({ ...require(fileOf(path))[path]() });
  const exportsOf = (file) => exported.filter((path) => fileOf(path) === file);
  const usedNames = (path) =>
    entries.includes(path)
      ? undefined
      : importedNames(
          root,
          crossing.filter((one) => one.path === path),
        );
  const lazyLoaders = (file) => loaders(root, exportsOf(file), fromRoot);
  // A file reaches a later one only through `import()`, so it is complete when a named link copies its values.
  await buildFile(CORE, eagerLoaders(root, exportsOf(CORE), fromRoot, usedNames));
  await buildFile(ON_DEMAND, lazyLoaders(ON_DEMAND));
  await buildFile(REST, lazyLoaders(REST));
  for (const [name, path] of Object.entries(LIBRARY_ENTRIES)) {
    const source = `${path}.ts`;
    writeEntryPoint(join(outdir, name), path, loadFrom(fileOf(source), source), namesOf(source).join(', '));
  }
  return vendor;
}

/** Returns the file of a module, the imports between files, the modules that files export, and the imported packages. */
function partition({ inputs, outputs }, entries) {
  const reachedBy = (follows) => {
    const reached = new Set([`${LIBRARY_ENTRIES.actors}.ts`]);
    for (const module of reached)
      for (const one of inputs[module].imports) if (!one.external && follows(one)) reached.add(one.path);
    return reached;
  };
  const core = reachedBy(({ kind }) => kind === 'import-statement');
  const needed = reachedBy(() => true);
  const fileOf = (path) => {
    if (core.has(path)) return CORE;
    return needed.has(path) ? ON_DEMAND : REST;
  };
  const crossing = Object.entries(inputs).flatMap(([importer, { imports }]) =>
    imports
      .filter(({ path, external }) => !external && fileOf(path) !== fileOf(importer))
      .map((one) => ({ ...one, importer })),
  );
  const external = Object.values(outputs).flatMap(({ imports }) => imports.map(({ path }) => path));
  return {
    fileOf,
    crossing,
    exported: [...new Set([...entries, ...crossing.map(({ path }) => path).sort()])],
    packages: [...new Set(external)].filter((path) => !path.startsWith('.')).sort(),
  };
}

/** The values that these imports name. Undefined if one takes the whole module. */
function importedNames(root, imports) {
  const names = new Set();
  for (const { importer, original } of imports) {
    const text = readFileSync(join(root, importer), 'utf8');
    const lists = [...text.matchAll(NAMED_IMPORT)].filter(({ groups }) => groups.path === original);
    if (lists.length < text.split(`'${original}'`).length - 1) return undefined;
    for (const { groups } of lists.filter((list) => !list.groups.type))
      for (const [, name] of groups.names.matchAll(/(?:^|,)\s*(?!type )(\w+)/g)) names.add(name);
  }
  return [...names];
}

async function removeComments(file) {
  const { transform } = await import('esbuild');
  const whole = readFileSync(file, 'utf8');
  const bare = whole.replace(INDENTED_COMMENT, '');
  const [before, after] = await Promise.all(
    [whole, bare].map((text) => transform(text, { minifyWhitespace: true })),
  );
  if (before.code !== after.code) throw new Error(`a string in ${file} has a line that looks like a comment`);
  writeFileSync(file, bare);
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
