// Splits the library into two CommonJS files, so that `troupe/actors` neither parses nor evaluates the code of a
// cluster. Each module is in exactly one file. See docs/decisions/0045-bundling.md.
import { dirname, join, relative } from 'node:path';

const [CORE, REST] = ['core.cjs', 'bundle.cjs'];

/**
 * Modules that the core imports, but reads only for a cluster's kinds or beside a cluster. They and their imports stay
 * out of the core, which loads them when it first reads one of their exports.
 */
const CLUSTER_ONLY = new RegExp(
  `^(${[
    'schemas/built-in-kinds.ts',
    'schemas/custom/cel.ts',
    'schemas/pod/',
    'actors/(access|admission)/',
    'actors/cluster/hosting/service-connection.ts',
    'client/(pod.ts|rollout/|remote.ts)',
  ].join('|')})`,
);

/** Resolves to the code of each file, the file of a module, and the metafile of the whole library. */
export async function bundleParts(build, options, entries, coreEntry) {
  const root = options.absWorkingDir;
  const bundleOf = (modules, plugins) => {
    const contents = modules.map((path) => `exports['${path}'] = () => require('./${path}');`).join('\n');
    return build({ ...options, stdin: { contents, resolveDir: root }, write: false, plugins });
  };
  const { metafile } = await bundleOf(entries, []);
  const core = coreModules(metafile.inputs, coreEntry);
  const fileOf = (path) => (core.has(path) ? CORE : REST);
  const crossing = Object.entries(metafile.inputs).flatMap(([importer, { imports }]) =>
    imports.filter(({ path, external }) => !external && fileOf(path) !== fileOf(importer)),
  );
  const exported = [...new Set([...entries, ...crossing.map(({ path }) => path)])].sort();
  const files = [CORE, REST].map(async (file) => {
    const isOwn = (path) => fileOf(path) === file;
    const { outputFiles } = await bundleOf(exported.filter(isOwn), [otherPart(root, isOwn)]);
    return [file, link(outputFiles[0].text, file)];
  });
  return { files: await Promise.all(files), fileOf, metafile };
}

function coreModules(inputs, entry) {
  const modules = new Set([entry]);
  for (const module of modules) {
    for (const { path, kind, external } of inputs[module].imports) {
      if (!external && kind === 'import-statement' && !CLUSTER_ONLY.test(path)) modules.add(path);
    }
  }
  return modules;
}

/** Leaves the imports of the other file's modules as `require("part:PATH")`. */
function otherPart(root, isOwn) {
  return {
    name: 'other-part',
    setup({ onResolve }) {
      onResolve({ filter: /^\./ }, ({ path, importer }) => {
        if (!importer.endsWith('.ts')) return undefined;
        const module = relative(root, join(dirname(importer), path)).replaceAll('\\', '/');
        return isOwn(module) ? undefined : { path: `part:${module}`, external: true };
      });
    },
  };
}

function link(code, file) {
  const deferred =
    file === CORE
      ? code.replace(/^(\s*(?:var )?import_\w+ = )(require\("part:[^"]+"\));$/gm, '$1__defer(() => $2);')
      : code;
  return (
    deferred
      .replace(/\brequire\("part:([^"]+)"\)/g, `require("./${file === CORE ? REST : CORE}")["$1"]()`)
      // The copy that `__toCommonJS` makes would put a second getter before each call between the files.
      .replace(/^(exports\[.*)__toCommonJS\((\w+)\)/gm, '$1$2')
  );
}
