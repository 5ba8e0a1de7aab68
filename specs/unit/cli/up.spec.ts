// The pure parts of up, down and doctor: process command lines, registry mirrors, and checks on a fake machine.

import { leftoverChecks, stateDirectoryInCommand } from '../../../cli/doctor/leftovers.ts';
import { socketCheck } from '../../../cli/doctor/socket-check.ts';
import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { commandName, nextStepHints } from '../../../cli/up/summary.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { computerChecks } from '../../../daemon/checks/preflight.ts';
import { nodeCheck } from '../../../daemon/checks/process-checks.ts';
import { nodeResourceNames, statePaths } from '../../../daemon/state/state-directory.ts';
import { roleArguments, roleOfCommandLine } from '../../../daemon/supervision/roles.ts';
import { systemClock } from '../../../messaging/system/index.ts';

const MAIN = '/opt/troupe/dist/cli/main.js';

test.each([
  [['node', MAIN, 'host', '--directory', '/a', '--name', 'h'], 'host'],
  [['/usr/bin/node', MAIN, 'node', '--directory', '/a'], 'node'],
  [['node', MAIN, 'up', '--directory', '/a', '--supervise'], 'up'],
  [['node', ...roleArguments('host', '/a', [])], 'host'],
  // The user's own `up` process only waits for the supervisor.
  [['node', MAIN, 'up', '--directory', '/a'], undefined],
  [['node', MAIN, 'host', '--directory', '/b'], undefined],
  [['vim', MAIN, 'host', '--directory', '/a'], undefined],
  [['node', '/x/other.js', 'host', '--directory', '/a'], undefined],
  [[], undefined],
])('finds the role of the command line %j', (argv, role) => {
  expect(roleOfCommandLine(argv, '/a')).toBe(role);
});

test.each([
  [['/usr/bin/node', MAIN, 'host', '--directory', '/a/b', '--name', 'h'], '/a/b'],
  [['/usr/bin/node', MAIN, 'up', '--directory', '/a'], undefined],
  [['/usr/sbin/nats-server', '--config', '/a/nats/nats-server.conf'], '/a'],
  [['/usr/bin/containerd', '-c', '/a/node/containerd/config.toml'], '/a'],
  [['/usr/bin/containerd-shim-runc-v2', '-address', '/a/node/containerd/containerd.sock'], '/a'],
  [['/usr/bin/containerd', '-c', '/etc/containerd/config.toml'], undefined],
  [['node', ...roleArguments('host', '/a', [])], '/a'],
  [['node', ...roleArguments('node', '/a', [])], '/a'],
])('finds the state directory of the command line %j', (argv, directory) => {
  expect(stateDirectoryInCommand(argv)).toBe(directory);
});

test('reports all nftables tables of a node whose directory was deleted, and no other tables', async () => {
  const tables = ['troupe0123456ab', 'troupe0123456ab-services', 'troupe0123456ab-held', 'troupes', 'mine'];
  const probe = {
    read: async () => undefined,
    list: async () => [],
    run: async (program: string) => ({
      exitCode: 0,
      stdout: program === 'nft' ? tables.map((name) => `table ip ${name}\n`).join('') : '',
      stderr: '',
    }),
  } as unknown as ComputerProbe;
  expect((await leftoverChecks(probe, [])).map(({ cure }) => cure)).toEqual(
    tables.slice(0, 3).map((name) => `nft delete table ip ${name}`),
  );
});

test.each([
  ['/sys/fs/cgroup/NAME/cgroup.events', 'populated 1\nfrozen 0\n', 'ok'],
  ['/sys/fs/cgroup/NAME/cgroup.events', 'populated 0\nfrozen 1\n', 'warning'],
  ['/sys/fs/cgroup/pids/NAME/pids.current', '3\n', 'ok'],
  ['/sys/fs/cgroup/pids/NAME/pids.current', '0\n', 'warning'],
  ['/proc/7/cmdline', 'containerd\0/hidden/node/containerd/config.toml', 'ok'],
])('control groups of another namespace, where %s has %j: %s', async (file, text, verdict) => {
  const name = nodeResourceNames('/hidden').bridge;
  const folders: Record<string, string[]> = {
    '/proc': ['7'],
    '/sys/fs/cgroup': ['pids', name],
    '/sys/fs/cgroup/pids': [name],
  };
  const probe = {
    read: async (path: string) => (path === file.replace('NAME', name) ? text : undefined),
    list: async (path: string) => folders[path] ?? [],
    run: async () => ({ exitCode: 0, stdout: '', stderr: '' }),
  } as unknown as ComputerProbe;
  expect(await leftoverChecks(probe, [])).toMatchObject([{ verdict, found: expect.stringContaining(name) }]);
});

test('parses per-registry mirrors and a default mirror', () => {
  expect(
    parseNodeFlags(
      { registryMirror: ['docker.io=http://127.0.0.1:5000', 'https://mirror.example/a=b'] },
      'up',
    ).registryMirrors,
  ).toEqual({
    'docker.io': 'http://127.0.0.1:5000',
    _default: 'https://mirror.example/a=b',
  });
  expect(() => parseNodeFlags({ registryMirror: ['docker.io'] }, 'up').registryMirrors).toThrow(
    '"docker.io" for "--registry-mirror" flag: use NAME=URL',
  );
  expect(() => parseNodeFlags({ registryMirror: ['../x=http://a'] }, 'up').registryMirrors).toThrow(
    'use NAME=URL',
  );
});

test('names the program the way the user invoked it', () => {
  expect(commandName(['node', '/usr/bin/troupe'], '/home')).toBe('troupe');
  expect(commandName(['node', '/home/me/t/dist/cli/main.js'], '/home/me/t')).toBe('node dist/cli/main.js');
  expect(commandName(['node', '/opt/t/dist/cli/main.js'], '/home/me')).toBe('node /opt/t/dist/cli/main.js');
});

test('requires Node.js 20.11 or newer', () => {
  expect([nodeCheck('v20.11.0').verdict, nodeCheck('v22.0.0').verdict]).toEqual(['ok', 'ok']);
  expect(nodeCheck('v20.10.9')).toEqual({
    name: 'node',
    verdict: 'missing',
    found: 'v20.10.9 is too old',
    cure: 'install Node.js 20.11 or newer',
  });
});

/** A fake machine that has only these files. */
function bareMachine(files: Readonly<Record<string, string>>, freeBytes: number): ComputerProbe {
  return {
    read: async (path) => files[path],
    list: async () => [],
    program: async (name) => (['ip', 'apt-get'].includes(name) ? `/sbin/${name}` : undefined),
    run: async (name) => ({ exitCode: name === 'sh' ? 0 : 127, stdout: '', stderr: '' }),
    mode: async () => undefined,
    disk: async () => ({ bytes: { capacity: freeBytes, available: freeBytes } }),
    isPortTaken: async () => false,
  };
}

test('suggests a fix for each missing requirement on a bare machine', async () => {
  const files = {
    '/etc/os-release': 'ID=debian\n',
    '/proc/self/status': 'CapEff:\t0000000000000000\n',
    '/proc/self/mountinfo': '2 1 0:2 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw\n',
    '/proc/sys/net/ipv4/ip_forward': '0\n',
  };
  const input = { clock: systemClock(), setup: {}, uid: 0, directory: '/var/lib/troupe/dev' };
  const checks = await computerChecks({ ...input, probe: bareMachine(files, 1024 ** 3) });
  const found = new Map(checks.map((check) => [check.name, check]));
  expect(found.get('root')).toMatchObject({ verdict: 'missing' });
  expect(found.get('root')!.found).toContain('without CAP_CHOWN, ');
  expect(found.get('crun')).toMatchObject({ verdict: 'missing', cure: 'apt-get install crun' });
  expect(found.get('restic')).toMatchObject({ verdict: 'warning', cure: 'apt-get install restic' });
  expect(found.get('perl')).toMatchObject({ verdict: 'warning', cure: 'apt-get install perl' });
  expect(found.get('iproute2')).toBeUndefined();
  expect(found.get('cgroups')).toMatchObject({ verdict: 'warning', cure: 'boot with cgroup_enable=memory' });
  expect(found.get('bridge-nf')).toMatchObject({ verdict: 'warning' });
  expect(found.get('ip_forward')).toMatchObject({ verdict: 'ok' });
  expect(found.get('ip_vs')).toMatchObject({
    verdict: 'ok',
    found: 'not in the kernel: Services use nftables, and --proxy-mode ipvs is unavailable',
  });
  expect(found.get('disk')).toMatchObject({
    verdict: 'warning',
    found: '1.0 GiB free at /var/lib/troupe/dev',
  });
  const user = await computerChecks({ ...input, probe: bareMachine(files, 1), uid: 1000 });
  expect(user.find(({ name }) => name === 'root')).toMatchObject({ found: 'running as uid 1000' });
  expect(user.find(({ name }) => name === 'disk')).toMatchObject({ verdict: 'missing' });
});

test('only a host starts with a larger young generation', () => {
  expect(roleArguments('host', '/a', [])[0]).toBe('--max-semi-space-size=32');
  expect(roleArguments('node', '/a', [])[0]).toMatch(/main\.js$/);
});

test('the hint for kubectl quotes a path with a space', () => {
  expect(nextStepHints('troupe', '', statePaths('/my state'), '')).toContain(
    "  export KUBECONFIG='/my state/kubeconfig'; kubectl get services",
  );
});

test.each([
  [66, 'ok', 'short enough'],
  [68, 'warning', 'too long for containerd by 2 bytes'],
  [70, 'missing', 'too long by 4 bytes'],
])('doctor reports a state directory of %i bytes as %s', async (bytes, verdict, text) => {
  expect(await socketCheck('/'.padEnd(bytes, 'a'))).toMatchObject({
    verdict,
    found: expect.stringContaining(text),
  });
});
