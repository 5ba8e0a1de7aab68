// Follows the guides to writing actors in one project with the tutorial's settings: saves their files, compiles them
// against the build, and compares what their commands print.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../..');
/** By guide, the number of programs whose output it shows. */
const PROGRAMS = {
  machines: 3,
  '../reference/machines': 1,
  'actor-logs': 2,
  '../reference/actor-logs': 2,
  'actor-messages': 3,
  '../reference/actor-messages': 1,
  streams: 1,
  '../reference/streams': 1,
  explore: 2,
  '../reference/explore': 1,
  http: 0,
  'testing-actors': 0,
  handlers: 0,
  '../reference/presence': 0,
};
const SAVED_FILE = /as `(\S+)`:\n\n```\w+\n(.*?)^```/gms;
const PROGRAM_AND_OUTPUT = /^npx tsc && node (\S+)\n```\n\n```text\n(.*?)```/gms;
const CURL_AND_OUTPUT = /^(curl .*)\n```\n\n```text\n(.*)/gm;

function pairsIn(guide: string, pattern: RegExp): [string, string][] {
  const text = readFileSync(join(ROOT, `docs/guides/${guide}.md`), 'utf8');
  return [...text.matchAll(pattern)].map(([, first, second]) => [first!, second!]);
}

let project: string;
const inProject = () => ({ cwd: project, env: { PATH: process.env.PATH } });
/** Fails if two guides give their files the same name. */
const save = (name: string, text: string) => writeFileSync(join(project, name), text, { flag: 'wx' });

function run(program: string, ...args: string[]): Promise<string> {
  return new Promise((done, fail) => {
    execFile(program, args, inProject(), (error, stdout) => {
      if (error) fail(new Error(`${error.message}\n${stdout}`));
      else done(stdout);
    });
  });
}

jest.setTimeout(180_000);

beforeAll(async () => {
  project = mkdtempSync(join(tmpdir(), 'troupe-guides-'));
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/troupe'));
  for (const name of ['xstate', 'zod', 'react', 'react-dom', '@xstate', '@types', 'typescript', 'vitest']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name));
  }
  mkdirSync(join(project, 'src'));
  save('package.json', '{}');
  save('tsconfig.json', readFileSync(join(ROOT, 'examples/starter/tsconfig.json'), 'utf8'));
  for (const guide of Object.keys(PROGRAMS)) {
    for (const [name, text] of pairsIn(guide, SAVED_FILE)) save(name, text);
  }
  // The guide to HTTP adds these two settings.
  await run(process.execPath, 'node_modules/typescript/bin/tsc', '--lib', 'esnext,dom', '--jsx', 'react-jsx');
});

afterAll(() => rmSync(project, { recursive: true, force: true }));

test.each(Object.entries(PROGRAMS).filter(([, count]) => count > 0))(
  'the programs of %s print what the guide shows',
  async (guide, count) => {
    const programs = pairsIn(guide, PROGRAM_AND_OUTPUT);
    expect(programs).toHaveLength(count);
    for (const [file, shown] of programs) {
      const printed = await run(process.execPath, file);
      const cut = shown.indexOf('…');
      expect(cut < 0 ? printed : `${printed.slice(0, cut)}…\n`).toBe(shown);
    }
  },
);

test('the tests of the guide to testing pass', async () => {
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--globals', '--reporter=json'];
  const report = await run(process.execPath, ...vitest, '--testTimeout=60000', 'trial.test', 'renewal.test');
  expect(JSON.parse(report).numPassedTests).toBe(2);
});

test('the server of the guide to HTTP answers curl as shown, and applies a repeated request once', async () => {
  const onFreePort = ".listen(0, '127.0.0.1', function () { console.log(this.address().port); });";
  save(
    'dist/free-port.mjs',
    readFileSync(join(project, 'dist/web.mjs'), 'utf8').replace(/\.listen\(.*/, onFreePort),
  );
  const server = spawn(process.execPath, ['dist/free-port.mjs'], inProject());
  const exited = once(server, 'exit');
  try {
    const port = Number(String((await once(server.stdout, 'data'))[0]));
    const requests = pairsIn('http', CURL_AND_OUTPUT);
    expect(requests).toHaveLength(3);
    const withoutRevision = (text: string) => text.replace(/"revision":\d+/, '');
    for (const [command, shown] of [requests[0]!, ...requests]) {
      const printed = await run('sh', '-c', command.replace(':3000', `:${port}`));
      expect(withoutRevision(printed)).toBe(withoutRevision(shown));
    }
  } finally {
    server.kill('SIGKILL');
    await exited;
  }
});
