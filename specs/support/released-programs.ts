// The examples and documented programs of each release, unchanged. They are in specs/support/released-programs, with
// the suffix .txt so that no tool rewrites them. A file is kept under the first release that had it. A documented
// program is named after its document and its place there.
//
// The example CSI driver is not among them: it imports the private modules of its own release, and no public name.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { transformSync } from '@swc/core';

export const ROOT = resolve(import.meta.dirname, '../..');
const RELEASED = join(ROOT, 'specs/support/released-programs');

/** Returns a new directory with a folder for each release, in which `troupe` is this build. */
export function unpackReleases(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-released-'));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/troupe'));
  for (const name of ['xstate', 'io-ts', 'fp-ts', 'zod', '@kubernetes', '@types'])
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  // The first two releases' examples import the package by its path.
  for (const name of ['index.ts', 'index.js']) writeFileSync(join(folder, name), "export * from 'troupe';");
  for (const release of readdirSync(RELEASED)) {
    mkdirSync(join(folder, release));
    for (const file of readdirSync(join(RELEASED, release))) {
      const source = readFileSync(join(RELEASED, release, file), 'utf8');
      writeFileSync(join(folder, release, file.replace(/\.txt$/, '')), source);
      if (!file.endsWith('.ts.txt')) continue;
      const { code } = transformSync(source, { jsc: { target: 'es2022', parser: { syntax: 'typescript' } } });
      const compiled = code.replace(/(from ['"]\.\.?\/[\w-]+)\.ts/g, '$1.js');
      writeFileSync(join(folder, release, file.replace(/\.ts\.txt$/, '.js')), compiled);
    }
  }
  return folder;
}

/** Runs Node.js, and resolves to its output. After a failure the output ends with the exit code. */
export function nodeIn(cwd: string, ...args: string[]): Promise<string> {
  return promisify(execFile)(process.execPath, args, { cwd }).then(
    ({ stdout }) => stdout,
    (error) => `${error.stdout}${error.stderr}\nexit code ${error.code}`,
  );
}
