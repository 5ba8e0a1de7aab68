// Lets a child process of a spec load TypeScript, transpiled the way Jest does it:
// `fork('typescript-hook.cjs', ['child.ts', …])`.
const { createHash, randomUUID } = require('node:crypto');
const { existsSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const { join } = require('node:path');

/** The directory of one run of a suite. Its children share the transpiled files there. */
const SHARED = process.env.TROUPE_SPEC_SHARED;

function transpile(source, filename) {
  return require('@swc/core').transformSync(source, {
    filename,
    swcrc: false,
    jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
    module: { type: 'commonjs' },
  }).code;
}

function transpileOnce(source, filename) {
  const file = join(SHARED, `${createHash('sha256').update(source).digest('hex')}.cjs`);
  if (existsSync(file)) return readFileSync(file, 'utf8');
  const code = transpile(source, filename);
  // Specs kill their children, so a file gets its name only when it is complete.
  const draft = `${file}.${randomUUID()}`;
  writeFileSync(draft, code);
  renameSync(draft, file);
  return code;
}

const codeOf = SHARED && existsSync(SHARED) ? transpileOnce : transpile;
Module._extensions['.ts'] = (module, filename) =>
  module._compile(codeOf(readFileSync(filename, 'utf8'), filename), filename);

// The child finds its arguments where it would without this file.
const [script] = process.argv.splice(2, 1);
process.argv[1] = script;
require(script);
