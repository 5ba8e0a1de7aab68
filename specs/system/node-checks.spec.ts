// The trials of the machine's checks, on an isolated machine that has the faults.
import { resolve } from 'node:path';
import { type IsolatedMachine, MIRROR, startIsolatedMachine } from '../support/isolated-machine.ts';
import { busybox } from '../support/real-cluster.ts';

const UP = `troupe up -d --wait 200s --registry-mirror _default=${MIRROR}`;
const NODE = `'${process.execPath}'`;
const POD = JSON.stringify(busybox('one', ['sleep', '600']));
const TIMEOUT_MS = 300_000;
let machine: IsolatedMachine;

beforeAll(async () => {
  machine = await startIsolatedMachine();
  await machine.run(`ip link add eth0 type veth peer name far; ip link set far up; ip link set eth0 up
    ip address add 192.168.50.10/24 dev eth0; ip route add default dev eth0
    mkdir l u w o; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay o`);
}, TIMEOUT_MS);

afterAll(() => machine?.remove());

test(
  'on overlayfs a pod runs after a warning, and doctor finds a containerd that hangs',
  async () => {
    try {
      expect(await machine.run(`${UP} --directory o/s 2>&1`)).toMatch(
        /WARNING: overlayfs: .*native snapshotter/,
      );
      expect(await machine.run('ls -A o')).toBe('s');
      const troupe = 'troupe --context-file o/s/context.json';
      await machine.run(`${troupe} apply -f -`, POD);
      await machine.eventually(`${troupe} get pod one | grep Running`);
      expect(await machine.run('troupe doctor --directory o/s')).toMatch(/^ok +dns /m);

      const pid = await machine.run('cat o/s/node/containerd/containerd.pid');
      const hung = await machine.attempt(`kill -STOP ${pid}; troupe doctor --directory o/s`);
      await machine.attempt(`kill -KILL ${pid}`);
      expect(hung.stdout).toMatch(
        new RegExp(`^MISSING +runtime .*did not answer.* fix: kill -KILL ${pid};`, 'm'),
      );
      expect(hung.exitCode).toBe(1);
      await machine.eventually(`${troupe} exec one -- true`);
    } finally {
      await machine.run('troupe down --yes --directory o/s --volumes --grace-period 0');
    }
  },
  TIMEOUT_MS,
);

test(
  'a node that cannot create a cgroup starts with a warning',
  async () => {
    const output = await machine.run(
      'unshare -m sh -e 2>&1',
      `for tree in $(findmnt -nl -t cgroup,cgroup2 -o TARGET); do mount -o remount,bind,ro $tree; done
    trap 'troupe down --yes --directory limited' EXIT
    ${UP} --directory limited`,
    );
    expect(output).toMatch(/cannot create a cgroup in \S+ \(Read-only file system\): no pod can start/);
    expect(await machine.run('ls -A')).not.toMatch(/limited|trial/);
  },
  TIMEOUT_MS,
);

test(
  'startCluster without a logger warns of a full disk and a taken port 53',
  async () => {
    await machine.run(`truncate -s 2G disk.img; mkfs.ext4 -q -m 0 -N 4096 -O ^has_journal disk.img
    mkdir disk; mount -o loop disk.img disk; fallocate -l 1950M disk/photos`);
    const program = `import { createSocket } from 'node:dgram';
    import { startCluster } from '${resolve('dist/index.js')}';
    createSocket('udp4').bind(53).unref();
    const registryMirrors = { _default: '${MIRROR}' };
    const cluster = await startCluster({ runtime: 'containerd', nats: 'memory', directory: 'disk/s', registryMirrors });
    await cluster.close();`;
    const output = await machine.run(`cat > program.mjs; ${NODE} program.mjs 2>&1`, program);
    expect(output.match(/(?<="level":"warn","message":")\w+(?=:)/g)).toEqual(['eviction', 'dns']);
  },
  TIMEOUT_MS,
);

test.each([
  ['0.0.0.0', 'WARNING'],
  ['127.0.0.53', 'ok'],
])(
  'doctor rates a TCP listener at %s:53 as %s',
  async (address, verdict) => {
    const program = `net.createServer().listen(53, '${address}', function () {
    child_process.spawnSync('troupe', ['doctor', '--directory', 'none'], { stdio: 'inherit' });
    this.close();
  })`;
    expect(await machine.run(`${NODE} -e "${program}"`)).toMatch(new RegExp(`^${verdict} +dns `, 'm'));
  },
  TIMEOUT_MS,
);
