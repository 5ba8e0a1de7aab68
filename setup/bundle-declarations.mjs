// Copies the declarations that the library's entry points reach from dist/types to dist/lib/types.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { LIBRARY_ENTRIES } from './bundle-library.mjs';

/** The index of a kernel layer keeps only the statements with a name that one of its importers mentions. */
const LAYER_INDEX = /^actors[\\/](runtime|machines|resources)[\\/]index$/;
const EXPORT = /^export (?:type )?\{([^}]*)\} from .*\n/gm;
/** The NATS client is bundled, so a connection has the type of the application's own copy, or `any` without one. */
const NATS_IMPORT = /^import .* from '@nats-io\//gm;

export function copyDeclarations(root) {
  const outdir = join(root, 'dist/lib/types');
  const entries = [...Object.values(LIBRARY_ENTRIES), 'browser/index'];
  // A file that adds to another module's types has an effect although nothing names it.
  const augmenting = [...reachedDeclarations(root, entries)].flatMap(([path, text]) =>
    text.includes('declare module') ? path : [],
  );
  for (const [path, text] of reachedDeclarations(root, entries, augmenting)) {
    mkdirSync(join(outdir, dirname(path)), { recursive: true });
    const compact = text.replace(/^ +(?![ *])/gm, '');
    writeFileSync(join(outdir, `${path}.d.ts`), compact.replace(NATS_IMPORT, '// @ts-ignore\n$&'));
  }
  writeFileSync(join(outdir, 'package.json'), '{ "type": "commonjs" }\n');
}

/** With `kept`, each layer's index is narrowed, and imports those of these files that are in its layer. */
function reachedDeclarations(root, entries, kept) {
  const texts = new Map();
  const mentioned = new Set();
  const ifUsed = (statement, list) =>
    list.split(',').some((name) => mentioned.has(name.trim().split(' ').at(-1))) ? statement : '';
  const queue = [...entries];
  for (const path of queue) {
    const isIndex = kept && LAYER_INDEX.test(path);
    if (texts.has(path) && !isIndex) continue;
    const whole = readFileSync(join(root, 'dist/types', `${path}.d.ts`), 'utf8');
    const text = isIndex ? whole.replace(EXPORT, ifUsed) + importsOf(dirname(path), kept) : whole;
    if (texts.get(path) === text) continue;
    texts.set(path, text);
    const code = text.replace(/^\s*\/\*\*.*?\*\//gms, '');
    const imports = [...code.matchAll(/['"](\.\.?\/[^'"]+)\.[jt]sx?['"]/g)];
    const imported = imports.map(([, relative]) => join(dirname(path), relative));
    if (imported.some((one) => LAYER_INDEX.test(one)))
      for (const word of code.match(/\w+/g)) mentioned.add(word);
    queue.push(...imported);
  }
  return texts;
}

function importsOf(folder, paths) {
  const own = paths.filter((path) => path.startsWith(folder));
  return own.map((path) => `import '.${path.slice(folder.length).replaceAll('\\', '/')}.ts';\n`).join('');
}
