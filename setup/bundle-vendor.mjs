// Bundles the packages that the library uses but does not install into dist/lib/vendor. The command uses them too.
import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { join } from 'node:path';
import { DEFERRED_BUILT_INS, eagerLoaders, loaders, loadFrom } from './bundle-links.mjs';

/**
 * The arguments with which the sources call `loadPackage`, joined by a space, by the file that has them. A file's modules
 * are evaluated together, which lets esbuild leave out their unused code.
 */
const VALIDATORS = {
  'validators.cjs': [
    '@bufbuild/cel',
    '@bufbuild/cel/ext',
    '@bufbuild/protobuf',
    '@bufbuild/protobuf/reflect',
    '@bufbuild/protobuf/wkt',
    '@bufbuild/re2',
    ...['Inst', 'Parser', 'RE2Flags', 'Utils'].map((name) => `@bufbuild/re2 ./${name}.js`),
    'ajv',
    'ajv-formats',
  ],
  'jsonpath.cjs': ['jsonpath-rfc9535'],
};

/** The exports that `Libraries` in schemas/custom/libraries.ts picks. Other modules keep all of theirs. */
const USED_EXPORTS = {
  '@bufbuild/protobuf': ['create', 'createFileRegistry', 'createRegistry'],
  '@bufbuild/protobuf/reflect': ['reflect'],
  '@bufbuild/protobuf/wkt': ['FileDescriptorProtoSchema', 'timestampFromMs'],
};

/** Each package or scope has a file of its own, so that using one does not make Node parse the rest. */
const vendorFileOf = (specifier) => `${specifier.replace('@', '').split('/')[0]}.cjs`;

export const loadVendor = (directory, specifier) =>
  loadFrom(`${directory}/${vendorFileOf(specifier)}`, specifier);

/** A plugin that makes `loadPackage` read the bundled validators. */
export function bundledValidators(vendorDirectory) {
  const rows = Object.entries(VALIDATORS).flatMap(([file, keys]) =>
    keys.map((key) => `'${key}': () => ${loadFrom(`${vendorDirectory}/${file}`, key)},\n`),
  );
  const contents = `const packages = {\n${rows.join('')}};
    export const loadPackage = (...names) => packages[names.join(' ')]();`;
  return {
    name: 'bundled-validators',
    setup({ onLoad, onResolve }) {
      onLoad({ filter: /schemas[\\/]custom[\\/]load-package\.ts$/ }, () => ({ contents }));
      onResolve({ filter: /\/vendor\/\w+\.cjs$/ }, ({ path }) => ({ path, external: true }));
    },
  };
}

/**
 * Bundles the validators, and those of `imported` that are not installed.
 * Resolves to the latter, and the files that were bundled.
 */
export async function bundleVendor(root, build, imported) {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const external = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
  const isInstalled = (path) => isBuiltin(path) || external.some((name) => `${path}/`.startsWith(`${name}/`));
  const specifiers = imported.filter((path) => !isInstalled(path));
  const files = { ...VALIDATORS };
  for (const path of specifiers) files[vendorFileOf(path)] = [...(files[vendorFileOf(path)] ?? []), path];
  const results = Object.entries(files).map(([file, keys]) =>
    build({
      stdin:
        file in VALIDATORS
          ? eagerLoaders(
              root,
              keys,
              (key) => moduleOf(root, key),
              (key) => USED_EXPORTS[key],
            )
          : loaders(root, keys),
      outfile: join(root, 'dist/lib/vendor', file),
      format: 'cjs',
      external,
      plugins: [DEFERRED_BUILT_INS],
      // The package has a size limit, and other projects' local names would take 0.8 MB of it.
      minify: true,
    }),
  );
  const inputs = (await Promise.all(results)).flatMap(({ metafile }) => Object.keys(metafile.inputs));
  return { specifiers, inputs };
}

function moduleOf(root, key) {
  const [name, file] = key.split(' ');
  return file ? join(createRequire(join(root, 'package.json')).resolve(name), '../../esm', file) : name;
}
