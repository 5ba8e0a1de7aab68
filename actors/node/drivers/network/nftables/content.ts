// What Services put into a node's nftables table beside its frame, in nftables' own words: chains, sets for clients
// that stay with their pod, elements of the frame's maps. Pure. Names and addresses have been checked where routes are
// made.
import { createHash } from 'node:crypto';
import { contains } from '../../../../../schemas/ipv4-range.ts';
import type { PortRoute, PortRoutes, Target } from '../../../ports/proxy.ts';

/** The maps and sets of the frame that Services put elements into. */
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
  /** Number and hash of its rules, which the kernel keeps as the comment of the last one. */
  readonly mark: string;
  /** Of one that was read from the kernel they are not known. */
  readonly rules?: readonly string[];
}

export interface Content {
  readonly chains: ReadonlyMap<string, Chain>;
  /** Seconds by name. */
  readonly sets: ReadonlyMap<string, number>;
  /** What follows the key, such as `goto svc/default/web/tcp/80`; empty in sets. */
  readonly elements: Readonly<Record<MapName, ReadonlyMap<string, string>>>;
}

interface Piece {
  readonly chains: readonly (readonly [string, Chain])[];
  readonly sets: readonly (readonly [string, number])[];
  readonly elements: readonly (readonly [MapName, string, string])[];
}

export function emptyContent(): Content {
  return {
    chains: new Map(),
    sets: new Map(),
    elements: Object.fromEntries(MAPS.map((name) => [name, new Map()])) as unknown as Content['elements'],
  };
}

/** Where the node is. */
export interface Place {
  /** All pods of the cluster. */
  readonly podNetwork: string;
  /** Those of the node. */
  readonly own: string;
}

/** What routes have put in, which is made once for each place as long as the route is the same object. */
const made = new WeakMap<Place, WeakMap<PortRoute, Piece>>();

/** All of it. */
export function contentOf(routes: PortRoutes, place: Place): Content {
  const pieces = made.get(place) ?? new WeakMap<PortRoute, Piece>();
  made.set(place, pieces);
  const chains = new Map<string, Chain>();
  const sets = new Map<string, number>();
  const elements = emptyContent().elements as Record<MapName, Map<string, string>>;
  for (const route of routes.values()) {
    const piece = pieces.get(route) ?? pieceOf(route, place);
    pieces.set(route, piece);
    for (const [name, chain] of piece.chains) chains.set(name, chain);
    for (const [name, seconds] of piece.sets) sets.set(name, seconds);
    for (const [map, key, value] of piece.elements) elements[map].set(key, value);
  }
  return { chains, sets, elements };
}

/** Where packets over UDP are led, as flows.ts names places. */
export function* ledOverUdp({ elements }: Content): Iterable<string> {
  for (const key of [...elements['service-ips'].keys(), ...elements['node-ports'].keys()]) {
    const [, ip = '', port] = /^(?:(\S+) \. )?udp \. (\d+)$/.exec(key) ?? [];
    if (port !== undefined) yield `${ip}:${port}`;
  }
}

/** A chain as it is written: its last rule bears the mark. */
export function marked(rules: readonly string[]): Chain {
  const hash = createHash('sha256').update(rules.join('\n')).digest('hex').slice(0, 16);
  const mark = `${rules.length}:${hash}`;
  return { mark, rules: [...rules.slice(0, -1), `${rules.at(-1)} comment "${mark}"`] };
}

function pieceOf(route: PortRoute, { podNetwork, own }: Place): Piece {
  const { id, clusterIP, targets, local, isInsideLocal, isOutsideLocal, affinitySeconds } = route;
  const elements: [MapName, string, string][] = [];
  if (clusterIP !== undefined) elements.push(['cluster-ips', clusterIP, '']);
  if (targets.length === 0) return { chains: [], sets: [], elements: [...elements, ...refusals(route)] };
  const chains: [string, Chain][] = [[`svc/${id}`, marked(leading(route, targets, podNetwork))]];
  if (local.length > 0) chains.push([`loc/${id}`, marked(leading(route, local, podNetwork))]);
  if (isReachedFromOutside(route)) chains.push([`ext/${id}`, marked(fromOutside(route, podNetwork))]);
  if (route.isRestricted && route.balancerIPs.length > 0)
    chains.push([`lb/${id}`, marked(restricting(route))]);
  const all = distinct([...targets, ...local]);
  const sets: [string, number][] = [];
  if (affinitySeconds !== undefined) {
    for (const target of all) {
      sets.push([staySet(route, target), affinitySeconds]);
      chains.push([`ep/${id}/${target.ip}/${target.port}`, marked(staying(route, target))]);
    }
  }
  const inside = isInsideLocal ? 'loc' : 'svc';
  const isLed = inside === 'svc' || local.length > 0;
  elements.push(...ways(route, isLed ? `goto ${inside}/${id}` : undefined));
  // Whoever has not been led to a pod by then.
  if (isOutsideLocal && local.length === 0) elements.push(...refusals(route));
  // Only a pod of this node can be led back to itself here.
  const here = all.filter(({ ip, isLocal }) => isLocal || contains(own, `${ip}/32`));
  for (const ip of new Set(here.map((one) => one.ip))) elements.push(['hairpin', `${ip} . ${ip}`, '']);
  return { chains, sets, elements };
}

function isReachedFromOutside({ externalIPs, balancerIPs, nodePort }: PortRoute): boolean {
  return nodePort !== undefined || externalIPs.length + balancerIPs.length > 0;
}

/** Nobody answers: whoever asks is told at once. */
function refusals({ protocol, port, nodePort, clusterIP, externalIPs, balancerIPs }: PortRoute) {
  const addresses = [...(clusterIP === undefined ? [] : [clusterIP]), ...externalIPs, ...balancerIPs];
  const elements = addresses.map((ip): [MapName, string, string] => [
    'refused-ips',
    `${ip} . ${protocol} . ${port}`,
    'goto refuse',
  ]);
  if (nodePort !== undefined) elements.push(['refused-ports', `${protocol} . ${nodePort}`, 'goto refuse']);
  return elements;
}

/** `inside`: where the cluster's own address leads; what is not led there is refused. */
function ways(route: PortRoute, inside: string | undefined): [MapName, string, string][] {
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
 * Draws a target. Answers to what is no pod have to come back the same way, so it bears the node's own address. The
 * kernel takes the map of a rule away a moment before the rule: a packet that finds it empty goes on to the last rule,
 * which needs none.
 */
function leading(route: PortRoute, targets: readonly Target[], podNetwork: string): string[] {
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
  for (const target of targets) rules.push(`ip saddr @${staySet(route, target)} goto ${chainOf(target)}`);
  const list = targets.map((target, index) => `${index} : goto ${chainOf(target)}`).join(', ');
  rules.push(`numgen random mod ${targets.length} vmap { ${list} }`, `goto ${chainOf(first)}`);
  return rules;
}

/** A set that is full keeps nobody from being led. */
function staying(route: PortRoute, target: Target): string[] {
  return [
    `update @${staySet(route, target)} { ip saddr }`,
    `meta l4proto ${route.protocol} dnat ip to ${target.ip}:${target.port}`,
  ];
}

/** The time is in the name, since a set's time cannot be changed. */
function staySet({ id, affinitySeconds }: PortRoute, { ip, port }: Target): string {
  return `stay/${id}/${ip}/${port}/${affinitySeconds}`;
}

function fromOutside({ id, isOutsideLocal, local }: PortRoute, podNetwork: string): string[] {
  if (!isOutsideLocal) return ['jump mark-source', `goto svc/${id}`];
  return [
    `ip saddr ${podNetwork} goto svc/${id}`,
    'fib saddr type local jump mark-source',
    `fib saddr type local goto svc/${id}`,
    ...(local.length > 0 ? [`goto loc/${id}`] : []),
  ];
}

function restricting({ id, sourceRanges }: PortRoute): string[] {
  return [...sourceRanges.map((range) => `ip saddr ${range} goto ext/${id}`), 'drop'];
}

function distinct(targets: readonly Target[]): Target[] {
  return [...new Map(targets.map((target) => [`${target.ip}:${target.port}`, target] as const)).values()];
}
