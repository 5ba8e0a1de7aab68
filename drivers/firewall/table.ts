// The nftables tables that enforce NetworkPolicies on one node, as text.
//
// Policies apply to the real client and the real backend, so packets are filtered after a Service has been translated
// and before masquerading. Postrouting is the one hook where that holds for routed, bridged and IPVS traffic alike.
// Packets for the node itself are filtered in the input hook, after IPVS (priority 99) has taken those for Services.
//
// The rules for IPv4 have a table of the family ip, because `fib` in the family inet needs NFT_FIB_INET, which some
// kernels of Docker Desktop and WSL 2 lack.

import type { FirewallRules } from '../../actors/node/ports/firewall.ts';
import { formatIpv4 } from '../../schemas/ipv4-range.ts';
import type { Allowance, Span } from '../../schemas/protocols/network-policy.ts';
import { deleteTableScript } from '../network/nftables/remove-table.ts';

/** The address fields of the isolated pod and of its peer. */
const DIRECTIONS = [
  { direction: 'egress', own: 'saddr', peer: 'daddr' },
  { direction: 'ingress', own: 'daddr', peer: 'saddr' },
] as const;

export function policyTable(bridge: string): string {
  return `${bridge}-policy`;
}

function isolationTable(bridge: string): string {
  return `${bridge}-isolation`;
}

export function policyTables(bridge: string): { readonly family: string; readonly name: string }[] {
  return [
    { family: 'ip', name: isolationTable(bridge) },
    { family: 'inet', name: policyTable(bridge) },
  ];
}

/** Returns the script that replaces both tables. */
export function policyScript(bridge: string, rules: FirewallRules): string {
  const deletions = policyTables(bridge).map(({ family, name }) => deleteTableScript(name, family));
  return deletions.join('') + ipv4Table(bridge, rules) + ipv6Table(bridge);
}

function ipv4Table(bridge: string, { pods, addressSets }: FirewallRules): string {
  const sets = addressSets.map((spans, index) => {
    const elements = spans.map((span) => spanText(span, formatIpv4)).join(', ');
    return block(`set peers-${index}`, [
      'type ipv4_addr; flags interval;',
      elements && `elements = { ${elements} }`,
    ]);
  });
  const chains = DIRECTIONS.flatMap(({ direction, own, peer }) => {
    const isolated = pods.filter((pod) => pod[direction]);
    return [
      ...isolated.map((pod) =>
        block(`chain ${direction}-${pod.ip}`, [
          // A pod can always reach itself, also through a Service.
          `ip ${peer} ${pod.ip} return`,
          ...new Set(pod[direction]!.map((allowance) => ruleText(allowance, peer))),
          'drop',
        ]),
      ),
      block(
        `chain ${direction}`,
        isolated.map(({ ip }) => `ip ${own} ${ip} goto ${direction}-${ip}`),
      ),
    ];
  });
  return block(`table ip ${isolationTable(bridge)}`, [
    ...sets,
    ...chains,
    hook('input', 110, ['jump egress']),
    hook('postrouting', 90, [
      // The node itself: probes, hooks and Services on NATS subjects.
      'fib saddr type local accept',
      'jump egress',
      'jump ingress',
    ]),
  ]);
}

/** The pod network is IPv4, but link-local IPv6 addresses would bypass the rules. */
function ipv6Table(bridge: string): string {
  return block(`table inet ${policyTable(bridge)}`, [
    hook('input', 110, [`meta nfproto ipv6 iifname "${bridge}" drop`]),
    hook('forward', 90, [`meta nfproto ipv6 oifname "${bridge}" drop`]),
  ]);
}

function hook(name: string, priority: number, rules: readonly string[]): string {
  return block(`chain ${name}`, [
    `type filter hook ${name} priority ${priority}; policy accept;`,
    'ct state established,related accept',
    ...rules,
  ]);
}

function ruleText({ peers, protocol, ports }: Allowance, field: string): string {
  return [
    peers === undefined ? '' : `ip ${field} @peers-${peers} `,
    protocol ? `meta l4proto ${protocol.toLowerCase()} ` : '',
    ports ? `th dport ${spanText(ports, String)} ` : '',
    'return',
  ].join('');
}

function spanText([first, last]: Span, format: (value: number) => string): string {
  return first === last ? format(first) : `${format(first)}-${format(last)}`;
}

function block(head: string, lines: readonly string[]): string {
  return `${head} {\n${lines.join('\n')}\n}\n`;
}
