// The parts of `npm run test:released` that decide what is checked, on a package with three exports.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../../..');
const TYPES = `import * as own from './serve.js';
/** A comment. */
export declare function serve(options: ServeOptions): App;
export interface ServeOptions {
limits?: own.Limits;
}
export declare class App {
private state;
close(): void;
}
export interface Limits {
bytes: number;
}
export interface Unused {}`;
const packageOf = (folder: string, types: string) => ({
  [`${folder}/package.json`]: JSON.stringify({
    name: 'troupe',
    exports: { '.': { import: { default: './index.js' }, require: { types: './index.d.ts' } } },
  }),
  [`${folder}/index.d.ts`]: "export { App, serve, type ServeOptions } from './serve.js';",
  [`${folder}/serve.d.ts`]: types,
});
const PROGRAM = "import { serve } from 'troupe';\nserve({ limits: { bytes: 1 } });\nundeclared();";
const FILES = {
  ...packageOf('release', TYPES),
  ...packageOf('former/node_modules/troupe', TYPES),
  ...packageOf(
    'current/node_modules/troupe',
    TYPES.replace('number', 'string').replace('close', 'stop').replace('limits?', 'limits'),
  ),
  'former/program.ts': PROGRAM,
  'current/program.ts': PROGRAM,
  'release/tsconfig.json': JSON.stringify({ compilerOptions: { module: 'nodenext', lib: ['es5'] } }),
};

let cwd: string;
beforeAll(() => {
  cwd = mkdtempSync(join(tmpdir(), 'troupe-released-'));
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  }
});
afterAll(() => rmSync(cwd, { recursive: true, force: true }));

/** Runs `body` with the exports of a file of setup/last-release as `it`. */
function evaluate(file: string, body: string) {
  const program = `import * as it from '${ROOT}/setup/last-release/${file}.mjs';
    import { Declarations } from '${ROOT}/setup/last-release/declarations.mjs';
    const release = process.cwd() + '/release', declarations = new Declarations(release);
    console.log(JSON.stringify(await (async () => { ${body} })()));`;
  return JSON.parse(
    execFileSync(process.execPath, ['--input-type=module', '--eval', program], { cwd, encoding: 'utf8' }),
  );
}

test('the report has what the exports reach, without comments and private members', () => {
  expect(evaluate('types-report', 'return it.typesReport(declarations)').split('\n\n').slice(1)).toEqual([
    'exports of troupe {\n  App\n  ServeOptions\n  serve\n}',
    'class App {\n  close(): void;\n}',
    'interface Limits {\n  bytes: number;\n}',
    'interface ServeOptions {\n  limits?: own.Limits;\n}',
    'function serve(options: ServeOptions): App;\n',
  ]);
});

test('a removed member, a required option and a changed type are differences, and a former error is not', () => {
  const [exports, program] = evaluate(
    'compile',
    `(await import('node:fs')).writeFileSync('current/exports.ts', it.exportsProgram(release, declarations));
    return it.compareTypes('${ROOT}', release, ['former', 'current'], ['exports.ts', 'program.ts']);`,
  );
  expect(exports.difference).toMatch(/"close".*App.*"limits".*ServeOptions/s);
  expect(program.difference).toMatch(/^program.ts\(2,.*'number' is not assignable.*\n> serve.*$/);
});

test('a difference fails unless it is listed as corrected, and so does an entry without a difference', () => {
  const { passed, failures } = evaluate(
    'verdict',
    `const results = [{ name: 'same' }, { name: 'stale' }, { name: 'broken', difference: '' }, { name: 'fixed', difference: '' }];
    return it.verdictOf(results, [{ name: 'fixed' }, { name: 'stale' }, { name: 'gone' }], false);`,
  );
  expect([passed, failures.map((text: string) => text.split('\n')[0])]).toEqual([
    2,
    ['stale', 'broken', 'gone'],
  ]);
});

test('an entry with a difference accepts no other', () => {
  const { failures } = evaluate(
    'verdict',
    `const results = [{ name: 'a', difference: 'is 59' }, { name: 'b', difference: 'is 55' }];
    return it.verdictOf(results, ['a', 'b'].map((name) => ({ name, difference: 'is 59' })), false);`,
  );
  expect(failures).toEqual(['b\nis 55']);
});
