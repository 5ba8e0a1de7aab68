// The whole setup in a small fake clone, whose tools are stubs that print their arguments. specs/system/queue.spec.ts
// has the suites that run on the queue.
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { BIOME, bootstrap, JEST, root, TSC, write } from '../../support/fake-clone.ts';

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

test('`npm test` leaves out the long specs', async () => {
  const show = `console.log(process.env.TROUPE_SPEC_LENGTH, ...process.argv.filter((word) => word.startsWith('--testMatch')));`;
  await write({ [JEST]: show + jestStub(PASSING, 0) });
  expect(bootstrap('test').stdout).toContain(
    'short --testMatch=**/*.spec.ts --testMatch=!**/*.long.spec.ts\n',
  );
});

test('`npm test` lists the ten files that took the most CPU time', async () => {
  const files = Array.from({ length: 12 }, (_, n) => ({
    path: `${n}.spec.ts`,
    cpuMs: n * 1_000,
    wallMs: 500,
  }));
  await rm(join(root, 'specs/conformance'), { recursive: true });
  await write({ [JEST]: jestStub({ ...PASSING, files }, 0) });
  const table = bootstrap('test').stderr.split('most expensive spec files\n')[1]!;
  expect(table.match(/\d+(?=\.spec)/g)!.join(' ')).toBe('11 10 9 8 7 6 5 4 3 2');
  expect(table).toContain('all files (12)');
});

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

test('`npm test` lists a slow short spec, and no time decides its exit code', async () => {
  const runWith = async (cpuMs: number) => {
    const specs = [...Array(500).fill({ title: 'usual', cpuMs: 20 }), { title: 'big', cpuMs }];
    const files = [{ path: 'a.spec.ts', cpuMs: 0, wallMs: 0, specs }];
    await write({ [JEST]: jestStub({ ...PASSING, files }, 0) });
    const { status, stderr } = bootstrap('test');
    return [status, /^.*: big$/m.exec(stderr)?.[0]];
  };
  expect(await runWith(900)).toEqual([0, undefined]);
  expect(await runWith(60_000)).toEqual([0, 'slow: 0.0 s of CPU time in a.spec.ts: big']);
});
