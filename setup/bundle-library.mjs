// Bundles the library into dist/lib, once for Node, Jest and users' bundlers. It is two CommonJS files that evaluate
// each module on first use: core.cjs has what `troupe/actors` needs, and bundle.cjs the rest. Small modules re-export
// them, so that all entry points share their classes, with `import` and with `require`.
import { mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { bundledValidators, bundleVendor, vendorFileOf } from './bundle-vendor.mjs';
import { bundleParts } from './library-parts.mjs';

export const LIBRARY_ENTRIES = { index: 'index', actors: 'library/actors/index', lab: 'lab/index' };

/** Dependencies that an in-memory cluster may never use. Each loads when one of its exports is first read. */
const DEFERRED =
  /^(\s*(?:var )?import_\w+ = )(require\("(?:@grpc\/.+|@nats-io\/.+|croner|dns-packet|ipaddr\.js|yaml)"\));$/gm;

/** A user's bundle in the ES module format has no `__dirname`. There, the directory of the program stands in. */
const BANNER = `"use strict";
const __directory = typeof __dirname === "string" ? __dirname : require("node:path").dirname(process.argv[1] ?? ".");
const __defer = (load, loaded) => new Proxy({}, { get: (_, name) => (loaded ??= load())[name] });`;

/** Resolves to the paths of the bundles, and to the metafiles of the packages in them. */
export async function bundleLibrary(root, build) {
  const outdir = join(root, 'dist/lib');
  const options = {
    absWorkingDir: root,
    format: 'cjs',
    packages: 'external',
    // Jest rejects import() unless Node runs with --experimental-vm-modules.
    supported: { 'dynamic-import': false },
    define: { 'import.meta.dirname': '__directory' },
    logOverride: { 'empty-import-meta': 'error' },
    banner: { js: BANNER },
  };
  const buildPart = ({ plugins, ...part }) =>
    build({ ...part, plugins: [bundledValidators('./vendor'), ...plugins] });
  const sources = Object.values(LIBRARY_ENTRIES).map((path) => `${path}.ts`);
  const parts = await bundleParts(buildPart, options, sources, `${LIBRARY_ENTRIES.actors}.ts`);
  const imports = Object.values(parts.metafile.outputs).flatMap((output) => output.imports);
  const packages = imports.map(({ path }) => path).filter((path) => !path.startsWith('.'));
  const { specifiers, metafiles, files } = await bundleVendor(root, build, packages);
  mkdirSync(outdir, { recursive: true });
  for (const [file, text] of parts.files) {
    const code = text
      .replace(DEFERRED, '$1__defer(() => $2);')
      .replace(/\brequire\("([^"]+)"\)/g, (call, specifier) =>
        specifiers.includes(specifier)
          ? `require("./vendor/${vendorFileOf(specifier)}")["${specifier}"]()`
          : call,
      );
    writeFileSync(join(outdir, file), code);
    files.push(join(outdir, file));
  }
  for (const [name, path] of Object.entries(LIBRARY_ENTRIES))
    writeEntryPoint(outdir, name, path, `./${parts.fileOf(`${path}.ts`)}`);
  return { files, metafiles };
}

/** Node scans a CommonJS file for its exports before it imports it, so the files that users import are small. */
function writeEntryPoint(outdir, name, path, file) {
  const write = (extension, text) => writeFileSync(join(outdir, name + extension), `${text}\n`);
  const names = Object.keys(createRequire(`${outdir}/`)(file)[`${path}.ts`]()).join(', ');
  write('.cjs', `const { ${names} } = require('${file}')['${path}.ts']();\nmodule.exports = { ${names} };`);
  write('.js', `import all from './${name}.cjs';\nexport const { ${names} } = all;`);
  write('.d.ts', `export * from './types/${path}.js';`);
}
