// Plants a violation for each check of tidy.spec.ts, next to similar code that is allowed.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseSources } from '../support/tidy/cache.ts';
import * as checks from '../support/tidy/checks.ts';
import { parseSource } from '../support/tidy/source.ts';

const tree = (files: Record<string, string>) =>
  Object.entries(files).map(([path, text]) => parseSource(path, text));

test('cached sources equal parsed ones after an edit, a move and a torn write', () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-tidy-'));
  const cache = join(directory, 'cache.json');
  const expectParsed = (path: string, text: string) =>
    expect(parseSources([{ path, text }], cache)).toEqual([parseSource(path, text)]);
  try {
    expectParsed('app/a.ts', "import './b.ts';");
    expectParsed('app/a.ts', "import './b.ts';");
    expectParsed('app/a.ts', "import './c.ts';");
    expectParsed('cli/a.ts', "import './c.ts';");
    writeFileSync(cache, '{"');
    expectParsed('cli/a.ts', "import './c.ts';");
  } finally {
    rmSync(directory, { recursive: true });
  }
});

describe('layers', () => {
  const LAYERS = ['app/core', 'app', 'cli|bench'];
  const VALID = {
    'app/core/a.ts': '',
    'app/b.ts': "import './core/a.ts';",
    'cli/c.ts': "import '../app/b.ts';",
  };

  test('allows imports of earlier layers', () => {
    expect(checks.layerViolations(tree(VALID), LAYERS)).toEqual([]);
  });

  test.each([
    "import { b } from '../b.ts';",
    "import type { B } from '../b.ts';",
    "export * from '../b.ts';",
    "export { b } from '../b.ts';",
    "const load = () => import('../b.ts');",
    "type B = import('../b.ts').B;",
  ])('reports a later layer in %s', (code) => {
    expect(checks.layerViolations(tree({ ...VALID, 'app/core/a.ts': code }), LAYERS)).toEqual([
      'app/core/a.ts:1: imports app/b.ts from a later layer',
    ]);
  });

  test('resolves an import of the package name to index.ts', () => {
    const sources = tree({ 'app/a.ts': "import 'troupe';", 'index.ts': '' });
    expect(checks.layerViolations(sources, ['app', 'index'])).toEqual([
      'app/a.ts:1: imports index.ts from a later layer',
    ]);
  });

  test('reports a folder that is not listed, and a listed folder that does not exist', () => {
    expect(checks.layerViolations(tree({ ...VALID, 'new/d.ts': '' }), [...LAYERS, 'old'])).toEqual([
      'new/d.ts: belongs to no layer',
      'old: has no files',
    ]);
  });
});

describe('dead files', () => {
  test('reports a file that is mentioned only in comments and strings', () => {
    const main = `import './used.ts';\n// import './status.ts';\nconst text = "from './status.ts'";`;
    const sources = tree({
      'main.ts': main,
      'used.ts': "import('./lazy.ts');",
      'lazy.ts': '',
      'status.ts': '',
    });
    expect(checks.deadFiles(sources, ['main.ts'])).toEqual(['status.ts: no entry point imports it']);
  });

  test('reports files that import only each other, and a missing entry point', () => {
    const sources = tree({ 'a.ts': "import './b.ts';", 'b.ts': "import './a.ts';" });
    expect(checks.deadFiles(sources, ['main.ts'])).toEqual([
      'main.ts: no such entry point',
      'a.ts: no entry point imports it',
      'b.ts: no entry point imports it',
    ]);
  });
});

test('reports what specs import through a fixture, unless the allowed folder imports it too', () => {
  const sources = tree({
    'core/a.ts': "import '../base/b.ts';",
    'base/b.ts': '',
    'app/c.ts': '',
    'specs/core/a.spec.ts': "import '../../core/a.ts'; import '../../base/b.ts'; import '../fixture.ts';",
    'specs/fixture.ts': "import type { C } from '../app/c.ts';\nimport 'xstate';",
    'specs/app/c.spec.ts': "import '../../app/c.ts';",
  });
  expect(checks.extraDependencies(sources, 'specs/core', ['core'])).toEqual([
    'specs/fixture.ts:1: imports app/c.ts',
    'specs/fixture.ts:2: imports xstate',
  ]);
});

test('reports what an entry point loads from beyond its boundary, but not types or import()', () => {
  const sources = tree({
    'main.ts':
      "import './a.ts'; import './far/used.ts'; import type {} from './far/type.ts'; import('./far/lazy.ts');",
    'a.ts': "export * from './far/b.ts';",
    'far/b.ts': "import './c.ts';",
    ...Object.fromEntries(['c', 'used', 'type', 'lazy'].map((name) => [`far/${name}.ts`, ''])),
  });
  expect(checks.boundaryViolations(sources, 'main.ts', /^far\//, ['far/used.ts', 'far/lazy.ts'])).toEqual([
    'a.ts: makes main.ts load far/b.ts',
    'far/lazy.ts: main.ts does not load it',
  ]);
});

test('reports an import cycle through a type, but not a shared dependency', () => {
  const files = { 'a.ts': "import './b.ts'; import './c.ts';", 'b.ts': "import './c.ts';", 'c.ts': '' };
  expect(checks.importCycles(tree(files))).toEqual([]);
  expect(checks.importCycles(tree({ ...files, 'c.ts': "import type { B } from './b.ts';" }))).toEqual([
    'b.ts -> c.ts -> b.ts',
  ]);
});

test('reports a restricted import outside the allowed files', () => {
  const rule = { pattern: /^xstate$/, allowed: ['kernel/', /machine\.ts$/], why: 'no' };
  const code = "import {\n  setup,\n} from 'xstate';";
  const types = "import type { Actor } from 'xstate';";
  const sources = tree({ 'kernel/a.ts': code, 'pod/machine.ts': code, 'pod/b.ts': code, 'pod/c.ts': types });
  expect(checks.restrictedImports(sources, [{ ...rule, allowsTypes: true }])).toEqual([
    'pod/b.ts:1: imports xstate: no',
  ]);
  expect(checks.restrictedImports(sources, [rule])).toHaveLength(2);
});

test.each([
  ['Date.now()', 'Date.now'],
  ['globalThis.Date.now()', 'Date.now'],
  ['new Date()', 'new Date()'],
  ['setTimeout(run, 1)', 'setTimeout()'],
  ["process.stdout.write('')", 'process.stdout'],
  ["test.skip.each([])('', run)", 'test.skip'],
])('reports %s in code, but not in a comment, a string or an allowed file', (code, name) => {
  const pattern = /^(Date\.now|new Date\(\)|setTimeout\(\)|process\.stdout|test\.skip)$/;
  const text = `// ${code}\nconst text = "${code}", epoch = new Date(0);\n${code};`;
  const sources = tree({ 'a.ts': text, 'real/a.ts': text });
  expect(checks.restrictedReferences(sources, [{ pattern, allowed: ['real/'], why: 'no' }])).toEqual([
    `a.ts:3: uses ${name}: no`,
  ]);
});

test.each([
  'function f(\na: number,\n): void {\n}',
  'export default function () {\n\n\n}',
  'const f = async <T>(\na: T,\n) => {\n};',
  'const f = () => [\n1,\n2,\n];',
  'run(function* () {\n\n\n});',
  'class A { constructor() {\n\n\n} }',
  'class A { m() {\n\n\n} }',
  'class A { #m() {\n\n\n} }',
  'const a = { m() {\n\n\n} };',
  'const a = { get m() {\n\n\nreturn 1; } };',
])('measures the function in %j', (code) => {
  const sources = tree({ 'a.ts': `// ${'→😀'.repeat(20)}\n${code}\n\nrun();\n` });
  expect(checks.longFunctions(sources, 3)).toEqual(['a.ts:2: function of 4 lines']);
  expect(checks.longFunctions(sources, 4)).toEqual([]);
});

describe('retry loops', () => {
  const found = (code: string) =>
    checks.handWrittenRetries(tree({ 'a.ts': `async function f() {\n${code}\n}` }));

  test.each([
    'for (let attempt = 0; attempt < 3; attempt += 1) await send();',
    'while (!(await send())) await sleep(backOff(count++, 1, 2));',
    'for (;;) try { return await send(); } catch {}',
    'do { try { await send(); break; } catch {} } while (isOpen);',
  ])('reports %s unless the comment above it gives a reason', (loop) => {
    const message = 'use messaging/retry.ts, or add a comment "Not retry(): REASON"';
    expect(found(loop)).toEqual([`a.ts:2: ${message}`]);
    expect(found(`// Not retry():\n${loop}`)).toEqual([`a.ts:3: ${message}`]);
    expect(found(`// Not retry(): another loop.\nrun();\n${loop}`)).toEqual([`a.ts:4: ${message}`]);
    expect(found(`// Not retry(): it is a watch,\n// which never ends.\n${loop}`)).toEqual([]);
  });

  test.each([
    'for (const item of items) try { return await send(item); } catch {}',
    'for (let attempt = 0; attempt < 3; attempt += 1) draw();',
    'while (isOpen) try { await check(() => { return 1; }); } catch {}',
    'for (;;) try { return await send(); } finally {}',
  ])('allows %s', (loop) => {
    expect(found(loop)).toEqual([]);
  });
});

describe('tests of a message', () => {
  test.each([
    "error.message.endsWith('a')",
    "cause?.message?.includes('a')",
    "(error as Error).message.toLowerCase().startsWith('a')",
    "/a/.test(run.violation?.message ?? '')",
    'PATTERN.exec(String(error))',
    'messageOf(error).match(/a/)',
    'error.message === NOT_FOUND',
    "'not found' !== message",
    'switch (error.message) {}',
  ])('reports %s outside a reader', (code) => {
    expect(checks.messageTests(tree({ 'a.ts': code, 'nats/b.ts': code }), ['nats/'])).toEqual([
      "a.ts:1: test the error's code or details, not its message",
    ]);
  });

  test.each([
    "error.code === 'GONE'",
    '/a/.test(message.subject)',
    'now.message !== last.message',
    "typeof message === 'string'",
    'print(error.message.slice(0, 9))',
  ])('allows %s', (code) => {
    expect(checks.messageTests(tree({ 'a.ts': code }), [])).toEqual([]);
  });
});

describe('untyped values', () => {
  const usesIn = (text: string, maxUses: number) => checks.untypedUses(tree({ 'a.ts': text }), maxUses);

  test.each([
    'let a: any;',
    'run(a as any[]);',
    'type A = Map<string, UntypedObject>;',
    'interface A extends UntypedObject {}',
  ])('requires a reason above %s', (code) => {
    expect(usesIn(`// Runs.\n${code}`, 1)).toEqual(['a.ts:2: untyped without a reason']);
    expect(usesIn(`// Untyped: it is public.\n${code}`, 1)).toEqual([]);
  });

  test('counts each use, but no import, comment or property', () => {
    const other = "import type { UntypedObject } from './b.ts';\n// let a: any;\nAbortSignal.any([]);";
    const text = `${other}\n// biome-ignore lint/suspicious/noExplicitAny: it is public.\nlet a: Map<any, any>;`;
    expect(usesIn(text, 2)).toEqual([]);
    expect(usesIn(text, 1)).toEqual(['2 untyped values; the limit is 1']);
  });

  test.each(['any', 'UntypedObject'])('reports an alias of %s, even with a reason', (type) => {
    expect(usesIn(`// Untyped: it is short.\ntype A = ${type};`, 1)).toEqual([
      'a.ts:2: an alias hides an untyped value',
    ]);
  });
});

test('reports long files and long lines', () => {
  const sources = tree({ 'fits.ts': 'abc;\nabc;\n', 'long.ts': 'a;\nb;\nc;\n', 'wide.ts': 'a;\nabcd;\n' });
  expect(checks.longFiles(sources, 2, 4)).toEqual([
    'long.ts: file of 3 lines',
    'wide.ts:2: line of 5 characters',
  ]);
});

test('reports a file without an opening comment', () => {
  const sources = tree({ 'a.ts': '#!/usr/bin/env node\n// Runs.\n', 'b.ts': 'run();\n// Runs.\n' });
  expect(checks.missingHeaders(sources)).toEqual(['b.ts: no opening comment']);
});

test('reports vague names, but not "handler" or "manager"', () => {
  const sources = tree({
    'pod-utils.ts': '',
    'common/a.ts': '',
    'watch-handler.ts': '',
    'field-manager.ts': '',
  });
  expect(checks.vagueNames(sources)).toEqual(['pod-utils.ts: vague name', 'common/a.ts: vague name']);
});

describe('paths in the documentation', () => {
  const FILES = ['actors/pod/machine.ts', 'specs/unit/pod.spec.ts'];
  const missingIn = (text: string) => checks.missingDocPaths([{ path: 'docs/a.md', text }], FILES);

  test('allows files, folders, Jest filters and words that are not paths', () => {
    const text = '`actors/pod/machine.ts` `actors/pod/` `pod/machine.ts` `npx jest specs/unit/pod` `apps/v1`';
    expect(missingIn(text)).toEqual([]);
  });

  test.each(['actors/pod/gone.ts', 'actors/gone/', 'specs/unit/gone', 'gone.ts'])('reports %s', (path) => {
    expect(missingIn(`Run \`cat ${path}\`.`)).toEqual([`docs/a.md: names ${path}, which does not exist`]);
  });
});

describe('folders with an interface', () => {
  const VALID = {
    'core/index.ts': "export * from './a/one.ts';",
    'core/a/one.ts': "import '../b/two.ts';",
    'core/a/three.ts': '',
    'core/b/two.ts': '',
    'app/main.ts': "import '../core/index.ts';",
  };

  test('reports a cycle of subfolders, although their files form none', () => {
    expect(checks.folderCycles(tree(VALID), 'core')).toEqual([]);
    const sources = tree({ ...VALID, 'core/b/two.ts': "import type { T } from '../a/three.ts';" });
    expect(checks.importCycles(sources)).toEqual([]);
    expect(checks.folderCycles(sources, 'core')).toEqual(['core/a -> core/b -> core/a']);
  });

  test('reports an import that bypasses index.ts', () => {
    expect(checks.deepImports(tree(VALID), 'core')).toEqual([]);
    expect(
      checks.deepImports(tree({ ...VALID, 'app/main.ts': "import '../core/b/two.ts';" }), 'core'),
    ).toEqual(['app/main.ts:1: imports core/b/two.ts instead of core/index.ts']);
  });

  test('reports a forbidden word in code, but not in a comment', () => {
    const sources = tree({ 'core/a.ts': "// 'pods'\n/** 'pods' */\nconst plural = 'pods';" });
    expect(checks.forbiddenCode(sources, /'pods'/)).toEqual(["core/a.ts:3: has 'pods'"]);
  });
});
