// What `troupe doctor` reports to each user of a computer that has none of the programs for containers.

import { runDoctorChecks } from '../../../cli/doctor/doctor.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { IN_DOCKER_VARIABLE } from '../../../drivers/network/in-docker.ts';
import { cachedServerPath } from '../../../messaging/nats-server/binary.ts';
import { systemClock } from '../../../messaging/system/index.ts';

const probe: ComputerProbe = {
  read: async () => undefined,
  list: async () => [],
  program: async () => undefined,
  run: async (program) => ({
    exitCode: program === 'nft' ? 1 : 127,
    stdout: '',
    stderr: 'Operation not permitted',
  }),
  mode: async () => undefined,
  disk: async () => ({ bytes: { capacity: 1024 ** 4, available: 1024 ** 4 } }),
  isPortTaken: async () => false,
};

function doctor(platform: string, uid: number, fix = false, read = probe.read) {
  const { signal } = new AbortController();
  const input = {
    cluster: 'dev',
    directory: '/none',
    env: { NATS_SERVER: '/none' },
    clock: systemClock(),
    signal,
    fix,
  };
  return runDoctorChecks({ ...probe, read }, input, { platform, uid });
}

test.each([
  ['linux', 1000],
  ['darwin', 501],
  ['darwin', 0],
])('on %s, uid %d misses only root and nats-server', async (platform, uid) => {
  expect((await doctor(platform, uid)).filter(({ verdict }) => verdict !== 'ok')).toMatchObject([
    { name: 'root', verdict: 'missing', cure: expect.stringContaining('troupe up --docker') },
    { name: 'nats-server', verdict: 'missing', cure: 'correct or unset NATS_SERVER' },
    { name: 'usable', verdict: 'warning', found: expect.stringMatching(/^only with nats-server/) },
  ]);
});

test('the lack of root does not fail --fix', async () => {
  expect((await doctor('linux', 1000, true)).find(({ name }) => name === 'root')?.verdict).toBe('warning');
});

test('root gets one row for nats-server, no apt-get without apt, and no modprobe for a permission error', async () => {
  const checks = await doctor('linux', 0);
  const fixes = (wanted: string) => checks.filter(({ name }) => name === wanted).map(({ cure }) => cure);
  expect(fixes('nats-server')).toHaveLength(1);
  expect(fixes('nftables')).toEqual([
    "install this system's equivalent of the Debian package nftables",
    'run as root, with CAP_NET_ADMIN',
  ]);
});

test('in Docker, a mounted folder that was deleted is named with the remedy', async () => {
  const mountinfo = `1 0 0:1 / / rw - overlay overlay rw
2 1 8:1 /home/my\\040site//deleted /my\\040site ro - ext4 /dev/sda1 rw
3 1 8:1 /home/data /data rw - ext4 /dev/sda1 rw
4 1 8:1 /volume/file//deleted /var/lib/troupe/subpath rw - ext4 /dev/sda1 rw`;
  const mounts = ['/my site', '/data'].map((path) => ({ local: `/home${path}`, path }));
  process.env[IN_DOCKER_VARIABLE] = JSON.stringify({ mounts });
  const read = async (path: string) => (path.endsWith('mountinfo') ? mountinfo : undefined);
  const checks = await doctor('linux', 0, false, read).finally(() => delete process.env[IN_DOCKER_VARIABLE]);
  expect(checks.filter(({ name }) => name === 'mounts')).toMatchObject([
    {
      verdict: 'warning',
      found: expect.stringMatching(/^\/home\/my site was deleted.* at \/my site$/),
      cure: expect.stringContaining(
        '"troupe stop --directory /none" and "troupe up --detach --directory /none"',
      ),
    },
  ]);
});

test.each([
  [{ HOME: '/h' }, '/h/.cache/troupe/nats-server'],
  [{ HOME: '/h', XDG_CACHE_HOME: '/c' }, '/c/troupe/nats-server'],
  [{ HOME: '/h', XDG_CACHE_HOME: 'relative' }, '/h/.cache/troupe/nats-server'],
  [{}, undefined],
])('with %j, the cached nats-server is %s', (env, path) => {
  expect(cachedServerPath(env)).toBe(path);
});
