// Compiles and runs the programs in the documentation, unmodified, against the build.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { transformSync } from '@swc/core';

const ROOT = resolve(import.meta.dirname, '../..');

/** The TypeScript blocks of a document, in order. */
function programsOf(document: string): string[] {
  const text = readFileSync(join(ROOT, document), 'utf8');
  return [...text.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, program]) => program!);
}

function run(program: string, args: readonly string[], cwd: string): Promise<string> {
  return new Promise((done, fail) => {
    execFile(program, args, { cwd }, (error, stdout, stderr) => {
      if (error) fail(new Error(`${program} ${args.join(' ')}\n${stdout}${stderr}`, { cause: error }));
      else done(stdout);
    });
  });
}

const DOCUMENTS: [document: string, expectedOutput: string[], program?: number][] = [
  ['README.md', ['3 pods are ready']],
  ['README.md', ['paid'], 1],
  ['docs/guides/handlers.md', ['4200\nover the daily limit\n800\n3400\n']],
  ['docs/guides/handlers.md', ['refunded\npaid\n70\n'], 1],
  ['docs/guides/handlers.md', ['12 invoices'], 2],
  ['docs/reference/handlers.md', ['shipped 1200']],
  ['docs/reference/presence.md', ['ada: hello\nbob: hi', 'ada has left']],
  ['docs/guides/concepts.md', ['true true false\ntrue\n']],
  ['docs/guides/embedding.md', ['Succeeded']],
  [
    'docs/guides/services.md',
    ['EndpointSlice of web: its pod takes connections', '"ip":"192.0.2.7","ipMode":"VIP"'],
  ],
  ['docs/guides/volumes.md', ['web has data-8gi: {"storage":"8Gi"}']],
  ['docs/guides/pods.md', ['listening', 'uname ran', 'exit code 3']],
];

let folder: string;
const fileOf = (document: string, suffix: string) => join(folder, document.replace(/\W/g, '-') + suffix);

beforeAll(() => {
  folder = mkdtempSync(join(ROOT, 'node_modules', '.readme-'));
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function compile(include: string[], options: object = {}): Promise<void> {
  const paths = {
    troupe: [join(ROOT, 'dist/types/index.d.ts')],
    'troupe/browser': [join(ROOT, 'dist/types/browser/index.d.ts')],
    'troupe/actors': [join(ROOT, 'dist/types/library/actors/index.d.ts')],
  };
  const compilerOptions = { paths, types: ['node'], ...options };
  const tsconfig = { extends: join(ROOT, 'tsconfig.json'), compilerOptions, include };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(tsconfig));
  await run(process.execPath, [join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', folder], folder);
}

test("the examples of the actors' reference compile", async () => {
  const [wallet] = programsOf('docs/guides/actor-messages.md');
  const given = `${wallet}
    const booking = {} as { events: { type: 'pay' } };
    const machine = setup({ types: booking }).createMachine({ initial: 'held', states: { held: {}, paid: {} } });
    const kinds = { Wallet, Booking: defineKind({ kind: 'Booking', machine }) };
    declare global {
      const Wallet: typeof kinds.Wallet, Booking: typeof kinds.Booking;
      const app: import('troupe/actors').App, server: import('node:http').Server;
      function userOf(request: Request): string | undefined;
    }`;
  writeFileSync(join(folder, 'given.mts'), given);
  const programs = programsOf('docs/reference/actors.md');
  expect(programs).not.toEqual([]);
  for (const [index, text] of programs.entries()) writeFileSync(fileOf('actors', `-${index}.mts`), text);
  await compile(['*.mts'], { noUnusedLocals: false });
}, 180_000);

test('all programs compile', async () => {
  for (const [document] of DOCUMENTS) {
    const programs = programsOf(document);
    expect(programs).toHaveLength(
      {
        'docs/guides/embedding.md': 10,
        'README.md': 2,
        'docs/reference/presence.md': 2,
        'docs/guides/handlers.md': 3,
      }[document] ?? 1,
    );
    for (const [index, text] of programs.entries()) writeFileSync(fileOf(document, `-${index}.ts`), text);
  }
  await compile(['*.ts']);
}, 180_000);

// The later programs of the embedding guide run in embedded-api.spec.ts.
test.each(DOCUMENTS)('a program in %s prints %j', async (document, expected, index = 0) => {
  const built = (path: string) => JSON.stringify(pathToFileURL(join(ROOT, 'dist', path)));
  const program = programsOf(document)
    [index]!.replace("'troupe'", built('index.js'))
    .replace("'troupe/browser'", built('browser/index.js'))
    .replace("'troupe/actors'", built('library/actors/index.js'));
  const { code } = transformSync(program, {
    jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
  });
  writeFileSync(fileOf(document, '.mjs'), code);
  const printed = await run(process.execPath, [fileOf(document, '.mjs')], folder);
  for (const line of expected) expect(printed).toContain(line);
});
