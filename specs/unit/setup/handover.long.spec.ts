// The whole setup in a small fake clone, whose tools are stubs that print their arguments.
import { spawnSync } from 'node:child_process';
import { chmod, cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LONG_TAG, SETUP } from './in-node.ts';

const LOCK = JSON.stringify({ packages: { 'node_modules/typescript': { version: '1.0.0' } } });
const TSC = 'node_modules/typescript/bin/tsc';
const BIOME = 'node_modules/@biomejs/biome/bin/biome';
const JEST = 'node_modules/jest/bin/jest.js';
const NEWER_SERVER = 'node_modules/.cache/nats-server';
const SHOW = 'console.log(JSON.stringify(process.argv.slice(2)));';

let root: string;

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-clone-'));
  await cp(SETUP, join(root, 'setup'), { recursive: true });
  await write({
    'setup/debian.json': '{ "packages": [] }',
    'package-lock.json': LOCK,
    'node_modules/.package-lock.json': LOCK,
    'tsconfig.json': '{}',
    'tsconfig.build.json': '{ "include": ["index.ts", "cli", "lab"] }',
    'package.json': '{ "dependencies": {} }',
    'lab/index.ts': '',
    'index.ts': '',
    'cli/main.ts': '',
    'dist/index.js': '',
    'dist/types/index.d.ts': '',
    'setup/bundle.mjs': `import { mkdirSync, writeFileSync } from 'node:fs';
      export function bundle(root) {
        for (const path of ['bin/main.js', 'lib/index.js', 'web/main.js']) {
          mkdirSync(root + '/dist/' + path.split('/')[0], { recursive: true });
          writeFileSync(root + '/dist/' + path, ${JSON.stringify(`${SHOW} process.exit(5);`)});
        }
      }`,
    'setup/demo-build.mjs': `import { bundle } from './bundle.mjs';
      export const bundleForDemo = (root) => bundle(root) ?? true;`,
    [TSC]: '',
    [BIOME]: '',
    'specs/conformance/c.spec.ts': '',
    'setup/debian-specs.json': '{ "packages": [] }',
    'specs/unit/a.spec.ts': '',
    'specs/system/b.spec.ts': '',
    [NEWER_SERVER]: '#!/bin/sh\necho nats-server: v2.15.1\n',
  });
  await chmod(join(root, NEWER_SERVER), 0o755);
});

afterEach(async () => {
  await rm(root, { recursive: true, force: true });
});

async function write(contents: Record<string, string>): Promise<void> {
  for (const [path, text] of Object.entries(contents)) {
    await mkdir(join(root, path, '..'), { recursive: true });
    await writeFile(join(root, path), text);
  }
}

function bootstrap(...args: string[]): { status: number | null; stdout: string; stderr: string } {
  // The clone's stub programs take precedence over the machine's.
  const env = {
    ...process.env,
    NATS_SERVER: '',
    KUBECTL: 'own',
    CONTAINERD_2: 'own',
    PATH: `${join(root, 'bin')}:${process.env.PATH}`,
  };
  const argv = [join(root, 'setup/bootstrap.mjs'), ...args];
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8', env });
  return { status, stdout, stderr: stderr.replace(/\d+\.\d s/g, '0.0 s') };
}

/**
 * A Jest stub that prints TROUPE_SPEC_SIDE, its folders and its last argument, reports `counts` for each run and exits
 * with `code`.
 */
const jestStub = (counts: object, code: number) => `
  const folders = process.argv.slice(3, process.argv.indexOf('--ci')).map((path) => require('path').basename(path));
  console.log(process.env.TROUPE_SPEC_SIDE, folders.join(), process.argv.at(-1));
  require('node:fs').writeFileSync(process.env.TROUPE_SPEC_COUNTS, ${JSON.stringify(JSON.stringify(counts))});
  process.exit(${code});`;

test('demo compiles once, receives its arguments, and returns its exit code', () => {
  expect(bootstrap('demo', '--keep')).toEqual({
    status: 5,
    stdout: '["demo","--keep"]\n',
    stderr: 'compiling …\ncompiling: done in 0.0 s\n',
  });
  expect(bootstrap('demo')).toEqual({ status: 5, stdout: '["demo"]\n', stderr: '' });
});

test('recompiles after a source file is changed, added or removed', async () => {
  bootstrap('demo');
  await write({ 'cli/added.ts': '' });
  expect(bootstrap('demo').stderr).toContain('compiling');
  await rm(join(root, 'cli/added.ts'));
  expect(bootstrap('demo').stderr).toContain('compiling');
  await write({ 'cli/main.ts': 'export {};' });
  expect(bootstrap('demo').stderr).toContain('compiling');
  expect(bootstrap('demo').stderr).toBe('');
});

test("the demo's build needs no compiler, and does not pass for a whole build", async () => {
  await write({ [TSC]: 'process.exit(2);' });
  expect(bootstrap('demo').status).toBe(5);
  expect(bootstrap('bench').stderr).toContain('compiling: failed');
  await write({ [TSC]: '' });
  expect(bootstrap('bench').stderr).toContain('compiling: done');
  expect(bootstrap('demo').stderr).toBe('');
});

test('prints compile errors and starts nothing', async () => {
  await write({ [TSC]: 'console.log("index.ts(1,1): error"); process.exit(2);' });
  expect(bootstrap('bench')).toEqual({
    status: 1,
    stdout: '',
    stderr:
      'compiling …\ncompiling: failed in 0.0 s\nindex.ts(1,1): error\nthe sources do not compile, see above\n',
  });
});

const PASSING = { passed: 20, failed: 0, skipped: 0, brokenFiles: 0 };

test('`npm test` runs the specs on in-memory adapters and installs no Debian package', async () => {
  await write({ [JEST]: jestStub(PASSING, 0), 'setup/debian.json': 'not read' });
  const { status, stdout } = bootstrap('test', 'a.spec');
  expect([status, stdout]).toEqual([0, 'memory conformance,unit a.spec\n20 passed, 0 failed\n']);
});

test('`npm run test:system` runs the conformance specs on real adapters, and the system specs', async () => {
  await write({ [JEST]: jestStub(PASSING, 0) });
  const { status, stdout } = bootstrap('test:system', 'b.spec');
  expect([status, stdout]).toEqual([0, 'real conformance b.spec\nreal system b.spec\n40 passed, 0 failed\n']);
});

test('long specs run in test:system, and not in test', async () => {
  const show = `console.log(process.env.TROUPE_SPEC_LENGTH, ...process.argv.filter((word) => word.startsWith('--testMatch')));`;
  await write({
    [JEST]: show + jestStub(PASSING, 0),
    'specs/sim/d.long.spec.ts': '',
    'specs/unit/e.spec.ts': `test('e ${LONG_TAG}', () => {});`,
  });
  expect(bootstrap('test').stdout).toContain(
    'short --testMatch=**/*.spec.ts --testMatch=!**/*.long.spec.ts\n',
  );
  const { stdout } = bootstrap('test:system');
  expect(stdout).toContain(
    'long --testMatch=**/specs/sim/d.long.spec.ts --testMatch=**/specs/unit/e.spec.ts\n',
  );
  expect(stdout).toContain('memory sim,unit ');
});

test('test:system runs both sides of a long conformance spec', async () => {
  await write({ [JEST]: jestStub(PASSING, 0), 'specs/conformance/d.long.spec.ts': '' });
  expect(bootstrap('test:system', 'd').stdout).toContain('memory conformance d\nreal conformance d\n');
});

test('`npm run test:core` runs only the selected files, and fails if one does not exist', async () => {
  const show = `console.log(...process.argv.filter((word) => word.startsWith('--testMatch')));`;
  await write({
    [JEST]: show + jestStub(PASSING, 0),
    'specs/system/other.spec.ts': '',
    'setup/selections.json': '{ "core": { "area": ["system/b"] } }',
  });
  expect(bootstrap('test:core').stdout).toBe(
    '--testMatch=**/specs/system/b.spec.ts\nreal system --passWithNoTests\n20 passed, 0 failed\n',
  );
  await rm(join(root, 'specs/system/b.spec.ts'));
  expect(bootstrap('test:core')).toEqual({
    status: 1,
    stdout: '0 passed, 1 failed\n',
    stderr: 'setup/selections.json lists specs/system/b.spec.ts, which does not exist\n',
  });
});

test('long specs run before the real ones', async () => {
  const stub = `const folder = require('path').basename(process.argv[3]);
    console.log(folder, process.argv.find((word) => word.startsWith('--maxWorkers')));
    require('fs').writeFileSync(process.env.TROUPE_SPEC_COUNTS, '${JSON.stringify(PASSING)}');`;
  await write({ [JEST]: stub, 'specs/sim/d.long.spec.ts': '', 'specs/exclusive/e.spec.ts': '' });
  expect(bootstrap('test:system').stdout.split('\n')).toEqual([
    'sim --maxWorkers=2',
    'conformance --maxWorkers=2',
    'exclusive --maxWorkers=1',
    'system --maxWorkers=2',
    '80 passed, 0 failed',
    '',
  ]);
});

test.each(['test', 'test:system'])(
  '`npm run %s` lists the ten files that took the most CPU time',
  async (suite) => {
    const files = Array.from({ length: 12 }, (_, n) => ({
      path: `${n}.spec.ts`,
      cpuMs: n * 1_000,
      wallMs: 500,
    }));
    await rm(join(root, 'specs/conformance'), { recursive: true });
    await write({ [JEST]: jestStub({ ...PASSING, files }, 0) });
    const table = bootstrap(suite).stderr.split('most expensive spec files\n')[1]!;
    expect(table.match(/\d+(?=\.spec)/g)!.join(' ')).toBe('11 10 9 8 7 6 5 4 3 2');
    expect(table).toContain('all files (12)');
  },
);

test('a filter that matches no spec fails', async () => {
  await write({ [JEST]: jestStub({ ...PASSING, passed: 0 }, 0) });
  const { status, stderr } = bootstrap('test', 'typo');
  expect([status, stderr]).toEqual([1, expect.stringContaining('no spec in this suite matches "typo"')]);
});

test('`npm test` reports only the specs, and `npm run check` only types and lint', async () => {
  await write({
    [BIOME]: 'console.log("cli/main.ts lint/style"); process.exit(1);',
    [JEST]: jestStub({ passed: 3, failed: 2, skipped: 0, brokenFiles: 1 }, 1),
  });
  const { status, stdout, stderr } = bootstrap('test');
  expect({ status, last: stdout.trim().split('\n').at(-1) }).toEqual({
    status: 1,
    last: '3 passed, 3 failed',
  });
  expect(stderr).toMatch(/failed in specs\/conformance specs\/unit: 3\n$/);
  expect(bootstrap('check')).toEqual({
    status: 1,
    stdout: '1 passed, 1 failed\n',
    stderr: expect.stringMatching(/cli\/main.ts lint\/style\n.*failed in lint: 1\n$/s),
  });
  await write({ [BIOME]: '', [TSC]: 'process.exit(2);' });
  expect(bootstrap('check')).toMatchObject({ status: 1, stderr: expect.stringContaining('failed in types') });
  await write({ [TSC]: '' });
  expect(bootstrap('check')).toMatchObject({ status: 0, stdout: '2 passed, 0 failed\n' });
});

test('an unavailable newer nats-server counts as a failure, and the specs still run', async () => {
  await write({
    [NEWER_SERVER]: '#!/bin/sh\necho nats-server: v2.10.27\n',
    'bin/apt-get': '#!/bin/sh\necho "E: Unable to locate package nats-server"\nexit 100\n',
    [JEST]: jestStub({ passed: 20, failed: 0, skipped: 0, brokenFiles: 0 }, 0),
  });
  await chmod(join(root, 'bin/apt-get'), 0o755);
  const { status, stdout, stderr } = bootstrap('test:system');
  expect({ status, last: stdout.trim().split('\n').at(-1) }).toEqual({
    status: 1,
    last: '40 passed, 1 failed',
  });
  expect(stderr).toMatch(
    /failed in programs for specs of clusters: 1: no newer nats-server \(.+\); name your own in NATS_SERVER\n$/,
  );
});

test.each([
  ['2.15.9', 0, 'fetching nats-server from Debian forky: done'],
  ['2.16.0', 1, 'nats-server 2.16.0 is unknown'],
  ['2.150.0', 1, 'nats-server 2.150.0 is unknown'],
])('a downloaded program must have a tested minor version: %s', async (version, status, text) => {
  const programs = {
    'bin/apt-get': '#!/bin/sh\ntouch nats-server.deb\n',
    'bin/dpkg': `#!/bin/sh\ncp -a '${root}/usr' .\n`,
    'usr/sbin/nats-server': `#!/bin/sh\necho nats-server: v${version}\n`,
  };
  await write({ ...programs, [JEST]: jestStub(PASSING, 0) });
  for (const path of Object.keys(programs)) await chmod(join(root, path), 0o755);
  await rm(join(root, NEWER_SERVER));
  expect(bootstrap('test:system')).toMatchObject({ status, stderr: expect.stringContaining(text) });
});

test('`npm test` fails for a slow short spec, unless it is near the limit or the whole run is slow', async () => {
  const runWith = async (usualMs: number, slowMs: number) => {
    const specs = [...Array(500).fill({ title: 'usual', cpuMs: usualMs }), { title: 'big', cpuMs: slowMs }];
    const files = [{ path: 'a.spec.ts', cpuMs: 0, wallMs: 0, specs }];
    await write({ [JEST]: jestStub({ ...PASSING, files }, 0) });
    const { status, stderr } = bootstrap('test');
    return [status, /^.*: big$/m.exec(stderr)?.[0]];
  };
  expect(await runWith(20, 900)).toEqual([0, undefined]);
  expect(await runWith(20, 1_500)).toEqual([0, 'slow: 0.0 s of CPU time in a.spec.ts: big']);
  expect(await runWith(20, 2_500)).toEqual([1, 'too slow: 0.0 s of CPU time in a.spec.ts: big']);
  expect(await runWith(60, 2_500)).toEqual([0, 'slow: 0.0 s of CPU time in a.spec.ts: big']);
});

test('`--part` runs only the files of that part, and refuses an unknown one', async () => {
  const show = `console.log(...process.argv.filter((word) => word.startsWith('--testMatch')));`;
  await write({ [JEST]: show + jestStub(PASSING, 0), 'specs/system/lab-start.spec.ts': '' });
  expect(bootstrap('test:system', '--part=lab').stdout).toBe(
    '--testMatch=**/specs/system/lab-start.spec.ts\nreal system --passWithNoTests\n20 passed, 0 failed\n',
  );
  const { status, stderr } = bootstrap('test:system', '--part=typo');
  expect([status, stderr]).toEqual([
    1,
    expect.stringContaining('unknown part "typo"; use one of simulation, '),
  ]);
});

test("a whole run and the part nats-version repeat specs on Debian 13's nats-server, and test:core does not", async () => {
  const stable = 'node_modules/.cache/trixie/nats-server';
  await write({
    [JEST]: `console.log('server', process.env.NATS_SERVER || 'default');${jestStub(PASSING, 0)}`,
    [stable]: '#!/bin/sh\necho nats-server: v2.10.27\n',
    'specs/system/serve.spec.ts': '',
    'setup/selections.json': '{ "core": { "area": ["system/serve"] } }',
  });
  await chmod(join(root, stable), 0o755);
  const servers = (...args: string[]) => bootstrap(...args).stdout.match(/(?<=^server ).*/gm);
  expect(servers('test:system')).toEqual(['default', 'default', join(root, stable)]);
  expect(servers('test:system', '--part=nats-version')).toEqual([join(root, stable)]);
  expect(servers('test:core')).toEqual(['default']);
});
