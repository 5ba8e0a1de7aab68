// The fixed part of a node's nftables table: hooks, maps, and what all Services share. One table a node, written and
// removed as a whole, so that several clusters on one machine never touch each other's. Pure.
//
// Packets are led before routing and refused after that, when the kernel has led those that have a target: what another
// cluster's table has led is not refused here. What comes from the pods of another cluster is left to that cluster.
import { type Chain, MAPS, type MapName, marked } from './content.ts';

/** Marks packets that are to bear the node's own address, as kube-proxy does. */
const MARK = '0x4000';
/** What comes from the pods of other nodes on this machine; see cni.ts. */
export function fromOthers(bridge: string): string {
  return `iifname "troupe*" iifname != "${bridge}"`;
}

export interface FrameOptions {
  readonly table: string;
  readonly bridge: string;
  /** The range of the node's pods. */
  readonly own: string;
  /** False where the kernel does not show bridged packets to nftables. */
  readonly seesBridged: boolean;
}

/** The table's name: that of the node's bridge, which is unique on a machine. */
export function tableOf(bridge: string): string {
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

export interface FrameChain extends Chain {
  readonly hook?: Hook;
}

/** Its chains, by name. */
export function frameChains({ bridge, own, seesBridged }: FrameOptions): ReadonlyMap<string, FrameChain> {
  const foreign = `${fromOthers(bridge)} accept`;
  const toNode = 'fib daddr type local ip daddr != 127.0.0.0/8 meta l4proto . th dport';
  const toService = 'ip daddr . meta l4proto . th dport';
  const refusing = ['ct state new jump refusals'];
  const chains: [string, string[], Hook?][] = [
    ['mark-source', [`meta mark set meta mark | ${MARK}`]],
    ['refuse', ['reject']],
    ['services', [`${toService} vmap @service-ips`, `${toNode} vmap @node-ports`]],
    [
      'refusals',
      [
        `${toService} vmap @refused-ips`,
        `${toNode} vmap @refused-ports`,
        // A port that the Service does not have.
        'ip daddr @cluster-ips goto refuse',
      ],
    ],
    ['lead-incoming', [foreign, 'jump services'], { type: 'nat', hook: 'prerouting', priority: -100 }],
    ['lead-own', ['jump services'], { type: 'nat', hook: 'output', priority: -100 }],
    [
      'translate-sources',
      [
        ...(seesBridged ? [] : [`ip saddr ${own} ip daddr ${own} ct status dnat masquerade fully-random`]),
        'ip saddr . ip daddr @hairpin ct status dnat masquerade fully-random',
        `meta mark & ${MARK} == ${MARK} meta mark set meta mark ^ ${MARK} masquerade fully-random`,
      ],
      { type: 'nat', hook: 'postrouting', priority: 100 },
    ],
    ['refuse-incoming', [foreign, ...refusing], { type: 'filter', hook: 'prerouting', priority: -90 }],
    ['refuse-own', refusing, { type: 'filter', hook: 'output', priority: -90 }],
  ];
  return new Map(chains.map(([name, rules, hook]) => [name, { ...marked(rules), ...(hook && { hook }) }]));
}

/** The table with its frame and nothing in it, in the place of whatever is there. */
export function frameText(options: FrameOptions): string {
  const { table } = options;
  const chains = [...frameChains(options)].map(([name, { hook, rules }]) => {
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
