// Bundles the packages that the library uses but does not install into dist/lib/vendor. Each file there exports a
// loader for each import specifier, so a package is evaluated on first use.
import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { join } from 'node:path';

/** The arguments with which the sources call `loadPackage`, joined by a space. */
const VALIDATORS = [
  '@bufbuild/cel',
  '@bufbuild/cel/ext',
  '@bufbuild/protobuf',
  '@bufbuild/protobuf/reflect',
  '@bufbuild/protobuf/wkt',
  '@bufbuild/re2',
  ...['Inst', 'Parser', 'RE2Flags', 'Utils'].map((name) => `@bufbuild/re2 ./${name}.js`),
  'ajv',
  'ajv-formats',
  'jsonpath-rfc9535',
];

/** Packages with a file of their own, so that using one does not make Node parse the rest. */
const OWN_FILES = { yaml: 'yaml', '@opentelemetry/api': 'opentelemetry' };

export const vendorFileOf = (specifier) => `${OWN_FILES[specifier] ?? 'cluster'}.cjs`;

/** A plugin that makes `loadPackage` read the bundled validators. */
export function bundledValidators(vendorDirectory) {
  const loaders = `require("${vendorDirectory}/validators.cjs")`;
  const contents = `export const loadPackage = (...names) => ${loaders}[names.join(' ')]();`;
  return {
    name: 'bundled-validators',
    setup({ onLoad, onResolve }) {
      onLoad({ filter: /schemas[\\/]custom[\\/]load-package\.ts$/ }, () => ({ contents }));
      onResolve({ filter: /\/validators\.cjs$/ }, ({ path }) => ({ path, external: true }));
    },
  };
}

/**
 * Bundles the validators, and those of `imported` that are not installed.
 * Resolves to the latter, with the files and their metafiles.
 */
export async function bundleVendor(root, build, imported) {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const external = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const isInstalled = (path) => isBuiltin(path) || external.some((name) => `${path}/`.startsWith(`${name}/`));
  const specifiers = [...new Set(imported)].filter((path) => !isInstalled(path)).sort();
  const files = { 'validators.cjs': VALIDATORS };
  for (const path of specifiers) files[vendorFileOf(path)] = [...(files[vendorFileOf(path)] ?? []), path];
  const loader = (key) => `exports['${key}'] = () => require(${JSON.stringify(moduleOf(root, key))});`;
  const pathOf = (file) => join(root, 'dist/lib/vendor', file);
  const results = Object.entries(files).map(([file, keys]) =>
    build({
      stdin: { contents: keys.map(loader).join('\n'), resolveDir: root },
      outfile: pathOf(file),
      format: 'cjs',
      external,
    }),
  );
  const metafiles = (await Promise.all(results)).map(({ metafile }) => metafile);
  return { specifiers, metafiles, files: Object.keys(files).map(pathOf) };
}

function moduleOf(root, key) {
  const [name, file] = key.split(' ');
  return file ? join(createRequire(join(root, 'package.json')).resolve(name), '..', file) : name;
}
