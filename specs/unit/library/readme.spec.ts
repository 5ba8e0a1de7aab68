// Compiles and runs the programs in the documentation, unmodified.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { transformSync } from '@swc/core';

const ROOT = resolve(import.meta.dirname, '../../..');

/** The TypeScript blocks of a document, in order. */
function programsOf(document: string): string[] {
  const text = readFileSync(join(ROOT, document), 'utf8');
  return [...text.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, program]) => program!);
}

function run(program: string, args: readonly string[], cwd: string): Promise<string> {
  return new Promise((done, fail) => {
    execFile(program, args, { cwd, timeout: 60_000 }, (error, stdout, stderr) => {
      if (error) fail(new Error(`${program} ${args.join(' ')}\n${stdout}${stderr}`, { cause: error }));
      else done(stdout);
    });
  });
}

let folder: string;

beforeAll(async () => {
  folder = mkdtempSync(join(ROOT, 'node_modules', '.readme-'));
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const dist = join(folder, 'troupe');
  const options = [
    '-p',
    'tsconfig.build.json',
    '--declarationDir',
    dist,
    '--outDir',
    dist,
    '--incremental',
    'false',
    '--sourceMap',
    'false',
  ];
  await run(process.execPath, [compiler, ...options], ROOT);
  await run(
    'cp',
    ['actors/node/drivers/runtime/cri.proto', join(dist, 'actors/node/drivers/runtime/')],
    ROOT,
  );
  await run(
    'cp',
    ['actors/node/drivers/runtime/containerd-events.proto', join(dist, 'actors/node/drivers/runtime/')],
    ROOT,
  );
  const tsconfig = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions: { paths: { troupe: ['./troupe/index.d.ts'] }, skipLibCheck: true, types: ['node'] },
    include: ['*.ts'],
  };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(tsconfig));
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test.each([
  [
    'README.md',
    ['web 10.244.', 'dev.troupe.pod.deleting pods.default.web', 'dev.troupe.pod.deleted pods.default.web'],
  ],
  ['docs/guides/embedding.md', ['Succeeded']],
  [
    'docs/guides/services.md',
    ['EndpointSlice of web: its pod takes connections', '"ip":"192.0.2.7","ipMode":"VIP"'],
  ],
  ['docs/guides/volumes.md', ['web has data-8gi: {"storage":"8Gi"}']],
  ['docs/guides/pods.md', ['listening', 'uname ran', 'exit code 3']],
])('the program in %s compiles, runs and prints the expected output', async (document, expected) => {
  const programs = programsOf(document);
  // All are compiled. The later programs of the embedding guide run in system/embedded-api.spec.ts.
  expect(programs).toHaveLength({ 'README.md': 2, 'docs/guides/embedding.md': 7 }[document] ?? 1);
  const name = document.replace(/\W/g, '-');
  for (const [index, text] of programs.entries()) writeFileSync(join(folder, `${name}-${index}.ts`), text);
  await run(process.execPath, [join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', folder], folder);
  const { code } = transformSync(programs[0]!.replace("'troupe'", "'./troupe/index.js'"), {
    jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
  });
  writeFileSync(join(folder, `${name}.mjs`), code);
  const printed = await run(process.execPath, [`${name}.mjs`], folder);
  for (const line of expected) expect(printed).toContain(line);
});
