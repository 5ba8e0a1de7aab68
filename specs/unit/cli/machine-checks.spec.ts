// What `doctor`, a start and the demo make of each fault of a fake machine.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { containerProblem } from '../../../cli/demo/demo.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';
import { chooseSnapshotter } from '../../../daemon/checks/disk-checks.ts';
import { computerChecks, startProblems } from '../../../daemon/checks/preflight.ts';
import type { CheckInput, NodeSetup } from '../../../daemon/checks/table.ts';
import { CNI_BIN_DIRS } from '../../../drivers/runtime/containerd/containerd.ts';
import { systemClock } from '../../../messaging/system/index.ts';

const GIB = 1024 ** 3;
const HYBRID = Object.entries({ 'cpu,cpuacct': 'cgroup', memory: 'cgroup', unified: 'cgroup2' })
  .map(([name, type], at) => `${at + 2} 1 0:2 / /sys/fs/cgroup/${name} rw - ${type} ${type} rw`)
  .join('\n');

interface Faults {
  /** By base name. */
  readonly files?: Record<string, string | undefined>;
  readonly absent?: RegExp;
  /** The command lines, with their input, that fail, by default as mount(8) does. */
  readonly failing?: RegExp;
  readonly exitCode?: number;
  readonly ldd?: string;
  /** Of 100 GiB, and of 100 inodes. */
  readonly freeGib?: number;
  readonly freeInodes?: number;
  readonly takenPort?: number;
}

function machine(faults: Faults, setup: NodeSetup = {}): CheckInput {
  const { absent, failing, exitCode = 32, ldd, freeGib = 50, freeInodes = 50 } = faults;
  const files: Record<string, string | undefined> = {
    status: 'CapEff:\tffffffff\n',
    mountinfo: '2 1 0:2 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n',
    'cgroup.controllers': 'cpu memory pids\n',
    filesystems: 'nodev\toverlay\n',
    'bridge-nf-call-iptables': '1\n',
    ...faults.files,
  };
  const probe: ComputerProbe = {
    read: async (path) => files[path.split('/').at(-1)!],
    list: async () => [],
    program: async (name) => (absent?.test(name) ? undefined : name),
    mode: async (path) => (absent?.test(path) ? undefined : 0o755),
    run: async (program, args, input = '') =>
      failing?.test([program, ...args, input].join(' ').trim())
        ? { exitCode, stdout: '', stderr: 'denied\n' }
        : { exitCode: 0, stdout: { nft: '{"nftables":[]}', ldd }[program] ?? '', stderr: '' },
    disk: async () => ({
      bytes: { capacity: 100 * GIB, available: freeGib * GIB },
      inodes: { capacity: 100, available: freeInodes },
    }),
    isPortTaken: async (port) => port === faults.takenPort,
  };
  return { probe, uid: 0, clock: systemClock(), directory: '/none', setup };
}

const NO_CGROUP = /trial-troupe/;
const NOT_LOADED = { 'bridge-nf-call-iptables': undefined };
const NO_OVERLAY = /-t overlay/;

test.each<[string, Faults, string, string, string]>([
  ['no fault', {}, '', '', 'real'],
  ['12% of the disk free', { freeGib: 12 }, '', '', 'real'],
  ['4% of the disk free', { freeGib: 4 }, 'warning eviction', 'warns', 'simulated'],
  ['4% of the inodes free', { freeInodes: 4 }, 'warning eviction', 'warns', 'simulated'],
  ['no overlay', { failing: NO_OVERLAY }, 'warning overlayfs', 'warns', 'real'],
  ['read-only cgroups', { failing: NO_CGROUP }, 'missing cgroups', 'warns', 'simulated'],
  ['hybrid cgroups', { files: { mountinfo: HYBRID } }, '', '', 'real'],
  [
    'a v2 tree that cannot be hidden',
    { files: { mountinfo: HYBRID }, failing: /umount/ },
    'missing cgroups',
    'warns',
    'simulated',
  ],
  [
    'no memory controller',
    { files: { 'cgroup.controllers': 'cpu pids' } },
    'warning cgroups',
    'warns',
    'real',
  ],
  ['no mount namespace', { failing: /^unshare/ }, 'missing namespaces', 'refuses', 'simulated'],
  ['no CAP_MKNOD', { files: { status: 'CapEff:\tf7ffffff' } }, 'missing root', 'warns', 'simulated'],
  ['port 53 taken', { takenPort: 53 }, 'warning dns', 'warns', 'simulated'],
  ['br_netfilter turned off', { files: { 'bridge-nf-call-iptables': '0' } }, '', '', 'real'],
  ['br_netfilter not loaded', { files: NOT_LOADED }, '', '', 'real'],
  ['no br_netfilter', { files: NOT_LOADED, failing: /br_netfilter/ }, 'warning bridge-nf', '', 'real'],
  ['no NFT_FIB_INET', { failing: /table inet(?:(?!table ip ).)* fib /s }, '', '', 'real'],
  ['no NFT_MASQ', { failing: /masquerade/ }, 'missing nftables', 'warns', 'simulated'],
  ['no NF_TABLES_INET', { failing: /table inet/ }, 'warning nftables', 'warns', 'real'],
  ['the CNI plugins in /opt', { absent: /^\/usr.*cni/ }, '', '', 'real'],
  ['no CNI plugins', { absent: /cni/ }, 'missing containernetworking-plugins', 'refuses', 'simulated'],
  ['no portmap', { absent: /portmap/ }, 'missing containernetworking-plugins', 'warns', 'simulated'],
  ['a dynamic busybox', { ldd: 'libc.so.6 => /lib/libc.so.6' }, 'warning busybox-static', '', 'real'],
  ['no registry server', { absent: /docker-registry/ }, 'warning docker-registry', '', 'real'],
])('doctor, a start and the demo agree about a machine with %s', async (_, faults, doctor, start, demo) => {
  const input = machine(faults);
  const failed = (await computerChecks(input)).filter(({ verdict }) => verdict !== 'ok');
  expect({
    doctor: failed.map(({ verdict, name }) => `${verdict} ${name}`).join(),
    start: (await startProblems(input))
      .map(({ refusesStart }) => (refusesStart ? 'refuses' : 'warns'))
      .join(),
    demo: (await containerProblem(input, 'linux')) ? 'simulated' : 'real',
  }).toEqual({ doctor, start, demo });
  expect(failed.filter(({ cure }) => !cure)).toEqual([]);
  expect(await startProblems(machine(faults, { runtime: 'simulated' }))).toEqual([]);
});

test.each<[RegExp, NodeSetup, string, RegExp]>([
  [/fib /, {}, 'missing', /^the kernel lacks CONFIG_NFT_FIB_IPV4: Services do not work, and pods with a Net/],
  [/numgen/, {}, 'missing', /^the kernel lacks CONFIG_NFT_NUMGEN: Services do not work$/],
  [/numgen/, { proxy: { mode: 'ipvs' } }, 'ok', /./],
  [/numgen/, { proxy: { mode: 'auto' } }, 'warning', /CONFIG_NFT_NUMGEN: Services may not work$/],
  [/^nft/, {}, 'missing', /^the kernel lacks CONFIG_NF_TABLES_IPV4: /],
  [
    /peers-0/,
    {},
    'warning',
    /^nft refuses the node's rules \(denied\): pods with a NetworkPolicy cannot start$/,
  ],
])('a kernel that refuses %s is named for what it lacks, with %j', async (failing, setup, verdict, found) => {
  const checks = await computerChecks(machine({ failing }, setup));
  expect(checks.filter(({ name }) => name === 'nftables')).toMatchObject([
    { verdict, found: expect.stringMatching(found) },
  ]);
});

test('doctor has the rows of 0.8.0, in their order', async () => {
  const released =
    'node root packages cgroups overlayfs bridge-nf ip_forward nftables ip_vs disk runtime routes firewall'.split(
      ' ',
    );
  const names = (await computerChecks(machine({}))).map(({ name }) => name);
  expect(names.filter((name) => released.includes(name))).toEqual(released);
});

test("the disk is compared with the node's own thresholds", async () => {
  const [problem] = await startProblems(
    machine({}, { evictionHard: [{ signal: 'nodefs.available', percent: 60 }] }),
  );
  expect(problem?.check.found).toContain(
    '50.00 GiB free, and the threshold of nodefs.available is 60.00 GiB',
  );
});

test.each([
  [0, 'overlayfs'],
  [32, 'native'],
  [1, 'overlayfs'],
])('after a trial with the exit code %i, a new node uses the snapshotter %s', async (exitCode, expected) => {
  expect(await chooseSnapshotter(machine({ failing: NO_OVERLAY, exitCode }).probe, '/none')).toBe(expected);
});

test.each([
  ['', /with runc[^;]*$/, 'warning'],
  ['default_runtime_name = "crun"\nsnapshotter = "overlayfs"', /with crun[^;]*$/, 'missing'],
  ['default_runtime_name = "kata"\nsnapshotter = "zfs"', /the default runtime is kata$/, 'ok'],
])('doctor checks what a node uses that chose runc and adds %j', async (additions, runtime, overlay) => {
  const directory = mkdtempSync('/tmp/troupe-checks-');
  const containerdConfig = `${directory}/more.toml`;
  mkdirSync(`${directory}/node`);
  writeFileSync(`${directory}/node/defaults.json`, '{ "version": 1, "ociRuntime": "runc" }');
  writeFileSync(containerdConfig, `[plugins."io.containerd.grpc.v1.cri".containerd]\n${additions}`);
  const input = { ...machine({ failing: NO_OVERLAY }, { containerdConfig }), directory };
  const checks = await computerChecks(input).finally(() => rmSync(directory, { recursive: true }));
  expect(checks.find(({ name }) => name === 'runtime')?.found).toMatch(runtime);
  expect(checks.find(({ name }) => name === 'overlayfs')?.verdict).toBe(overlay);
});

test('the setup looks for the CNI plugins where the node does', () => {
  const { packages } = JSON.parse(readFileSync('setup/debian.json', 'utf8'));
  expect(packages).toContainEqual(expect.objectContaining({ directories: CNI_BIN_DIRS }));
});
