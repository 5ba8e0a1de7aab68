// Settings of the kernel that ip_vs needs otherwise than they mostly are. What they were is the alias of the node's
// device, from where the next agent knows it, and comes back when they are needed no more.
import type { Run } from '../real-routes.ts';

const PATHS = {
  /** What ip_vs leads is translated by nftables, too. */
  conntrack: '/proc/sys/net/ipv4/vs/conntrack',
  /** Who goes on sending to a target that is gone is led anew, */
  expire_nodest_conn: '/proc/sys/net/ipv4/vs/expire_nodest_conn',
  /** and so is who stays with one that gets nothing new. */
  expire_quiescent_template: '/proc/sys/net/ipv4/vs/expire_quiescent_template',
  /**
   * The machine tells its neighbours of those addresses alone that are on the link they ask by, so that not every node
   * says that it has a load balancer's address. It holds for all that the machine has, so it is on only for those.
   */
  arp_ignore: '/proc/sys/net/ipv4/conf/all/arp_ignore',
} as const;

/** What a setting has to be at least. */
const LEAST = {
  conntrack: 1,
  expire_nodest_conn: 1,
  expire_quiescent_template: 1,
  arp_ignore: 1,
  /** Seconds for which a TCP connection may say nothing: as long as nf_conntrack gives it. ip_vs gives 900. */
  tcp: 432_000,
} as const;
export type Setting = keyof typeof LEAST;
type Values = ReadonlyMap<Setting, number>;
/** Runs a program; throws when it fails. */
type Must = (...what: Parameters<Run>) => Promise<string>;

export const ALWAYS = ['conntrack', 'expire_nodest_conn', 'expire_quiescent_template', 'tcp'] as const;

const ALIAS = 'before:';

/** What they were, from what `ip link show` says of the device. */
export function formerValues(link: string): Values {
  const [, text = ''] = new RegExp(`alias ${ALIAS}(.*)`).exec(link) ?? [];
  const pairs = text.matchAll(/(\w+)=(\d+)/g);
  return new Map([...pairs].map(([, name, value]) => [name as Setting, Number(value)]));
}

/** Has these as ip_vs needs them, and all others as they were. */
export async function keepSettings(device: string, wanted: readonly Setting[], must: Must): Promise<void> {
  const former = formerValues(await must('ip', ['link', 'show', 'dev', device]));
  const is = await currentValues(must);
  const remember = (values: Values) => {
    const text = [...values].map(([name, value]) => ` ${name}=${value}`).join('');
    return must('ip', ['link', 'set', 'dev', device, 'alias', text && `${ALIAS}${text}`]);
  };
  const low = wanted.filter((name) => is.get(name)! < LEAST[name]);
  const known = new Map([...low.map((name) => [name, is.get(name)!] as const), ...former]);
  // First what has to be known if this ends midway.
  if (known.size > former.size) await remember(known);
  for (const name of low) await write(name, LEAST[name], must);
  const unneeded = [...known].filter(([name]) => !wanted.includes(name));
  for (const [name, value] of unneeded) await write(name, value, must);
  if (unneeded.length > 0) await remember(new Map([...known].filter(([name]) => wanted.includes(name))));
}

/** Whether these are as ip_vs needs them. */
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
  // 0 leaves the others as they are.
  if (name === 'tcp') return must('ipvsadm', ['--set', String(value), '0', '0']);
  return must('tee', [PATHS[name]], `${value}\n`);
}
