// Clusters in containers, which are imitated by namespaces: on one volume, and on different volumes at one path.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { startCluster, startNatsServer } from '../../index.ts';
import { openLocks } from '../../messaging/nats-server/pipe-lock.ts';
import { withDescendants } from '../../messaging/system/processes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { MAIN, troupe } from '../support/real-cluster.ts';

const IN_USE = 'is in use by another cluster, in another container';
const UP = 'up --detach --runtime simulated --wait 180s';

let root: string;
let directory: string;
let removals: (() => Promise<unknown>)[];

beforeEach(() => {
  root = mkdtempSync('/tmp/troupe-spec-');
  mkdirSync(`${root}/volume`);
  directory = `${root}/volume/dev`;
  removals = [];
});
afterEach(async () => {
  for (const remove of removals.reverse()) await remove();
  rmSync(root, { recursive: true });
});

/** It has its own network, mounts and PIDs, and the cgroups of this computer. */
async function startContainer(setup = ':', main = MAIN) {
  const boot = `ip link set lo up; mount -t tmpfs tmpfs /run; touch /run/.containerenv; ${setup}; echo; cat; :`;
  const child = spawn('unshare', ['--net', '--pid', '--mount-proc', '--kill-child', 'sh', '-ec', boot]);
  const exited = once(child, 'exit');
  await once(child.stdout, 'data');
  const enter = ['-t', String(withDescendants([child.pid!])[1]), '-m', '-n', '-p', 'sh', '-ec'];
  const run = async (script: string) =>
    (await runProgram('nsenter', [...enter, `exec 2>&1; ${script}`], '', 240_000)).stdout;
  const kill = () => {
    child.stdin.end();
    return exited;
  };
  removals.push(kill);
  const command = `'${process.execPath}' '${main}'`;
  return {
    run,
    kill,
    troupe: (args: string) => run(`${command} ${args} --directory ${directory}`),
    client: (args: string) => run(`${command} --context-file ${directory}/context.json ${args}`),
  };
}

test('a second container is refused for as long as the store is written, and then takes over', async () => {
  const [first, second] = [await startContainer(), await startContainer()];
  expect(await first.troupe(UP)).toContain('is up');
  await first.client('create configmap kept');
  await first.client(`backup ${root}/backup`);
  const commands = [UP, 'node', 'node join', `restore --yes ${root}/backup`, 'stop', 'down --yes'];
  const expectRefusals = async () =>
    expect(await Promise.all(commands.map(second.troupe))).toEqual(
      commands.map(() => expect.stringContaining(IN_USE)),
    );
  await expectRefusals();
  for (const { pid } of roleProcesses(directory)) process.kill(pid, 'SIGKILL');
  await expectRefusals();
  await first.kill();
  expect(await second.troupe(UP)).toContain('is up');
  expect(await second.client('get configmaps')).toContain('kept');
  await second.troupe('stop');
  expect(await second.run(`find ${directory} -name '*.lock'`)).toBe('');
  await second.troupe('down --yes');
  expect(existsSync(directory)).toBe(false);
}, 300_000);

test('a running container of the last release is not joined, and a killed one is replaced', async () => {
  const release = String(
    execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
  ).trim();
  const [old, next] = [await startContainer(':', `${release}/dist/bin/main.js`), await startContainer()];
  expect(await old.troupe(UP)).toContain('is up');
  for (const command of [UP, 'down --yes']) expect(await next.troupe(command)).toContain(IN_USE);
  await old.kill();
  expect(await next.troupe(UP)).toContain('is up');
}, 300_000);

test('an embedded cluster holds the lock until it is closed', async () => {
  const cluster = await startCluster({ nats: 'embedded', directory });
  removals.push(() => cluster.close());
  expect(await (await startContainer()).troupe('down --yes')).toContain(IN_USE);
  await cluster.close();
  expect(readdirSync(directory).filter((name) => name.endsWith('.lock'))).toEqual([]);
}, 120_000);

test('the directory of a running cluster can be copied, and the copy is not locked', async () => {
  await using _cluster = await startCluster({ nats: 'embedded', directory });
  await cp(directory, `${root}/copy`, { recursive: true, filter: (path) => !path.endsWith('/jetstream') });
  expect(openLocks(directory)).toHaveLength(2);
  expect(openLocks(`${root}/copy`)).toEqual([]);
}, 120_000);

test('a pipe is the lock where flock has no effect', async () => {
  const first = await startContainer('mount --bind /bin/true "$(command -v flock)"');
  expect(await first.troupe(UP)).toContain('is up');
  expect(await (await startContainer()).troupe('down --yes')).toContain(`${directory} ${IN_USE}`);
}, 300_000);

test('concurrent starts on one store run one nats-server', async () => {
  const starts = await Promise.allSettled([1, 2, 3].map(() => startNatsServer({ directory })));
  const servers = starts.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
  removals.push(...servers.map((server) => () => server.stop()));
  expect(new Set(servers.map(({ pid }) => pid)).size).toBe(1);
}, 60_000);

test('a cluster at the same path as that of a container leaves its processes and cgroups alone', async () => {
  mkdirSync(`${root}/other`);
  const uplink =
    'ip link add up0 type bridge; ip address add 192.0.2.1/24 dev up0; ip link set up0 up; ip route add default dev up0';
  // The queue hides the root cgroup, by which Troupe knows that it shares the computer. This sysctl tells the same.
  const shares = 'mount -t tmpfs tmpfs /proc/sys/net/core; touch /proc/sys/net/core/netdev_max_backlog';
  const sign = existsSync('/sys/fs/cgroup/memory/release_agent') ? ':' : shares;
  const inner = await startContainer(`mount --bind ${root}/other ${root}/volume; ${uplink}; ${sign}`);
  const up =
    'up --detach --wait 180s --system-reserved memory=100Mi --registry-mirror _default=http://127.0.0.1:1';
  const outer = (args: string) => troupe([...args.split(' '), '--directory', directory]);
  removals.push(
    () => inner.troupe('down --yes'),
    () => outer('down --yes'),
  );
  expect(await inner.troupe(up)).toContain('is up');
  const { cgroupRoot } = JSON.parse(await inner.run(`cat ${directory}/up.json`));
  const state = () =>
    inner.run(
      `grep -ls 'volume/de[v]' /proc/[0-9]*/cmdline || :; find /sys/fs/cgroup -maxdepth 2 -path '*${cgroupRoot}'`,
    );
  const before = await state();
  expect(before).toContain(cgroupRoot);
  expect((await outer('down --yes')).stdout).toContain('is not up');
  expect((await outer(up)).stdout).toContain('is up');
  expect((await outer('down --yes')).stdout).toContain('is down');
  expect((await state()).split('\n')).toEqual(expect.arrayContaining(before.split('\n')));
}, 300_000);
