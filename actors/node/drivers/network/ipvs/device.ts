// The device that bears the addresses of Services, so that the kernel takes packets for them as its own and hands them
// to ip_vs. Nothing is ever sent through it. Pure.

/** An interface's name has at most 15 bytes: `troupe0123456ab` → `trou0123456abvs`. */
export function deviceOf(bridge: string): string {
  return bridge.length <= 13 ? `${bridge}vs` : `${bridge.slice(0, 4)}${bridge.slice(-9)}vs`;
}

const DEVICE = /^trou\w+vs$/;

/** Of any node on this machine. */
export function isServiceDevice(name: string): boolean {
  return DEVICE.test(name);
}

export interface Addresses {
  /** On the device: those of Services. */
  readonly services: ReadonlySet<string>;
  /** On all others: where node ports are. */
  readonly node: readonly string[];
}

interface Link {
  readonly ifindex?: number;
  readonly ifname?: string;
  readonly addr_info?: readonly { readonly local?: string }[];
}

/** From the JSON of `ip -4 address show`. Throws when the text is none. */
export function addressesFrom(text: string, device: string): Addresses {
  const links = JSON.parse(text || '[]') as readonly Link[];
  const on = (chosen: readonly Link[]) =>
    chosen.flatMap(({ addr_info = [] }) => addr_info.map(({ local = '' }) => local)).filter(Boolean);
  const isService = ({ ifname = '' }: Link) => isServiceDevice(ifname);
  return {
    services: new Set(on(links.filter(({ ifname }) => ifname === device))),
    node: on(links.filter((link) => !isService(link)))
      .filter((ip) => !ip.startsWith('127.'))
      .sort(),
  };
}

/** That of the first node that made one, from the JSON of `ip link show`. */
export function firstDevice(text: string): string | undefined {
  const links = JSON.parse(text || '[]') as readonly Link[];
  const [first] = links
    .filter(({ ifname = '' }) => isServiceDevice(ifname))
    .sort((left, right) => left.ifindex! - right.ifindex!);
  return first?.ifname;
}

/** The lines that `ip -batch` reads; empty when nothing differs. */
export function addressText(device: string, is: ReadonlySet<string>, wanted: ReadonlySet<string>): string {
  const made = [...wanted].filter((ip) => !is.has(ip)).map((ip) => `address add ${ip}/32 dev ${device}\n`);
  const gone = [...is].filter((ip) => !wanted.has(ip)).map((ip) => `address delete ${ip}/32 dev ${device}\n`);
  return [...made, ...gone].join('');
}
