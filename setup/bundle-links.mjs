// Connects CommonJS bundles, which esbuild cannot split by itself. A bundle exports a loader for each module that
// other files use. In those files, an import of the module resolves to a link: a generated module that calls the loader.

/** The entry point of a bundle that evaluates each module on first use. */
export function loaders(root, keys, pathOf = (key) => key) {
  const loader = (key) => `exports['${key}'] = () => require(${JSON.stringify(pathOf(key))});`;
  return { contents: keys.map(loader).join('\n'), resolveDir: root };
}

/**
 * Like `loaders`, but evaluates the modules with the bundle. esbuild then needs no function around each module, and
 * leaves out the exports that `namesOf` does not list. A module without a list keeps them all.
 */
export function eagerLoaders(root, keys, pathOf, namesOf = () => undefined) {
  const loader = (key, index) => {
    const members = namesOf(key)?.map((name) => `${name}: m${index}.${name}`);
    const exported = members ? `({ ${members.join(', ')} })` : `m${index}`;
    return `import * as m${index} from ${JSON.stringify(pathOf(key))}; exports['${key}'] = () => ${exported};`;
  };
  return { contents: keys.map(loader).join('\n'), resolveDir: root };
}

/** An expression for the exports of a module in another bundle. */
export const loadFrom = (file, key) => `require('${file}')['${key}']()`;

/** A link that loads its module when it is imported. */
export const wholeLink = (load) => `module.exports = ${load};`;

/** A link whose exports are variables, so that a call passes through no getter. */
export const namedLink = (load, names) => `export const { ${names.join(', ')} } = ${load};`;

/** A link that loads a package when an export is first read. An importer copies own properties, but keeps the prototype. */
export const deferredLink = (load) =>
  `let loaded; module.exports = Object.create(new Proxy({}, { get: (_, name) => (loaded ??= ${load})[name] }));`;

/** A plugin. For an import that matches `filter`, `linkOf` returns the name and code of its link, if it needs one. */
export function links(namespace, filter, linkOf) {
  return {
    name: namespace,
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /./, namespace }, ({ path }) => ({ path, external: true }));
      onResolve({ filter, namespace: 'file' }, (imported) => {
        const link = linkOf(imported);
        return link && { namespace, path: link.name, pluginData: link.code };
      });
      onLoad({ filter: /./, namespace }, ({ pluginData }) => ({ contents: pluginData }));
    },
  };
}

/** A plugin for the modules of Node.js that are slow to load, and that most commands import but do not call. */
export const DEFERRED_BUILT_INS = links(
  'built-in',
  /^node:(child_process|dns|fs\/promises|os|tls)$/,
  ({ path: name, kind }) =>
    kind === 'dynamic-import' ? undefined : { name, code: deferredLink(`require('${name}')`) },
);
