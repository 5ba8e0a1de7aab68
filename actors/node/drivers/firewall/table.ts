// The nftables table that enforces NetworkPolicies on one node, as text.
//
// Policies apply to the real client and the real backend, so packets are filtered after a Service has been translated
// and before masquerading. Postrouting is the one hook where that holds for routed, bridged and IPVS traffic alike.
// Packets for the node itself are filtered in the input hook, after IPVS (priority 99) has taken those for Services.
import { formatIpv4 } from '../../../../schemas/ipv4-range.ts';
import type { Allowance, Span } from '../../../../schemas/protocols/network-policy.ts';
import type { FirewallRules } from '../../ports/firewall.ts';

/** The address fields of the isolated pod and of its peer. */
const DIRECTIONS = [
  { direction: 'egress', own: 'saddr', peer: 'daddr' },
  { direction: 'ingress', own: 'daddr', peer: 'saddr' },
] as const;

export function policyTable(bridge: string): string {
  return `${bridge}-policy`;
}

export function tableText(bridge: string, { pods, addressSets }: FirewallRules): string {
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
  const hook = (name: string, priority: number, rules: readonly string[]) =>
    block(`chain ${name}`, [
      `type filter hook ${name} priority ${priority}; policy accept;`,
      'ct state established,related accept',
      ...rules,
    ]);
  return block(`table inet ${policyTable(bridge)}`, [
    ...sets,
    ...chains,
    // The pod network is IPv4, but link-local IPv6 addresses would bypass the rules.
    hook('input', 110, [`meta nfproto ipv6 iifname "${bridge}" drop`, 'jump egress']),
    hook('postrouting', 90, [
      // The node itself: probes, hooks and Services on NATS subjects.
      'fib saddr type local accept',
      `meta nfproto ipv6 oifname "${bridge}" drop`,
      'jump egress',
      'jump ingress',
    ]),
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
