// Checks the computer itself: Node.js version, privileges, packages, kernel features, control groups and disk space.
import { readFileSync } from 'node:fs';
import { HIDE_UNIFIED_TRIAL } from '../../actors/node/drivers/runtime/cgroups/hybrid-cgroups.ts';
import { visibleMounts } from '../../actors/node/drivers/runtime/mount-table.ts';
import { type Check, type ComputerProbe, missing, ok, warning } from '../../daemon/checks/check.ts';
import { packageFile } from '../../messaging/system/index.ts';

const MIN_NODE_VERSION = [20, 11] as const;
/** Bit numbers of the capabilities that are required to create containers. */
const CAPABILITIES: Readonly<Record<string, number>> = {
  CAP_CHOWN: 0,
  CAP_DAC_OVERRIDE: 1,
  CAP_KILL: 5,
  CAP_SETUID: 7,
  CAP_NET_ADMIN: 12,
  CAP_SYS_CHROOT: 18,
  CAP_SYS_ADMIN: 21,
  CAP_MKNOD: 27,
};
const GIB = 1024 ** 3;
const MIN_FREE_BYTES = GIB / 2;
const RECOMMENDED_FREE_BYTES = 2 * GIB;

export interface MachineInput {
  readonly nodeVersion: string;
  readonly uid: number | undefined;
  /** The state directory. */
  readonly directory: string;
}

export async function computerChecks(probe: ComputerProbe, input: MachineInput): Promise<Check[]> {
  const checks = [nodeCheck(input.nodeVersion), await privilegeCheck(probe, input.uid)];
  checks.push(...(await packageChecks(probe)));
  checks.push(
    await cgroupCheck(probe, input.uid === 0),
    ...(await kernelChecks(probe)),
    await diskCheck(probe, input.directory),
  );
  return checks;
}

export function nodeCheck(version: string): Check {
  const [major = 0, minor = 0] = version.replace(/^v/, '').split('.').map(Number);
  const [minMajor, minMinor] = MIN_NODE_VERSION;
  const isSupported = major > minMajor || (major === minMajor && minor >= minMinor);
  if (isSupported) return ok('node', version);
  return missing('node', `${version} is too old`, `install Node.js ${MIN_NODE_VERSION.join('.')} or newer`);
}

async function privilegeCheck(probe: ComputerProbe, uid: number | undefined): Promise<Check> {
  const fix = 'run as root, or use troupe up --runtime simulated';
  if (uid !== 0) return missing('root', `running as uid ${uid}`, fix);
  const status = (await probe.read('/proc/self/status')) ?? '';
  const bits = BigInt(`0x${/^CapEff:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? '0'}`);
  const lacking = Object.entries(CAPABILITIES).filter(([, bit]) => ((bits >> BigInt(bit)) & 1n) === 0n);
  if (lacking.length === 0) return ok('root', 'all capabilities that containers need');
  return missing(
    'root',
    `without ${lacking.map(([name]) => name).join(', ')}`,
    'give this machine these capabilities',
  );
}

interface PackageRow {
  readonly name: string;
  readonly why: string;
  readonly provides: readonly string[];
  /** The service that the package starts. */
  readonly service?: string;
  /** Only specs and benchmarks need it. */
  readonly development?: boolean;
  /** Pods run without it, so its absence is only a warning. */
  readonly optional?: boolean;
}

/** Reads the list of packages that the setup script installs. */
function packageTable(): PackageRow[] {
  const table = JSON.parse(readFileSync(packageFile('setup/debian.json'), 'utf8')) as {
    packages: PackageRow[];
  };
  return table.packages.filter(({ development }) => !development);
}

async function lackingPrograms(probe: ComputerProbe, { provides }: PackageRow): Promise<string[]> {
  const lacking: string[] = [];
  for (const program of provides) {
    const exists = program.startsWith('/')
      ? ((await probe.mode(program)) ?? 0) & 0o111
      : await probe.program(program);
    if (!exists) lacking.push(program);
  }
  return lacking;
}

export async function missingPackages(probe: ComputerProbe): Promise<(PackageRow & { lacking: string[] })[]> {
  const rows = [];
  for (const row of packageTable()) {
    const lacking = await lackingPrograms(probe, row);
    if (lacking.length > 0 && !(await hasAlternative(probe, row.name))) rows.push({ ...row, lacking });
  }
  return rows;
}

async function packageChecks(probe: ComputerProbe): Promise<Check[]> {
  const found: string[] = [];
  for (const row of packageTable())
    if ((await lackingPrograms(probe, row)).length === 0) found.push(row.name);
  const isDebian = await isDebianFamily(probe);
  const checks = (await missingPackages(probe)).map(({ name, why: reason, lacking, optional }) =>
    (optional ? warning : missing)(
      name,
      `${lacking.join(', ')} not found; purpose: ${reason}`,
      isDebian ? `apt-get install ${name}` : `install this system's equivalent of the Debian package ${name}`,
    ),
  );
  return [ok('packages', found.join(' ')), ...checks];
}

export async function isDebianFamily(probe: ComputerProbe): Promise<boolean> {
  const release = (await probe.read('/etc/os-release')) ?? '';
  return /^ID(_LIKE)?=.*\b(debian|ubuntu)\b/m.test(release) && (await probe.program('apt-get')) !== undefined;
}

/** One OCI runtime is enough; the `runtime` check reports whether it works with this containerd. */
async function hasAlternative(probe: ComputerProbe, name: string): Promise<boolean> {
  const other = { crun: 'runc', runc: 'crun' }[name];
  return other !== undefined && (await probe.program(other)) !== undefined;
}

async function cgroupCheck(probe: ComputerProbe, isRoot: boolean): Promise<Check> {
  const mounts = visibleMounts((await probe.read('/proc/self/mountinfo')) ?? '');
  const typeAt = (path: string) => mounts.find(({ point }) => point === `/sys/fs/cgroup${path}`)?.type;
  const v2 = typeAt('') === 'cgroup2';
  const v1 = mounts.some(({ point, type }) => type === 'cgroup' && point.startsWith('/sys/fs/cgroup/'));
  const hybrid = typeAt('/unified') === 'cgroup2';
  const failure = isRoot && (v1 || v2) && (await tryCgroups(probe, v2, hybrid));
  if (failure) return failure;
  if (v2) return ok('cgroups', 'version 2');
  if (!v1)
    return missing('cgroups', 'no control groups below /sys/fs/cgroup', 'mount them, or boot with systemd');
  if (typeAt('/memory') !== 'cgroup')
    return warning(
      'cgroups',
      'version 1 without the memory controller: limits are not enforced',
      'boot with cgroup_enable=memory',
    );
  // crun rejects the hybrid layout, so a private containerd runs in a mount namespace without the version 2 tree.
  const layout = hybrid ? 'version 1 with an idle version 2 tree, hidden from crun' : 'version 1';
  return ok('cgroups', layout);
}

/** Tries what a private containerd needs of the mounts. It changes nothing on the computer. */
async function tryCgroups(
  probe: ComputerProbe,
  isV2: boolean,
  isHybrid: boolean,
): Promise<Check | undefined> {
  const tree = isV2 ? '/sys/fs/cgroup' : '/sys/fs/cgroup/cpu';
  const { stdout: options } = await probe.run('findmnt', ['-nf', '-d', 'backward', '-o', 'OPTIONS', tree]);
  if (/^ro\b/.test(options))
    return missing(
      'cgroups',
      `${tree} is read-only: no pod can start`,
      'mount the control groups read-write',
    );
  if (!isHybrid) return undefined;
  const { exitCode, stderr } = await probe.run('unshare', HIDE_UNIFIED_TRIAL);
  if (exitCode === 0) return undefined;
  const found = `the version 2 tree cannot be hidden from crun: ${stderr.trim().split('\n', 1)[0]}`;
  return missing('cgroups', found, 'boot with systemd.unified_cgroup_hierarchy=1');
}

async function kernelChecks(probe: ComputerProbe): Promise<Check[]> {
  const checks: Check[] = [];
  const systems = (await probe.read('/proc/filesystems')) ?? '';
  if (/\boverlay$/m.test(systems)) checks.push(ok('overlayfs', 'in the kernel'));
  else checks.push(missing('overlayfs', 'the kernel has no overlayfs', 'modprobe overlay'));
  const bridged = (await probe.read('/proc/sys/net/bridge/bridge-nf-call-iptables'))?.trim();
  if (bridged === '1') checks.push(ok('bridge-nf', 'bridged packets pass the packet filter'));
  else {
    const fix = 'modprobe br_netfilter && sysctl -w net.bridge.bridge-nf-call-iptables=1';
    checks.push(warning('bridge-nf', 'pods on the same node cannot reach each other through Services', fix));
  }
  const forward = (await probe.read('/proc/sys/net/ipv4/ip_forward'))?.trim();
  const forwarding = forward === '1' ? 'on' : 'off; troupe up enables it and troupe down restores it';
  checks.push(ok('ip_forward', forwarding));
  const { exitCode, stderr } = await probe.run('nft', ['list', 'tables']);
  if (exitCode === 0) checks.push(ok('nftables', 'answers'));
  else if (/not permitted|permission denied/i.test(stderr))
    checks.push(missing('nftables', 'permission denied', 'run as root, with CAP_NET_ADMIN'));
  else if (exitCode !== 127) checks.push(missing('nftables', stderr.trim(), 'modprobe nf_tables'));
  checks.push(await ipvsCheck(probe));
  return checks;
}

/** Without IPVS, nftables proxies Services. */
async function ipvsCheck(probe: ComputerProbe): Promise<Check> {
  const isLoaded = (await probe.read('/proc/net/ip_vs')) !== undefined;
  const isModule = isLoaded || (await probe.run('modprobe', ['-n', '-q', 'ip_vs'])).exitCode === 0;
  if (!isModule)
    return ok('ip_vs', 'not in the kernel: Services use nftables, and --proxy-mode ipvs is unavailable');
  const isReady = (await probe.program('ipvsadm')) !== undefined;
  if (!isReady) return ok('ip_vs', 'in the kernel, but ipvsadm is missing: Services use nftables');
  return ok('ip_vs', 'proxies Services for the first node on this machine; other nodes use nftables');
}

export async function diskCheck(probe: ComputerProbe, directory: string): Promise<Check> {
  const free = await probe.freeBytes(directory);
  if (free === undefined) return warning('disk', `free space at ${directory} is not known`);
  const text = `${(free / GIB).toFixed(1)} GiB free at ${directory}`;
  if (free < MIN_FREE_BYTES) return missing('disk', text, 'free some space: images need it');
  return free < RECOMMENDED_FREE_BYTES
    ? warning('disk', text, 'larger images will not fit')
    : ok('disk', text);
}
