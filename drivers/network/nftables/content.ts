// Builds the per-Service content of a node's nftables table: chains, session affinity sets, and elements of the base
// maps. Pure. Names and addresses were already validated when the routes were built. In a route, `isInsideLocal` and
// `isOutsideLocal` mean that the internal or external traffic policy is Local, and `isRestricted` that `sourceRanges`
// applies.
import { createHash } from 'node:crypto';
import type { PortRoute, PortRoutes, Target } from '../../../actors/node/ports/proxy.ts';
import { contains } from '../../../schemas/ipv4-range.ts';

/** The maps and sets of the base table that hold Service elements. */
export const MAPS = [
  'service-ips',
  'node-ports',
  'refused-ips',
  'refused-ports',
  'cluster-ips',
  'hairpin',
] as const;
export type MapName = (typeof MAPS)[number];

export interface Chain {
  /** The count and hash of the chain's rules, stored in the kernel as the comment of the last rule. */
  readonly fingerprint: string;
  /** Undefined for a chain that was read from the kernel. */
  readonly rules?: readonly string[];
}

export interface TableContent {
  readonly chains: ReadonlyMap<string, Chain>;
  /** Timeouts in seconds, by set name. */
  readonly sets: ReadonlyMap<string, number>;
  /** The verdict for each key, such as `goto svc/default/web/tcp/80`. It is empty in sets. */
  readonly elements: Readonly<Record<MapName, ReadonlyMap<string, string>>>;
}

interface RouteContent {
  readonly chains: readonly (readonly [string, Chain])[];
  readonly sets: readonly (readonly [string, number])[];
  readonly elements: readonly (readonly [MapName, string, string])[];
}

export function emptyContent(): TableContent {
  return {
    chains: new Map(),
    sets: new Map(),
    elements: Object.fromEntries(
      MAPS.map((name) => [name, new Map()]),
    ) as unknown as TableContent['elements'],
  };
}

export interface NodeCidrs {
  /** The cluster CIDR. */
  readonly podNetwork: string;
  /** The node's pod CIDR. */
  readonly ownCIDR: string;
}

/** Caches the content of each route by object identity. */
const routeContentCache = new WeakMap<NodeCidrs, WeakMap<PortRoute, RouteContent>>();

/** Builds the content for all routes. */
export function buildTableContent(routes: PortRoutes, cidrs: NodeCidrs): TableContent {
  const cache = routeContentCache.get(cidrs) ?? new WeakMap<PortRoute, RouteContent>();
  routeContentCache.set(cidrs, cache);
  const chains = new Map<string, Chain>();
  const sets = new Map<string, number>();
  const elements = emptyContent().elements as Record<MapName, Map<string, string>>;
  for (const route of routes.values()) {
    const content = cache.get(route) ?? buildRouteContent(route, cidrs);
    cache.set(route, content);
    for (const [name, chain] of content.chains) chains.set(name, chain);
    for (const [name, seconds] of content.sets) sets.set(name, seconds);
    for (const [map, key, value] of content.elements) elements[map].set(key, value);
  }
  return { chains, sets, elements };
}

/** Yields the table's UDP frontends, in the format of flows.ts. */
export function* nftUdpFrontends({ elements }: TableContent): Iterable<string> {
  for (const key of [...elements['service-ips'].keys(), ...elements['node-ports'].keys()]) {
    const [, ip = '', port] = /^(?:(\S+) \. )?udp \. (\d+)$/.exec(key) ?? [];
    if (port !== undefined) yield `${ip}:${port}`;
  }
}

/** Builds a chain whose last rule carries the fingerprint as a comment. */
export function fingerprintedChain(rules: readonly string[]): Chain {
  const hash = createHash('sha256').update(rules.join('\n')).digest('hex').slice(0, 16);
  const mark = `${rules.length}:${hash}`;
  return { fingerprint: mark, rules: [...rules.slice(0, -1), `${rules.at(-1)} comment "${mark}"`] };
}

function buildRouteContent(route: PortRoute, { podNetwork, ownCIDR }: NodeCidrs): RouteContent {
  const { id, clusterIP, targets, local, isInsideLocal, isOutsideLocal, affinitySeconds } = route;
  const elements: [MapName, string, string][] = [];
  if (clusterIP !== undefined) elements.push(['cluster-ips', clusterIP, '']);
  if (targets.length === 0)
    return { chains: [], sets: [], elements: [...elements, ...rejectElements(route)] };
  const chains: [string, Chain][] = [
    [`svc/${id}`, fingerprintedChain(loadBalancingRules(route, targets, podNetwork))],
  ];
  if (local.length > 0)
    chains.push([`loc/${id}`, fingerprintedChain(loadBalancingRules(route, local, podNetwork))]);
  if (isExposedExternally(route))
    chains.push([`ext/${id}`, fingerprintedChain(externalRules(route, podNetwork))]);
  if (route.isRestricted && route.balancerIPs.length > 0)
    chains.push([`lb/${id}`, fingerprintedChain(sourceRangeRules(route))]);
  const all = distinct([...targets, ...local]);
  const sets: [string, number][] = [];
  if (affinitySeconds !== undefined) {
    for (const target of all) {
      sets.push([affinitySetName(route, target), affinitySeconds]);
      chains.push([`ep/${id}/${target.ip}/${target.port}`, fingerprintedChain(affinityRules(route, target))]);
    }
  }
  const inside = isInsideLocal ? 'loc' : 'svc';
  const isRouted = inside === 'svc' || local.length > 0;
  elements.push(...dispatchElements(route, isRouted ? `goto ${inside}/${id}` : undefined));
  // Reject the clients that no rule has routed to a pod.
  if (isOutsideLocal && local.length === 0) elements.push(...rejectElements(route));
  // Only a pod on this node can need hairpin NAT here.
  const localTargets = all.filter(({ ip, isLocal }) => isLocal || contains(ownCIDR, `${ip}/32`));
  for (const ip of new Set(localTargets.map((one) => one.ip)))
    elements.push(['hairpin', `${ip} . ${ip}`, '']);
  return { chains, sets, elements };
}

function isExposedExternally({ externalIPs, balancerIPs, nodePort }: PortRoute): boolean {
  return nodePort !== undefined || externalIPs.length + balancerIPs.length > 0;
}

/** Returns the elements that reject connections to a port without endpoints, so that clients fail immediately. */
function rejectElements({ protocol, port, nodePort, clusterIP, externalIPs, balancerIPs }: PortRoute) {
  const addresses = [...(clusterIP === undefined ? [] : [clusterIP]), ...externalIPs, ...balancerIPs];
  const elements = addresses.map((ip): [MapName, string, string] => [
    'refused-ips',
    `${ip} . ${protocol} . ${port}`,
    'goto refuse',
  ]);
  if (nodePort !== undefined) elements.push(['refused-ports', `${protocol} . ${nodePort}`, 'goto refuse']);
  return elements;
}

/**
 * Returns the elements that dispatch a route's addresses to its chains. `inside` is the verdict for the cluster IP;
 * without one, its traffic is rejected.
 */
function dispatchElements(route: PortRoute, inside: string | undefined): [MapName, string, string][] {
  const { id, protocol, port, clusterIP, externalIPs, balancerIPs, nodePort } = route;
  const at = (ip: string, verdict: string): [MapName, string, string] => [
    'service-ips',
    `${ip} . ${protocol} . ${port}`,
    verdict,
  ];
  const balanced = route.isRestricted ? `goto lb/${id}` : `goto ext/${id}`;
  return [
    ...(clusterIP === undefined || inside === undefined ? [] : [at(clusterIP, inside)]),
    ...externalIPs.map((ip) => at(ip, `goto ext/${id}`)),
    ...balancerIPs.map((ip) => at(ip, balanced)),
    ...(nodePort === undefined
      ? []
      : [['node-ports', `${protocol} . ${nodePort}`, `goto ext/${id}`] as [MapName, string, string]]),
  ];
}

/**
 * Returns the rules that pick a random target. Clients that are not pods are masqueraded, so that replies return
 * through this node. The kernel removes a rule's map just before the rule itself, so a packet that finds the map empty
 * falls through to the last rule, which needs no map.
 */
function loadBalancingRules(route: PortRoute, targets: readonly Target[], podNetwork: string): string[] {
  const { id, protocol, clusterIP, affinitySeconds } = route;
  const first = targets[0]!;
  const rules: string[] = [];
  if (clusterIP !== undefined) {
    rules.push(`ip daddr ${clusterIP} ip saddr != ${podNetwork} jump mark-source`);
  }
  if (affinitySeconds === undefined) {
    const list = targets.map(({ ip, port }, index) => `${index} : ${ip} . ${port}`).join(', ');
    rules.push(`meta l4proto ${protocol} dnat ip to numgen random mod ${targets.length} map { ${list} }`);
    rules.push(`meta l4proto ${protocol} dnat ip to ${first.ip}:${first.port}`);
    return rules;
  }
  const chainOf = ({ ip, port }: Target) => `ep/${id}/${ip}/${port}`;
  for (const target of targets)
    rules.push(`ip saddr @${affinitySetName(route, target)} goto ${chainOf(target)}`);
  const list = targets.map((target, index) => `${index} : goto ${chainOf(target)}`).join(', ');
  rules.push(`numgen random mod ${targets.length} vmap { ${list} }`, `goto ${chainOf(first)}`);
  return rules;
}

/** The update is a separate rule, so that a full affinity set does not prevent routing. */
function affinityRules(route: PortRoute, target: Target): string[] {
  return [
    `update @${affinitySetName(route, target)} { ip saddr }`,
    `meta l4proto ${route.protocol} dnat ip to ${target.ip}:${target.port}`,
  ];
}

/** The name includes the timeout, because the timeout of a set cannot be changed. */
function affinitySetName({ id, affinitySeconds }: PortRoute, { ip, port }: Target): string {
  return `stay/${id}/${ip}/${port}/${affinitySeconds}`;
}

function externalRules({ id, isOutsideLocal, local }: PortRoute, podNetwork: string): string[] {
  if (!isOutsideLocal) return ['jump mark-source', `goto svc/${id}`];
  return [
    `ip saddr ${podNetwork} goto svc/${id}`,
    'fib saddr type local jump mark-source',
    `fib saddr type local goto svc/${id}`,
    ...(local.length > 0 ? [`goto loc/${id}`] : []),
  ];
}

function sourceRangeRules({ id, sourceRanges }: PortRoute): string[] {
  return [...sourceRanges.map((range) => `ip saddr ${range} goto ext/${id}`), 'drop'];
}

function distinct(targets: readonly Target[]): Target[] {
  return [...new Map(targets.map((target) => [`${target.ip}:${target.port}`, target] as const)).values()];
}
