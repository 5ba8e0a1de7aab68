// The dummy interface that holds Service IPs, so that the kernel treats their packets as local and passes them to IPVS.
// No traffic is sent through it. Pure.

/** Interface names are limited to 15 bytes: `troupe0123456ab` → `trou0123456abvs`. */
export function ipvsDeviceName(bridge: string): string {
  return bridge.length <= 13 ? `${bridge}vs` : `${bridge.slice(0, 4)}${bridge.slice(-9)}vs`;
}

const DEVICE = /^trou\w+vs$/;

/** Whether the interface is the IPVS device of any node on this computer. */
export function isServiceDevice(name: string): boolean {
  return DEVICE.test(name);
}

export interface InterfaceAddresses {
  /** The Service IPs on the dummy interface. */
  readonly services: ReadonlySet<string>;
  /** The addresses of all other interfaces, which serve node ports. */
  readonly node: readonly string[];
}

interface Link {
  readonly ifindex?: number;
  readonly ifname?: string;
  readonly addr_info?: readonly { readonly local?: string }[];
}

/** Parses the JSON output of `ip -4 address show`. Throws on invalid JSON. */
export function parseInterfaceAddresses(text: string, device: string): InterfaceAddresses {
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

/** Returns the oldest IPVS device of any node, given the JSON output of `ip link show`. */
export function oldestIpvsDevice(text: string): string | undefined {
  const links = JSON.parse(text || '[]') as readonly Link[];
  const [first] = links
    .filter(({ ifname = '' }) => isServiceDevice(ifname))
    .sort((left, right) => left.ifindex! - right.ifindex!);
  return first?.ifname;
}

/** Returns the `ip -batch` commands that update the device's addresses, or an empty string if nothing differs. */
export function addressChangeScript(
  device: string,
  current: ReadonlySet<string>,
  desired: ReadonlySet<string>,
): string {
  const additions = [...desired]
    .filter((ip) => !current.has(ip))
    .map((ip) => `address add ${ip}/32 dev ${device}\n`);
  const removals = [...current]
    .filter((ip) => !desired.has(ip))
    .map((ip) => `address delete ${ip}/32 dev ${device}\n`);
  return [...additions, ...removals].join('');
}
