// Checks that the kernel takes the node's nftables rules. `nft --check` has the kernel build them, and then discards
// them. One run covers all rules; only after a failure do further runs find the tables and options concerned.

import type { FirewallRules } from '../../actors/node/ports/firewall.ts';
import type { PortRoute } from '../../actors/node/ports/proxy.ts';
import { policyScript } from '../../drivers/firewall/table.ts';
import { ipvsFilterScript } from '../../drivers/network/ipvs/filter.ts';
import { masqueradeTable } from '../../drivers/network/masquerade.ts';
import { announcedAddressScript } from '../../drivers/network/nftables/announced-filter.ts';
import { baseTableScript, serviceTableName } from '../../drivers/network/nftables/base-table.ts';
import { nftChangeScript } from '../../drivers/network/nftables/change.ts';
import { buildTableContent, emptyContent } from '../../drivers/network/nftables/content.ts';
import type { ProxyMode } from '../../drivers/network/packet-rules.ts';
import { releasedAddressScript } from '../../drivers/network/released-addresses.ts';
import type { Allowance } from '../../schemas/protocols/network-policy.ts';
import { type Check, type ComputerProbe, failureOf, missing, ok, type Verdict } from './check.ts';

/** No node has this bridge, so the trial names none of a node's tables. */
const BRIDGE = 'troupe-trial';
const NETWORK = {
  bridge: BRIDGE,
  podNetwork: '10.244.0.0/16',
  ownCIDR: '10.244.0.0/24',
  hasBridgeNetfilter: false,
};
const POD = '10.244.0.2';
const TARGETS = [{ ip: POD, port: 80, isLocal: true }];
const ROUTE: PortRoute = {
  id: 'default/trial/tcp/80',
  protocol: 'tcp',
  port: 80,
  clusterIP: '10.96.0.2',
  externalIPs: [],
  balancerIPs: [],
  sourceRanges: [],
  isRestricted: false,
  nodePort: 30_000,
  targets: TARGETS,
  local: TARGETS,
  isInsideLocal: false,
  isOutsideLocal: true,
};

/** Tables that serve one purpose. */
interface Part {
  readonly script: string;
  readonly verdict: Verdict;
  readonly consequence: string;
}

/** A kernel option, the word by which a script needs it, and a trial that needs little else. */
interface KernelOption {
  readonly name: string;
  readonly usedBy: string;
  readonly script: string;
}

const table = (family: string, chain = '') => `table ${family} ${BRIDGE} {\nchain trial {\n${chain}\n}\n}\n`;
const natRule = (rule: string) => table('ip', `type nat hook postrouting priority 100;\n${rule}`);

const BASE: KernelOption = { name: 'NF_TABLES_IPV4', usedBy: 'table ip ', script: table('ip') };
const OPTIONS: readonly KernelOption[] = [
  { name: 'NF_TABLES_INET', usedBy: 'table inet ', script: table('inet') },
  { name: 'NFT_CT', usedBy: 'ct state', script: table('ip', 'ct state new accept') },
  { name: 'NFT_FIB_IPV4', usedBy: 'fib ', script: table('ip', 'fib saddr type local accept') },
  { name: 'NFT_MASQ', usedBy: 'masquerade', script: natRule('masquerade') },
  { name: 'NFT_NAT', usedBy: 'type nat', script: natRule(`snat to ${POD}`) },
  { name: 'NFT_NUMGEN', usedBy: 'numgen', script: table('ip', 'numgen random mod 2 == 0 accept') },
  { name: 'NFT_REJECT_IPV4', usedBy: 'reject', script: table('ip', 'reject') },
];

/** Returns no check without nft, which is reported as a missing package. */
export async function nftablesChecks(probe: ComputerProbe, mode: ProxyMode = 'auto'): Promise<Check[]> {
  const load = (script: string) => probe.run('nft', ['--check', '-f', '-'], script);
  const refused = async <T extends { readonly script: string }>(all: readonly T[]): Promise<T[]> => {
    const results = await Promise.all(all.map(({ script }) => load(script)));
    return all.filter((_, index) => results[index]!.exitCode !== 0);
  };
  const parts = partsOf(mode);
  const result = await load(parts.map(({ script }) => script).join(''));
  if (result.exitCode === 0) return [ok('nftables', "the kernel accepts the node's rules")];
  if (result.exitCode === 127) return [];
  if (/not permitted|permission denied/i.test(result.stderr))
    return [missing('nftables', 'permission denied', 'run as root, with CAP_NET_ADMIN')];
  if ((await refused([BASE])).length > 0) {
    const found = `the kernel lacks CONFIG_${BASE.name}: pods get no network (${failureOf(result)})`;
    return [missing('nftables', found, 'modprobe nf_tables')];
  }
  const found = await refused(parts);
  const failed = found.length > 0 ? found : parts;
  const used = OPTIONS.filter(({ usedBy }) => failed.some(({ script }) => script.includes(usedBy)));
  const lacking = (await refused(used)).map(({ name }) => `CONFIG_${name}`).join(', ');
  const problem = lacking
    ? `the kernel lacks ${lacking}`
    : `nft refuses the node's rules (${failureOf(result)})`;
  return [
    {
      name: 'nftables',
      verdict: failed.some(({ verdict }) => verdict === 'missing') ? 'missing' : 'warning',
      found: `${problem}: ${failed.map(({ consequence }) => consequence).join(', and ')}`,
      cure: lacking
        ? 'install the modules of the running kernel, or use a kernel that is built with these options'
        : 'update nftables and the kernel',
    },
  ];
}

function partsOf(mode: ProxyMode): Part[] {
  const allowed: Allowance[] = [{ peers: 0, protocol: 'TCP', ports: [80, 80] }];
  const policies: FirewallRules = {
    pods: [{ ip: POD, ingress: allowed, egress: allowed }],
    addressSets: [[[1, 2]]],
  };
  return [
    {
      script: masqueradeTable({ ...NETWORK, podCIDR: NETWORK.ownCIDR }),
      verdict: 'missing',
      consequence: 'pods get no network',
    },
    {
      script:
        proxyScript(mode) + announcedAddressScript(BRIDGE, [POD]) + releasedAddressScript(BRIDGE, [POD], []),
      verdict: mode === 'auto' ? 'warning' : 'missing',
      consequence: mode === 'auto' ? 'Services may not work' : 'Services do not work',
    },
    {
      script: policyScript(BRIDGE, policies),
      verdict: 'warning',
      consequence: 'pods with a NetworkPolicy cannot start',
    },
  ];
}

/** The mode `auto` can fall back to nftables, whose rules need all that those of IPVS need. */
function proxyScript(mode: ProxyMode): string {
  const routes = new Map([[ROUTE.id, ROUTE]]);
  if (mode === 'ipvs')
    return ipvsFilterScript(NETWORK, { routes, virtuals: new Map(), addresses: new Set() });
  routes.set('sticky', { ...ROUTE, id: 'sticky', port: 81, nodePort: undefined, affinitySeconds: 60 });
  const name = serviceTableName(BRIDGE);
  return (
    baseTableScript({ ...NETWORK, table: name }) +
    nftChangeScript(name, emptyContent(), buildTableContent(routes, NETWORK))
  );
}
