// The nftables table that complements IPVS with the rules that depend on the client: which sources are allowed, which
// are masqueraded so that replies return through this node, and which packets are rejected. It also records which
// virtual services belong to this node, because the IPVS table is shared by the whole computer. The table is rewritten
// whole on every change. Pure.
//
// Names in the kernel: the chains `lead-incoming` and `lead-own` handle incoming and locally generated packets,
// `bear-own` marks a packet for masquerading, `inside` handles cluster IPs, and `leave-to-others` handles packets of
// other clusters. The set `leaving` holds the IPs of deleted Services. In a route, `isInsideLocal` and `isOutsideLocal`
// mean that the internal or external traffic policy is Local.
import type { PortRoute, PortRoutes } from '../../../actors/node/ports/proxy.ts';
import { matchOtherBridges, serviceTableName } from '../nftables/base-table.ts';
import { serviceAddresses, type VirtualServices } from './virtual-services.ts';

/** Marks packets for masquerading, as in kube-proxy. */
const MARK = '0x4000';
const SERVICE_KEY_TYPE = 'ipv4_addr . inet_proto . inet_service';
/** The name of the set that lists this node's virtual services. */
export const OWNED_SET = 'virtual-services';

export interface FilterOptions {
  readonly bridge: string;
  /** The cluster CIDR. */
  readonly podNetwork: string;
  /** The node's pod CIDR. */
  readonly ownCIDR: string;
  /** False if the kernel does not pass bridged packets to netfilter. */
  readonly hasBridgeNetfilter: boolean;
}

export interface IpvsFilterInput {
  readonly routes: PortRoutes;
  readonly virtuals: VirtualServices;
  /** The Service IPs that the node accepts packets for. */
  readonly addresses: ReadonlySet<string>;
}

/** Returns the script that replaces the whole table. */
export function ipvsFilterScript(
  options: FilterOptions,
  { routes, virtuals, addresses }: IpvsFilterInput,
): string {
  const { bridge, podNetwork } = options;
  const table = serviceTableName(bridge);
  const all = [...routes.values()];
  const current = serviceAddresses(routes);
  const localTargets = all.flatMap(({ targets }) => targets.filter(({ isLocal }) => isLocal));
  const parts = [
    collection(`set ${OWNED_SET}`, SERVICE_KEY_TYPE, [...virtuals.keys()].map(toSetElement)),
    collection(
      'set addresses',
      'ipv4_addr',
      [...addresses].filter((ip) => current.has(ip)),
    ),
    collection(
      'set leaving',
      'ipv4_addr',
      [...addresses].filter((ip) => !current.has(ip)),
    ),
    collection('set hairpin', 'ipv4_addr . ipv4_addr', [
      ...new Set(localTargets.map(({ ip }) => `${ip} . ${ip}`)),
    ]),
    chain('refuse', ['reject']),
    chain('bear-own', [`meta mark set meta mark | ${MARK} accept`]),
    chain('inside', [`ip saddr ${podNetwork} accept`, 'goto bear-own']),
    ...['accept', 'refuse'].map((verdict) =>
      chain(`local-${verdict}`, [
        `ip saddr ${podNetwork} accept`,
        'fib saddr type local goto bear-own',
        verdict === 'accept' ? verdict : `goto ${verdict}`,
      ]),
    ),
    ...all.filter(hasSourceRanges).map((route) => chain(`lb/${route.id}`, sourceRangeRules(route))),
    collection('map services', `${SERVICE_KEY_TYPE} : verdict`, all.flatMap(serviceVerdicts)),
    collection('map node-ports', 'inet_proto . inet_service : verdict', all.flatMap(nodePortVerdicts)),
    chain('services', [
      'ip daddr . meta l4proto . th dport vmap @services',
      // Reject ports that the Service does not expose.
      'ip daddr @addresses goto refuse',
      // Drop new connections to a deleted Service whose existing connections are still draining.
      'ip daddr @leaving drop',
      'fib daddr type local ip daddr != 127.0.0.0/8 meta l4proto . th dport vmap @node-ports',
    ]),
    ...hooks(options),
  ];
  return `add table ip ${table}\ndelete table ip ${table}\ntable ip ${table} {\n${parts.join('')}}\n`;
}

function hooks({ bridge, ownCIDR, hasBridgeNetfilter }: FilterOptions): string[] {
  const newConnections = ['ct state new jump services'];
  return [
    // Pods of another cluster on this computer were already routed by that cluster's rules. Their remaining packets
    // must not reach IPVS, which ignores the source.
    chain('leave-to-others', [
      'ip daddr . meta l4proto . th dport @virtual-services drop',
      'ip daddr @addresses drop',
    ]),
    chain('lead-incoming', [
      'type filter hook prerouting priority -90; policy accept;',
      `ct state new ${matchOtherBridges(bridge)} goto leave-to-others`,
      ...newConnections,
    ]),
    // IPVS handles locally generated packets at priority -99.
    chain('lead-own', ['type filter hook output priority -150; policy accept;', ...newConnections]),
    chain('translate-sources', [
      'type nat hook postrouting priority 100; policy accept;',
      ...(hasBridgeNetfilter ? [] : [`ip saddr ${ownCIDR} ip daddr ${ownCIDR} masquerade fully-random`]),
      'ip saddr . ip daddr @hairpin masquerade fully-random',
      `meta mark & ${MARK} == ${MARK} meta mark set meta mark ^ ${MARK} masquerade fully-random`,
    ]),
  ];
}

function serviceVerdicts(route: PortRoute): string[] {
  const { protocol, port, clusterIP, externalIPs, balancerIPs, targets, local, isInsideLocal } = route;
  const at = (ip: string, verdict: string) => `${ip} . ${protocol} . ${port} : goto ${verdict}`;
  const inside = (isInsideLocal ? local : targets).length === 0 ? 'refuse' : 'inside';
  return [
    ...(clusterIP === undefined ? [] : [at(clusterIP, inside)]),
    ...externalIPs.map((ip) => at(ip, externalVerdict(route))),
    ...balancerIPs.map((ip) => at(ip, hasSourceRanges(route) ? `lb/${route.id}` : externalVerdict(route))),
  ];
}

function nodePortVerdicts(route: PortRoute): string[] {
  const { protocol, nodePort } = route;
  return nodePort === undefined ? [] : [`${protocol} . ${nodePort} : goto ${externalVerdict(route)}`];
}

function externalVerdict({ targets, local, isOutsideLocal }: PortRoute): string {
  if (targets.length === 0) return 'refuse';
  if (!isOutsideLocal) return 'bear-own';
  return local.length > 0 ? 'local-accept' : 'local-refuse';
}

function hasSourceRanges({ isRestricted, balancerIPs, targets }: PortRoute): boolean {
  return isRestricted && balancerIPs.length > 0 && targets.length > 0;
}

function sourceRangeRules(route: PortRoute): string[] {
  return [...route.sourceRanges.map((range) => `ip saddr ${range} goto ${externalVerdict(route)}`), 'drop'];
}

/** Returns the script that records virtual services as owned by this node, before they are created. */
export function markOwnedScript(bridge: string, keys: readonly string[]): string {
  const set = `ip ${serviceTableName(bridge)} ${OWNED_SET}`;
  return `add table ip ${serviceTableName(bridge)}
add set ${set} { type ${SERVICE_KEY_TYPE}; }
add element ${set} { ${keys.map(toSetElement).join(', ')} }
`;
}

/** Parses this node's virtual services from nft's listing of the set. */
export function parseOwnedServices(listing: string): Set<string> {
  const found = listing.matchAll(/(\d+(?:\.\d+){3}) \. (tcp|udp|6|17) \. (\d+)/g);
  const protocols: Readonly<Record<string, string>> = { 6: 'tcp', 17: 'udp' };
  return new Set([...found].map(([, ip, name, port]) => `${protocols[name!] ?? name} ${ip}:${port}`));
}

/** `tcp 10.96.0.20:80` → `10.96.0.20 . tcp . 80`. */
function toSetElement(key: string): string {
  const [, protocol, ip, port] = /^(\w+) (.+):(\d+)$/.exec(key)!;
  return `${ip} . ${protocol} . ${port}`;
}

function chain(name: string, rules: readonly string[]): string {
  return `  chain ${name} {\n${rules.map((rule) => `    ${rule}\n`).join('')}  }\n`;
}

function collection(name: string, type: string, elements: readonly string[]): string {
  const listed = elements.length === 0 ? '' : `\n    elements = {\n${elements.join(',\n')} }\n `;
  return `  ${name} { type ${type};${listed} }\n`;
}
