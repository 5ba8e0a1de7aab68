// The fixed base of a node's nftables table: hooks, maps and the chains that all Services share. Each node has its own
// table, which is created and removed whole, so that clusters on one computer do not interfere. Pure.
//
// DNAT runs before routing, and the reject rules run after DNAT, so a packet that another cluster's table has
// translated is not rejected here. Packets from another cluster's pods are left to that cluster.
import { type Chain, fingerprintedChain, MAPS, type MapName } from './content.ts';

/** Marks packets for masquerading, as in kube-proxy. */
export const MARK = '0x4000';
/** Matches packets from the pods of other nodes on this computer. See cni.ts for the bridge names. */
export function matchOtherBridges(bridge: string): string {
  return `iifname "troupe*" iifname != "${bridge}"`;
}

export interface BaseTableOptions {
  readonly table: string;
  readonly bridge: string;
  /** The node's pod CIDR. */
  readonly ownCIDR: string;
  /** False if the kernel does not pass bridged packets to nftables. */
  readonly hasBridgeNetfilter: boolean;
}

/** The table is named after the node's bridge, which is unique on a computer. */
export function serviceTableName(bridge: string): string {
  return `${bridge}-services`;
}

const TYPES: Readonly<Record<MapName, string>> = {
  'service-ips': 'ipv4_addr . inet_proto . inet_service : verdict',
  'node-ports': 'inet_proto . inet_service : verdict',
  'refused-ips': 'ipv4_addr . inet_proto . inet_service : verdict',
  'refused-ports': 'inet_proto . inet_service : verdict',
  'cluster-ips': 'ipv4_addr',
  hairpin: 'ipv4_addr . ipv4_addr',
};

interface Hook {
  readonly type: 'nat' | 'filter';
  readonly hook: 'prerouting' | 'output' | 'postrouting';
  readonly priority: number;
}

export interface BaseChain extends Chain {
  readonly hook?: Hook;
}

/**
 * Returns the base chains by name. `lead-incoming` and `lead-own` route incoming and locally generated packets to
 * Services, and `refuse-incoming` and `refuse-own` reject them.
 */
export function baseChains({
  bridge,
  ownCIDR,
  hasBridgeNetfilter,
}: BaseTableOptions): ReadonlyMap<string, BaseChain> {
  const foreign = `${matchOtherBridges(bridge)} accept`;
  const toNode = 'fib daddr type local ip daddr != 127.0.0.0/8 meta l4proto . th dport';
  const toService = 'ip daddr . meta l4proto . th dport';
  const rejectRules = ['ct state new jump refusals'];
  const chains: [string, string[], Hook?][] = [
    ['mark-source', [`meta mark set meta mark | ${MARK}`]],
    ['refuse', ['reject']],
    ['services', [`${toService} vmap @service-ips`, `${toNode} vmap @node-ports`]],
    [
      'refusals',
      [
        `${toService} vmap @refused-ips`,
        `${toNode} vmap @refused-ports`,
        // Reject ports that the Service does not expose.
        'ip daddr @cluster-ips goto refuse',
      ],
    ],
    ['lead-incoming', [foreign, 'jump services'], { type: 'nat', hook: 'prerouting', priority: -100 }],
    ['lead-own', ['jump services'], { type: 'nat', hook: 'output', priority: -100 }],
    [
      'translate-sources',
      [
        ...(hasBridgeNetfilter
          ? []
          : [`ip saddr ${ownCIDR} ip daddr ${ownCIDR} ct status dnat masquerade fully-random`]),
        'ip saddr . ip daddr @hairpin ct status dnat masquerade fully-random',
        `meta mark & ${MARK} == ${MARK} meta mark set meta mark ^ ${MARK} masquerade fully-random`,
      ],
      { type: 'nat', hook: 'postrouting', priority: 100 },
    ],
    ['refuse-incoming', [foreign, ...rejectRules], { type: 'filter', hook: 'prerouting', priority: -90 }],
    ['refuse-own', rejectRules, { type: 'filter', hook: 'output', priority: -90 }],
  ];
  return new Map(
    chains.map(([name, rules, hook]) => [name, { ...fingerprintedChain(rules), ...(hook && { hook }) }]),
  );
}

/** Returns the script that replaces the table with one that has no Services. */
export function baseTableScript(options: BaseTableOptions): string {
  const { table } = options;
  const chains = [...baseChains(options)].map(([name, { hook, rules }]) => {
    const lines = hook
      ? [`type ${hook.type} hook ${hook.hook} priority ${hook.priority}; policy accept;`]
      : [];
    return `  chain ${name} {\n${[...lines, ...rules!].map((line) => `    ${line}\n`).join('')}  }\n`;
  });
  const maps = MAPS.map((name) => `  ${isMap(name) ? 'map' : 'set'} ${name} { type ${TYPES[name]}; }\n`);
  return `add table ip ${table}
delete table ip ${table}
table ip ${table} {
${maps.join('')}${chains.join('')}}
`;
}

export function isMap(name: MapName): boolean {
  return TYPES[name].endsWith('verdict');
}
