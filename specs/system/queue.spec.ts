// `npm run test:system` and `test:core` in a fake clone with real namespaces. Its Jest runs each spec file as a shell script.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { chmod, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { bootstrap, environment, JEST, NEWER_SERVER, root, write } from '../support/fake-clone.ts';
import { until } from '../support/real-cluster.ts';

const JEST_STUB = `const path = process.argv.find((word) => word.startsWith('--testMatch')).slice('--testMatch=**/'.length);
  const { status } = require('child_process').spawnSync('sh', ['-e', path, ...process.argv.slice(2)], { stdio: 'inherit' });
  const counts = { passed: 2, failed: status === 1 ? 1 : 0, skipped: status === 2 ? 1 : 0, brokenFiles: 0, failures: ['a title'] };
  if (status !== 3) require('fs').writeFileSync(process.env.TROUPE_SPEC_COUNTS, JSON.stringify(counts));
  process.exit(status % 2);`;
/** The directory that jobs share with the test, outside the commit. */
const NOTES = '"$NOTES"';

const git = (...args: string[]) =>
  execFileSync('git', ['-c', 'user.name=spec', '-c', 'user.email=spec@example.invalid', ...args], {
    cwd: root,
    encoding: 'utf8',
  }).trim();

/** Commits the files, and returns the short ID. */
async function commit(files: Record<string, string>): Promise<string> {
  await write(files);
  git('add', '--all');
  git('commit', '--quiet', '--allow-empty', '--no-gpg-sign', '--message=Change');
  return git('rev-parse', '--short=9', 'HEAD');
}

beforeEach(async () => {
  process.env.NOTES = join(root, 'out/notes');
  await write({
    [JEST]: JEST_STUB,
    '.gitignore': 'out\ndist\n.cache\n.troupe-lock\n',
    'out/notes/runs': '',
    'setup/queue/costs.json': '{}',
    'setup/last-release.mjs': 'export const builtRelease = () => {};',
    'setup/gate-machine.mjs':
      'export const [installPackage, cacheImages, runOnGateMachine] = [Date, Date, Date];',
    'setup/conda.mjs': '',
    'specs/support/typescript-hook.cjs': '',
  });
  git('init', '--quiet');
});

const note = (name: string) => readFileSync(join(root, 'out/notes', name), 'utf8');
const lastLine = (text: string) => text.trimEnd().split('\n').at(-1);
const resultsFolder = () => join(root, 'out/system', readdirSync(join(root, 'out/system'))[0]!);
const logOf = (id: string) => readFileSync(join(resultsFolder(), `${id.replace('/', '_')}.1.log`), 'utf8');
const ownCgroups = () =>
  execFileSync('find', ['/sys/fs/cgroup', '-name', 'spec-queue-*'], { encoding: 'utf8' });

function start(...args: string[]) {
  const child = spawn(process.execPath, [join(root, 'setup/bootstrap.mjs'), 'test:system', ...args], {
    env: environment(),
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => {
      output += chunk;
    });
  return { child, ended: once(child, 'close').then(([status]) => ({ status, output })) };
}

test('runs each file with its side, length, containerd and nats-server, and keeps its log', async () => {
  const show = `echo $TROUPE_SPEC_SIDE,$TROUPE_SPEC_LENGTH,$TROUPE_SPEC_CONTAINERD,\${NATS_SERVER##*cache/}`;
  const stable = 'node_modules/.cache/trixie/nats-server';
  delete process.env.TROUPE_SPEC_CONTAINERD;
  const id = await commit({
    [stable]: '#!/bin/sh\necho nats-server: v2.10.27\n',
    'specs/conformance/c.spec.ts': `${show} # [long]`,
    'specs/sim/d.long.spec.ts': show,
    'specs/system/demo.spec.ts': show,
    'specs/system/serve.spec.ts': show,
  });
  await chmod(join(root, stable), 0o755);
  const { status, stdout, stderr } = bootstrap('test:system');
  expect([status, stdout]).toEqual([0, '14 passed, 0 failed\n']);
  expect(lastLine(stderr)).toMatch(new RegExp(`^${id}: 7 files passed, 0 failed and 0 have not run, in `));
  const expected = {
    'conformance/c': 'real,,2,\n',
    'conformance/c@memory': 'memory,long,,\n',
    'sim/d.long': 'memory,long,,\n',
    'system/demo': 'real,,,\n',
    'system/serve': 'real,,2,\n',
    'system/serve@nats-version': 'real,,2,trixie/nats-server\n',
  };
  expect(Object.fromEntries(Object.keys(expected).map((one) => [one, logOf(one)]))).toEqual(expected);
});

test('a file has its own namespaces and /tmp, reaches other computers, and leaves nothing behind', async () => {
  const server = createServer((_request, response) => response.end('reached\n')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const kinds = ['net', 'mnt', 'pid', 'cgroup', 'uts', 'ipc'];
  await commit({
    'specs/system/b.spec.ts': `cd /proc/self/ns; readlink ${kinds.join(' ')} >${NOTES}/namespaces
      curl -s --noproxy '*' http://198.18.0.2:${(server.address() as AddressInfo).port}
      ip link add left-link type bridge; ls /sys/class/net | grep left; touch /tmp/left-file /run/left-file
      truncate -s 8M /tmp/left-disk; losetup --find --show /tmp/left-disk >${NOTES}/device
      setsid sleep 12345 >/dev/null 2>&1 &
      if cd /sys/fs/cgroup/freezer; then mkdir left; echo $! >left/cgroup.procs; echo FROZEN >left/freezer.state; fi 2>/dev/null
      exit 3`,
  });
  const { status } = await start('system/b').ended.finally(() => server.close());
  expect([status, logOf('system/b')]).toEqual([1, 'reached\nleft-link\n']);
  const own = kinds.map((kind) => readlinkSync(`/proc/self/ns/${kind}`));
  expect(
    note('namespaces')
      .match(/\S+/g)!
      .map((one) => own.includes(one)),
  ).toEqual(kinds.map(() => false));
  expect(['/tmp/left-file', '/run/left-file', '/sys/class/net/left-link'].filter(existsSync)).toEqual([]);
  expect(spawnSync('pgrep', ['-f', '^sleep 12345']).status).toBe(1);
  expect(spawnSync('losetup', [note('device').trim()], { encoding: 'utf8' }).stdout).not.toContain(
    'left-disk',
  );
  expect(ownCgroups()).not.toContain('/left');
});

test('counts the CPU time of daemons, and `--record` stores the costs', async () => {
  const burn = 'while (process.cpuUsage().user < 2e6); require("fs").writeFileSync("/tmp/done", "")';
  await commit({
    'specs/system/b.spec.ts': `setsid -f '${process.execPath}' -e '${burn}'; until [ -e /tmp/done ]; do sleep 0.2; done`,
  });
  bootstrap('test:system', 'system/b');
  bootstrap('test:system', '--record');
  const costs = JSON.parse(readFileSync(join(root, 'setup/queue/costs.json'), 'utf8'));
  expect(Object.keys(costs)).toEqual(['system/b']);
  expect(costs['system/b'][1]).toBeGreaterThan(2);
});

test('a later pass does not erase a first failure, and a skipped spec is one', async () => {
  await commit({
    'specs/system/b.spec.ts': `[ ! -e ${NOTES}/mended ] || exit 0; echo evidence | tee /tmp/agent.log; exit 1`,
    'specs/conformance/c.spec.ts': 'exit 2',
  });
  expect(bootstrap('test:system').stderr).toMatch(/evidence\n\d\/2 FAIL system\/b/);
  expect(String(execFileSync('tar', ['-tf', join(resultsFolder(), 'system_b.1.tar')]))).toBe(
    'tmp/agent.log\n',
  );
  await write({ 'out/notes/mended': '' });
  expect(bootstrap('test:system', 'system/b').stderr).toContain('1/1 pass system/b');
  const { status, stdout, stderr } = bootstrap('test:system');
  expect([status, stdout]).toEqual([1, '4 passed, 2 failed\n']);
  expect(stderr).toContain('0 of 2 files to run');
  expect(stderr).toContain(
    'failed in system/b: 1, and passed in 1 of 2 runs (system_b.1.log)\n    a title\n',
  );
  expect(stderr).toContain('failed in conformance/c: 1: 1 skipped, 2 passed');
});

test.each(['SIGINT', 'SIGKILL'] as const)(
  'resumes after %s, and names the file that has not run',
  async (signal) => {
    await commit({
      'specs/system/b.spec.ts': `echo b >>${NOTES}/runs`,
      'specs/conformance/c.spec.ts': `echo c >>${NOTES}/runs`,
      'specs/exclusive/e.spec.ts': `echo e >>${NOTES}/runs; [ -e ${NOTES}/mended ] || sleep 54321`,
    });
    const { child, ended } = start();
    await until('the last file starts', () => note('runs').includes('e') || undefined);
    child.kill(signal);
    expect((await ended).status).not.toBe(0);
    await until(
      'its processes end',
      () => spawnSync('pgrep', ['-f', '^sleep 54321']).status === 1 || undefined,
    );
    expect(bootstrap('test:system', '--summary')).toEqual({
      status: 1,
      stdout: '4 passed, 1 failed\n',
      stderr: expect.stringMatching(
        /not run: exclusive\/e\n\w+: 2 files passed, 0 failed and 1 have not run/,
      ),
    });
    await write({ 'out/notes/mended': '' });
    expect(bootstrap('test:system')).toMatchObject({ status: 0, stdout: '6 passed, 0 failed\n' });
    expect(note('runs').match(/\w/g)!.sort().join('')).toBe('bcee');
    expect(ownCgroups().match(new RegExp(`spec-queue-${child.pid}-`))).toBeNull();
    expect(readdirSync('/tmp').filter((name) => name.startsWith(`spec-queue-${child.pid}-`))).toEqual([]);
  },
);

test('uncommitted changes, a seed and a selection of titles give no result to the commit', async () => {
  const id = await commit({ 'specs/system/b.spec.ts': 'case "$*" in *"-t one title") ;; *) exit 1;; esac' });
  expect(bootstrap('test:system', 'system/b', '-t', 'one title').status).toBe(0);
  await write({ 'specs/system/b.spec.ts': '' });
  expect(lastLine(bootstrap('test:system').stderr)).toContain(
    `${id} with uncommitted changes: 2 files passed`,
  );
  git('checkout', '--', 'specs');
  process.env.SEED = '7';
  bootstrap('test:system');
  delete process.env.SEED;
  expect(lastLine(bootstrap('test:system', '--summary').stderr)).toContain(`${id}: 0 files passed`);
});

test('keeps no result once the checkout has changed during a run', async () => {
  await commit({ 'specs/system/b.spec.ts': 'echo mended >index.ts' });
  expect(bootstrap('test:system', 'system/b').stderr).toContain('the checkout has changed');
  git('checkout', '--', 'index.ts');
  expect(bootstrap('test:system', '--summary').stderr).toContain('0 files passed');
});

test('refuses a second run of a commit, and a summary leaves the clone of the first', async () => {
  const id = await commit({
    'specs/system/b.spec.ts': `touch left-over; pwd >${NOTES}/runs; while [ -e ${NOTES}/waits ]; do sleep 0.1; done`,
  });
  bootstrap('test:system', `--commit=${id}`);
  await write({ 'out/notes/waits': '', 'out/notes/runs': '' });
  const { ended } = start(`--commit=${id}`, 'system/b');
  const clone = await until('the file starts', () => note('runs').trim() || undefined);
  expect(bootstrap('test:system').stderr).toContain('another run is writing to ');
  expect(bootstrap('test:system', `--commit=${id}`, '--summary').stderr).toContain(`${id}: 2 files passed`);
  expect(existsSync(clone)).toBe(true);
  await rm(join(root, 'out/notes/waits'));
  expect([(await ended).status, existsSync(clone)]).toEqual([0, false]);
});

test('`--commit` runs a frozen clone, which it removes once every file has a result', async () => {
  const id = await commit({ 'specs/system/b.spec.ts': `pwd >${NOTES}/clone` });
  await commit({ 'specs/system/b.spec.ts': 'exit 1' });
  await write({ 'specs/conformance/c.spec.ts': 'exit 1' });
  expect(bootstrap('test:system', `--commit=${id}`, 'system/b').status).toBe(0);
  const clone = note('clone').trim();
  expect([clone === root, existsSync(clone)]).toEqual([false, true]);
  const { status, stderr } = bootstrap('test:system', '--commit', id);
  expect(stderr).toContain('1 of 2 files to run');
  expect([status, lastLine(stderr), existsSync(clone)]).toEqual([
    0,
    expect.stringContaining(`${id}: 2 files passed`),
    false,
  ]);
  expect(bootstrap('test:system', `--commit=${id}`, '--summary').status).toBe(0);
  expect(existsSync(join(resultsFolder(), 'checkout'))).toBe(false);
});

test('selects by area and shard, and refuses what selects nothing', async () => {
  await commit({ 'specs/system/lab-start.spec.ts': '' });
  const ran = (...args: string[]) => bootstrap('test:system', ...args).stderr.match(/(?<=pass )\S+/g);
  expect([...ran('--shard=1/2')!, ...ran('--shard=2/2')!].sort()).toEqual([
    'conformance/c',
    'system/b',
    'system/lab-start',
  ]);
  expect(ran('--area=lab')).toEqual(['system/lab-start']);
  const refusals = {
    '--area=typo': 'unknown area "typo"; use one of simulation, ',
    '--shard=3/2': '"3/2" is no shard',
    '--commit=typo': '"typo" is no commit',
    '--sumary': '--sumary would go to Jest, which needs a filter or an area beside it\nusage: ',
    '--area=docker': 'no spec file of this suite is in that area or shard',
    typo: 'no spec file in this suite matches "typo"',
  };
  for (const [word, text] of Object.entries(refusals))
    expect(bootstrap('test:system', word)).toMatchObject({
      status: 1,
      stderr: expect.stringContaining(text),
    });
});

test('`test:core` runs only the selected files, each time, and fails if one does not exist', async () => {
  await write({
    'specs/system/serve.spec.ts': `echo young=$YOUNG >>${NOTES}/runs`,
    'setup/selections.json': '{ "core": { "area": ["system/serve"] } }',
  });
  for (let run = 0; run < 2; run += 1) expect(bootstrap('test:core').stdout).toBe('2 passed, 0 failed\n');
  expect(note('runs')).toBe('young=1\nyoung=1\n');
  await rm(join(root, 'specs/system/serve.spec.ts'));
  expect(bootstrap('test:core')).toEqual({
    status: 1,
    stdout: '0 passed, 1 failed\n',
    stderr: 'setup/selections.json lists specs/system/serve.spec.ts, which does not exist\n',
  });
});

test.each([
  ['2.15.9', 0, 'fetching nats-server from Debian forky: done'],
  ['2.16.0', 1, 'nats-server 2.16.0 is unknown'],
  ['2.150.0', 1, 'nats-server 2.150.0 is unknown'],
  ['', 1, 'name your own in NATS_SERVER'],
])('a downloaded nats-server must have a tested minor version: "%s"', async (version, status, text) => {
  const programs = {
    'bin/apt-get': version
      ? '#!/bin/sh\ntouch nats-server.deb\n'
      : '#!/bin/sh\necho "E: no package"\nexit 100\n',
    'bin/dpkg': `#!/bin/sh\ncp -a '${root}/usr' .\n`,
    'usr/sbin/nats-server': `#!/bin/sh\necho nats-server: v${version}\n`,
  };
  await commit(programs);
  for (const path of Object.keys(programs)) await chmod(join(root, path), 0o755);
  await rm(join(root, NEWER_SERVER));
  expect(bootstrap('test:system', 'system/b')).toMatchObject({
    status,
    stderr: expect.stringContaining(text),
  });
});
