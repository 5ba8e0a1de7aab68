// The kernel settings that IPVS mode changes from their usual defaults. The original values are saved in the alias of
// the node's dummy interface, where a restarted agent finds them, and are restored when no longer needed.
import type { Run } from '../real-routes.ts';

const PATHS = {
  /** Lets nftables apply NAT to connections that IPVS routes. */
  conntrack: '/proc/sys/net/ipv4/vs/conntrack',
  /** Reroutes a client that keeps sending to a removed target. */
  expire_nodest_conn: '/proc/sys/net/ipv4/vs/expire_nodest_conn',
  /** Reroutes a client whose session affinity points to a target with weight 0. */
  expire_quiescent_template: '/proc/sys/net/ipv4/vs/expire_quiescent_template',
  /**
   * Answers ARP requests only for addresses on the receiving interface, so that not every node answers for a load
   * balancer IP. It affects the whole computer, so it is enabled only while a Service has such an IP.
   */
  arp_ignore: '/proc/sys/net/ipv4/conf/all/arp_ignore',
} as const;

/** The minimum value of each setting. */
const MIN_VALUES = {
  conntrack: 1,
  expire_nodest_conn: 1,
  expire_quiescent_template: 1,
  arp_ignore: 1,
  /** The idle timeout of TCP connections in seconds, the same as in nf_conntrack. The IPVS default is 900. */
  tcp: 432_000,
} as const;
export type IpvsSetting = keyof typeof MIN_VALUES;
type Values = ReadonlyMap<IpvsSetting, number>;
/** Runs a program; throws when it fails. */
type MustRun = (...command: Parameters<Run>) => Promise<string>;

export const REQUIRED_SETTINGS = [
  'conntrack',
  'expire_nodest_conn',
  'expire_quiescent_template',
  'tcp',
] as const;

const ALIAS = 'before:';

/** Parses the saved original values from the device's `ip link show` output. */
export function parseOriginalValues(link: string): Values {
  const [, text = ''] = new RegExp(`alias ${ALIAS}(.*)`).exec(link) ?? [];
  const pairs = text.matchAll(/(\w+)=(\d+)/g);
  return new Map([...pairs].map(([, name, value]) => [name as IpvsSetting, Number(value)]));
}

/** Raises the given settings to their minimums and restores all others to their original values. */
export async function applyIpvsSettings(
  device: string,
  wanted: readonly IpvsSetting[],
  mustRun: MustRun,
): Promise<void> {
  const original = parseOriginalValues(await mustRun('ip', ['link', 'show', 'dev', device]));
  const current = await currentValues(mustRun);
  const save = (values: Values) => {
    const text = [...values].map(([name, value]) => ` ${name}=${value}`).join('');
    return mustRun('ip', ['link', 'set', 'dev', device, 'alias', text && `${ALIAS}${text}`]);
  };
  const low = wanted.filter((name) => current.get(name)! < MIN_VALUES[name]);
  const saved = new Map([...low.map((name) => [name, current.get(name)!] as const), ...original]);
  // Save the original values first, in case the agent crashes midway.
  if (saved.size > original.size) await save(saved);
  for (const name of low) await write(name, MIN_VALUES[name], mustRun);
  const unneeded = [...saved].filter(([name]) => !wanted.includes(name));
  for (const [name, value] of unneeded) await write(name, value, mustRun);
  if (unneeded.length > 0) await save(new Map([...saved].filter(([name]) => wanted.includes(name))));
}

/** Whether the given settings meet their minimums. */
export async function hasIpvsSettings(wanted: readonly IpvsSetting[], mustRun: MustRun): Promise<boolean> {
  const current = await currentValues(mustRun);
  return wanted.every((name) => current.get(name)! >= MIN_VALUES[name]);
}

async function currentValues(mustRun: MustRun): Promise<Values> {
  const lines = (await mustRun('cat', Object.values(PATHS))).split('\n');
  const switches = Object.keys(PATHS).map(
    (name, index) => [name as IpvsSetting, Number(lines[index])] as const,
  );
  const [, tcp] = /: (\d+) \d+ \d+/.exec(await mustRun('ipvsadm', ['-L', '--timeout'])) ?? [];
  return new Map([...switches, ['tcp', Number(tcp)]]);
}

function write(name: IpvsSetting, value: number, mustRun: MustRun): Promise<string> {
  // 0 leaves the other timeouts unchanged.
  if (name === 'tcp') return mustRun('ipvsadm', ['--set', String(value), '0', '0']);
  return mustRun('tee', [PATHS[name]], `${value}\n`);
}
