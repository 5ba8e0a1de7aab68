// Checks this process: its version of Node.js, and its privileges.
import { type Check, type ComputerProbe, missing, ok } from './check.ts';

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

export function nodeCheck(version: string): Check {
  const [major = 0, minor = 0] = version.replace(/^v/, '').split('.').map(Number);
  const [minMajor, minMinor] = MIN_NODE_VERSION;
  const isSupported = major > minMajor || (major === minMajor && minor >= minMinor);
  if (isSupported) return ok('node', version);
  return missing('node', `${version} is too old`, `install Node.js ${MIN_NODE_VERSION.join('.')} or newer`);
}

export async function privilegeCheck(probe: ComputerProbe, uid: number | undefined): Promise<Check> {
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
