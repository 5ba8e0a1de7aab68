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
   * balancer IP. It affects the whole machine, so it is enabled only while a Service has such an IP.
   */
  arp_ignore: '/proc/sys/net/ipv4/conf/all/arp_ignore',
} as const;

/** The minimum value of each setting. */
const LEAST = {
  conntrack: 1,
  expire_nodest_conn: 1,
  expire_quiescent_template: 1,
  arp_ignore: 1,
  /** The idle timeout of TCP connections in seconds, the same as in nf_conntrack. The IPVS default is 900. */
  tcp: 432_000,
} as const;
export type Setting = keyof typeof LEAST;
type Values = ReadonlyMap<Setting, number>;
/** Runs a program; throws when it fails. */
type Must = (...what: Parameters<Run>) => Promise<string>;

export const ALWAYS = ['conntrack', 'expire_nodest_conn', 'expire_quiescent_template', 'tcp'] as const;

const ALIAS = 'before:';

/** Parses the saved original values from the device's `ip link show` output. */
export function formerValues(link: string): Values {
  const [, text = ''] = new RegExp(`alias ${ALIAS}(.*)`).exec(link) ?? [];
  const pairs = text.matchAll(/(\w+)=(\d+)/g);
  return new Map([...pairs].map(([, name, value]) => [name as Setting, Number(value)]));
}

/** Raises the given settings to their minimums and restores all others to their original values. */
export async function keepSettings(device: string, wanted: readonly Setting[], must: Must): Promise<void> {
  const former = formerValues(await must('ip', ['link', 'show', 'dev', device]));
  const is = await currentValues(must);
  const remember = (values: Values) => {
    const text = [...values].map(([name, value]) => ` ${name}=${value}`).join('');
    return must('ip', ['link', 'set', 'dev', device, 'alias', text && `${ALIAS}${text}`]);
  };
  const low = wanted.filter((name) => is.get(name)! < LEAST[name]);
  const known = new Map([...low.map((name) => [name, is.get(name)!] as const), ...former]);
  // Save the original values first, in case the agent crashes midway.
  if (known.size > former.size) await remember(known);
  for (const name of low) await write(name, LEAST[name], must);
  const unneeded = [...known].filter(([name]) => !wanted.includes(name));
  for (const [name, value] of unneeded) await write(name, value, must);
  if (unneeded.length > 0) await remember(new Map([...known].filter(([name]) => wanted.includes(name))));
}

/** Whether the given settings meet their minimums. */
export async function hasSettings(wanted: readonly Setting[], must: Must): Promise<boolean> {
  const is = await currentValues(must);
  return wanted.every((name) => is.get(name)! >= LEAST[name]);
}

async function currentValues(must: Must): Promise<Values> {
  const lines = (await must('cat', Object.values(PATHS))).split('\n');
  const switches = Object.keys(PATHS).map((name, index) => [name as Setting, Number(lines[index])] as const);
  const [, tcp] = /: (\d+) \d+ \d+/.exec(await must('ipvsadm', ['-L', '--timeout'])) ?? [];
  return new Map([...switches, ['tcp', Number(tcp)]]);
}

function write(name: Setting, value: number, must: Must): Promise<string> {
  // 0 leaves the other timeouts unchanged.
  if (name === 'tcp') return must('ipvsadm', ['--set', String(value), '0', '0']);
  return must('tee', [PATHS[name]], `${value}\n`);
}
