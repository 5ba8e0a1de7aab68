// What the processes of the built command load. Loading is most of the time of a start, and unlike a time, it does not
// depend on the computer. To stay within a limit, move what a process needs out of a large module, or use import().
import { execFile } from 'node:child_process';
import {
  chownSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { programPath } from '../../daemon/supervision/roles.ts';
import { condaProgram } from '../support/conda-programs.ts';

const run = promisify(execFile);
const NODE = condaProgram('node-26');
const DIST = join(programPath(), '../..');
const NOBODY = 65_534;

const RECORDER = `if (require('node:worker_threads').isMainThread) process.on('exit', () => {
  const name = process.argv.includes('--supervise') ? 'supervisor' : process.argv[2];
  const loaded = { files: Object.keys(require.cache), builtIn: process.moduleLoadList };
  require('node:fs').writeFileSync(__dirname + '/' + name + '.json', JSON.stringify(loaded));
});`;

let home: string;
beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'troupe-start-up-'));
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

describe('from the start of a cluster to its end', () => {
  const headers: Record<string, string[]> = {};
  beforeAll(async () => {
    const { directory, context } = statePaths(join(home, 'state'));
    writeFileSync(join(home, 'recorder.cjs'), RECORDER);
    const env = { ...process.env, NODE_OPTIONS: `--require ${join(home, 'recorder.cjs')}` };
    const troupe = (...args: string[]) => run(NODE, [programPath(), ...args], { env });
    await troupe('up', '--detach', '--runtime', 'simulated', '--directory', directory);
    try {
      for (const kind of ['ns', 'clusterroles', 'all']) {
        const { stdout } = await troupe('get', kind, '--context-file', context);
        headers[kind] = stdout.split('\n')[0]!.split(/ {2,}/);
      }
      await troupe('get', 'pods', '--context-file', context);
    } finally {
      await troupe('down', '--yes', '--directory', directory);
    }
  }, 120_000);

  test("every command but get of a frequent kind loads the schemas of a cluster's kinds", () => {
    const loadsSchemas = (name: string) =>
      readFileSync(join(home, `${name}.json`), 'utf8').includes('/bin/schemas-');
    expect(['get', 'up', 'host', 'node', 'down'].filter(loadsSchemas)).toEqual([
      'up',
      'host',
      'node',
      'down',
    ]);
    expect(headers).toEqual({
      ns: ['NAME', 'STATUS', 'AGE'],
      clusterroles: ['NAME', 'CREATED AT'],
      all: ['NAME', 'TYPE', 'CLUSTER-IP', 'EXTERNAL-IP', 'PORT(S)', 'AGE'],
    });
  });

  test.each([
    ['get', 10, 1_250],
    ['up', 18, 2_500],
    ['supervisor', 15, 1_200],
    ['host', 115, 6_500],
    ['node', 18, 3_000],
  ])('%s loads at most %d files and %d KiB', (name, maxFiles, maxKib) => {
    const { files, builtIn }: Record<'files' | 'builtIn', string[]> = JSON.parse(
      readFileSync(join(home, `${name}.json`), 'utf8'),
    );
    const kib = files.reduce((sum, file) => sum + statSync(file).size, 0) / 1_024;
    expect(files).toContainEqual(expect.stringContaining(join(DIST, 'bin', name)));
    expect(files.length).toBeLessThanOrEqual(maxFiles);
    expect(kib).toBeLessThanOrEqual(maxKib);
    expect(builtIn.filter((module) => module.includes('undici'))).toEqual([]);
  });
});

test('every chunk of the command runs, and has a value for each export', async () => {
  const program = `const files = (globalThis[Symbol.for('troupe.chunks')] = {});
    const chunks = fs.readdirSync('.').filter((file) => file.endsWith('.cjs'))
      .flatMap((file) => Object.values((files['./' + file] ??= require('./' + file))));
    const unset = chunks.flatMap((chunk) => Object.keys(chunk()).filter((name) => chunk()[name] === undefined));
    JSON.stringify({ count: chunks.length, unset })`;
  const { stdout } = await run(process.execPath, ['--print', program], { cwd: join(DIST, 'bin') });
  const { count, unset } = JSON.parse(stdout);
  expect(count).toBeGreaterThan(100);
  expect(unset).toEqual([]);
}, 60_000);

test.each([process.execPath, NODE])(
  "only the package's owner keeps a compile cache, and a damaged one is replaced, on %s",
  async (node) => {
    const dist = join(mkdtempSync(join(home, 'package-')), 'dist');
    for (const path of ['bin', 'lib/vendor', '../package.json'])
      cpSync(join(DIST, path), join(dist, path), { recursive: true });
    const cache = join(dist, '.compile-cache');
    const help = async (env = {}) =>
      (await run(node, [join(dist, 'bin/main.js'), 'get', '--help'], { env })).stdout;
    const { uid, gid } = statSync(dist);
    chownSync(dist, NOBODY, gid);
    const expected = await help();
    expect(existsSync(cache)).toBe(false);

    chownSync(dist, uid, gid);
    await help({ NODE_DISABLE_COMPILE_CACHE: '1' });
    expect(existsSync(cache)).toBe(false);
    await help();
    expect(statSync(cache).mode & 0o777).toBe(0o700);
    const entries = readdirSync(cache).map((name) => join(cache, name));
    expect(entries.length).toBeGreaterThan(2);
    const inodes = () => entries.map((entry) => statSync(entry).ino);
    const written = inodes();
    await help();
    expect(inodes()).toEqual(written);

    // Releases of Node.js patch V8 without changing the version that it checks.
    const otherRelease = join(dist, '../other-release.cjs');
    writeFileSync(
      otherRelease,
      "Object.defineProperty(process, 'version', { value: process.version + '-1' });",
    );
    await help({ NODE_OPTIONS: `--require ${otherRelease}` });
    expect(readdirSync(cache)).toHaveLength(2 * entries.length);

    for (const entry of entries) writeFileSync(entry, readFileSync(entry).fill(0, 100));
    expect(await help()).toBe(expected);
    for (const entry of entries) expect(readFileSync(entry).subarray(100).some(Boolean)).toBe(true);

    // V8 would accept the cache of a source of the same length.
    const bundle = join(
      dist,
      'bin',
      readdirSync(join(dist, 'bin')).find((name) => /^get-\w+\.cjs$/.test(name))!,
    );
    writeFileSync(bundle, readFileSync(bundle, 'utf8').replace('omit the header row', 'omit the HEADER row'));
    expect(await help()).toContain('omit the HEADER row');
  },
  60_000,
);
