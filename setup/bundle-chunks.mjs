// Turns the command's chunks, which esbuild can only split as ES modules, into functions in CommonJS files. Chunks that
// the same processes load at their start share a file. Each still runs once, on first use and after its imports.
// See docs/decisions/0045-bundling.md.
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

const CLI = ['cli/run.ts', 'cli/world.ts'];
const WITH_SCHEMAS = [...CLI, 'schemas/built-in-kinds.ts'];

/** The modules that each process loads with `import()` at its start. */
const STARTS = {
  get: [...CLI, 'cli/commands/get.ts'],
  up: [...WITH_SCHEMAS, 'cli/commands/up.ts'],
  supervisor: ['cli/up/supervisor-process.ts'],
  host: [...WITH_SCHEMAS, 'cli/commands/host.ts', 'daemon/gateway/open.ts'],
  node: [...WITH_SCHEMAS, 'cli/commands/node.ts'],
};

/** Commands that share a few chunks with a host or an agent. Those get a file apart from that process's others. */
const CLIENTS = 'actor apply cp create delete describe exec image rollout why'
  .split(' ')
  .map((name) => `cli/commands/${name}.ts`);

/** The files share their own table, because `troupe sim` removes entries from Node's when it reloads users' modules. */
const LOADER = `const __files = (globalThis[Symbol.for("troupe.chunks")] ??= {});
const __chunk = (file, name) => (__files[file] ??= require(file))[name]();`;
const ONCE = 'const __once = (run, exported) => () => (exported ??= run());';

/** These match esbuild's output without white space, in which a line can end between any two names. */
const IMPORT = /\bimport(?:([\s{*][\w$\s,{}*]*?)from)?"([^"\n]+)";/g;
const DYNAMIC_IMPORT = /\bimport\(\s*"\.\/([^"]+)"\s*\)/g;
const EXPORT = /\bexport\{([^}]*)\};\s*$/;

/** Writes the result of a build with `write: false`. The outputs of `programs`, which Node starts, keep their files. */
export function writeChunks(root, { metafile, outputFiles }, programs) {
  rejectLiveBindings(root, metafile, outputFiles);
  const outputs = new Map(Object.entries(metafile.outputs).map(([path, one]) => [basename(path), one]));
  const fileOf = assignFiles(outputs);
  const load = (name) => `__chunk("./${fileOf(name)}","${name}")`;
  const files = new Map();
  for (const { path, text } of outputFiles) {
    const name = basename(path);
    const [hashbang] = /^(#!.*\n)?/.exec(text);
    const code = replaceImports(text.slice(hashbang.length), name, outputs.get(name), load);
    if (programs.includes(outputs.get(name).entryPoint)) {
      files.set(path, `${hashbang}"use strict";\n${LOADER}\n${asProgram(code)}`);
    } else {
      const file = join(dirname(path), fileOf(name));
      files.set(file, (files.get(file) ?? `"use strict";\n${LOADER}\n${ONCE}\n`) + asFunction(name, code));
    }
  }
  mkdirSync(dirname(outputFiles[0].path), { recursive: true });
  for (const [path, text] of files) writeFileSync(path, text);
  // Node then starts a program without its loader of ES modules.
  writeFileSync(join(dirname(outputFiles[0].path), 'package.json'), '{ "type": "commonjs" }\n');
}

/** Every name has the hash of the build, so that a process that outlives an upgrade cannot mix two versions. */
function assignFiles(outputs) {
  const names = [...outputs.keys()].sort();
  const hash = createHash('sha256').update(names.join()).digest('hex').slice(0, 8);
  const loadedBy = (modules) => {
    const loaded = new Set(names.filter((name) => modules.includes(outputs.get(name).entryPoint)));
    if (loaded.size < modules.length) throw new Error(`import() must load each of ${modules.join(', ')}`);
    for (const name of loaded)
      for (const { path, kind, external } of outputs.get(name).imports)
        if (kind === 'import-statement' && !external) loaded.add(basename(path));
    return loaded;
  };
  const starts = Object.entries(STARTS).map(([start, modules]) => ({ start, loaded: loadedBy(modules) }));
  const ofSchemas = loadedBy(WITH_SCHEMAS);
  const ofClients = loadedBy(CLIENTS);
  // These load before the compile cache is on, so they share no file with others.
  const first = outputs.get('main.js').imports.filter(({ kind }) => kind === 'import-statement');
  return (name) => {
    if (first.some(({ path }) => basename(path) === name)) return `main-${hash}.cjs`;
    const users = starts.filter(({ loaded }) => loaded.has(name)).map(({ start }) => start);
    // The supervisor's few schemas go in the file that every process loads.
    if (ofSchemas.has(name) && !users.includes('get'))
      return `${users.includes('supervisor') ? Object.keys(STARTS).join('-') : 'schemas'}-${hash}.cjs`;
    if (ofClients.has(name) && users.length > 0 && !users.includes('get'))
      return `clients-${users.includes('node') ? 'node' : 'host'}-${hash}.cjs`;
    return `${users.join('-') || basename(name, '.js')}-${hash}.cjs`;
  };
}

/** The number of matches must be that of esbuild's own list, so a string that looks like an import fails the build. */
function replaceImports(text, name, { imports }, load) {
  const hoisted = [];
  let left = imports.filter(({ kind, external }) => kind === 'import-statement' || !external).length;
  const body = text
    .replace(IMPORT, (_, clause = '', path) => {
      left -= 1;
      const source = path.startsWith('./') ? load(path.slice(2)) : `require("${path}")`;
      const bindings = clause.replace(/\*\s*as\s/, '').match(/\{[^}]*\}|[\w$]+/g) ?? [];
      const declared = bindings.map((binding) => `const ${binding.replace(/\sas\s/g, ':')}=${source};`);
      hoisted.push(declared.join('') || `${source};`);
      return '';
    })
    .replace(DYNAMIC_IMPORT, (_, path) => {
      left -= 1;
      return ` Promise.resolve().then(()=>${load(path)})`;
    });
  if (left !== 0) throw new Error(`the imports in the text of ${name} are not those that esbuild lists`);
  return [...hoisted, body].join('\n');
}

/** V8 compiles a function in parentheses together with its file. Otherwise it would parse the function twice. */
function asFunction(name, code) {
  const members = (EXPORT.exec(code)?.[1] ?? '').replace(/([\w$]+)\s+as\s+([\w$]+)/g, '$2:$1');
  return `exports["${name}"]=__once((function(){\n${code.replace(EXPORT, '')}\nreturn{${members}}}));\n`;
}

/** As with an ES module, the exit code is 13 if the process runs out of work during a top-level `await`. */
function asProgram(code) {
  return `const __unsettled = () => { process.exitCode ??= 13; };
process.on("beforeExit", __unsettled);
(async function(){\n${code}\n})().then(() => process.off("beforeExit", __unsettled));\n`;
}

/** An importer copies a chunk's exports, which is right only if none is assigned later. */
function rejectLiveBindings(root, { inputs }, outputFiles) {
  for (const path of Object.keys(inputs).filter((input) => /\.tsx?$/.test(input) && !input.includes('?')))
    if (/^export let /m.test(readFileSync(join(root, path), 'utf8')))
      throw new Error(`${path} exports a variable: export a function that reads it`);
  if (outputFiles.some(({ text }) => /\b__esm\(/.test(text)))
    throw new Error('a module of the command loads an ES module with require(): use import');
}
