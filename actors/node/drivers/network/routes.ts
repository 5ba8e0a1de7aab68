// Which ways lead to the pods of other machines: the decision, and the port that carries it out. Where both
// machines share a segment the other one is the gateway; where a router lies between them, frames travel in
// VXLAN. Node objects come from the network, so nothing in them is believed that is not an address, or a
// range of pods nobody else has.

import { POD_NETWORK } from '../../../../schemas/addresses.ts';
import { contains, networkOf, overlaps } from '../../../../schemas/ipv4-range.ts';
import type { Node } from '../../../../schemas/node.ts';

/** The way to the pods of one other machine. */
export interface PodRoute {
  /** Its range of pod addresses: `10.244.2.0/24`. */
  readonly podCIDR: string;
  /** Its own address. */
  readonly via: string;
  readonly how: 'direct' | 'vxlan';
}

/**
 * The machine's routes to the pods of others. Real adapter: real-routes.ts; twin: memory-routes.ts. What others have
 * put there is never changed.
 */
export interface PodRoutes {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** Networks that this machine reaches without a router, as CIDR. */
  segments(): Promise<string[]>;
  /**
   * From now on there are these routes and no others of ours; `own` is the range of this machine's pods. Only what
   * differs is written. A route that cannot be is left out, the others are made, and then it rejects with SETUP.
   */
  keep(own: string, routes: readonly PodRoute[]): Promise<void>;
  /** Those of ours that are there, in the order of their ranges. */
  list(): Promise<PodRoute[]>;
  /** Routes of others that packets to these ranges take instead: `10.244.2.0/24 via 192.0.2.7 dev eth1`. */
  foreign(ranges: readonly string[]): Promise<string[]>;
}

/** Of a machine whose pods are on a network of somebody else: it knows the other nodes and keeps no routes. */
export const NO_ROUTES: PodRoutes = {
  segments: async () => [],
  keep: async () => {},
  list: async () => [],
  foreign: async () => [],
};

export interface RoutesFrom {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** This machine's node. */
  readonly node: string;
  /** Its InternalIP. */
  readonly address: string;
  readonly segments: readonly string[];
}

/**
 * The routes that a machine should have, in the order of their ranges. Of two nodes that claim one range, the one that
 * was there first counts. A node at our own address shares our routes already, or cannot be reached: {@link doubles}.
 */
export function routesWanted(nodes: readonly Node[], self: RoutesFrom): PodRoute[] {
  const own = nodes.find(({ metadata }) => metadata.name === self.node)?.spec?.podCIDR;
  const taken = own === undefined ? [] : [own];
  const routes: PodRoute[] = [];
  for (const node of [...nodes].sort(byAge)) {
    const podCIDR = node.spec?.podCIDR ?? '';
    const via = addressOf(node);
    if (node.metadata.name === self.node || via === undefined || via === self.address) continue;
    if (!isPodRange(podCIDR, self.podNetwork) || taken.some((other) => overlaps(other, podCIDR))) continue;
    taken.push(podCIDR);
    const isNear = self.segments.some((segment) => contains(segment, `${via}/32`));
    routes.push({ podCIDR, via, how: isNear ? 'direct' : 'vxlan' });
  }
  return routes.sort((left, right) => (left.podCIDR < right.podCIDR ? -1 : 1));
}

/**
 * Names of nodes on other machines that say they are at our own address, as virtual machines do whose default routes
 * lead through networks of their own. Nodes of one machine are known by its boot id.
 */
export function doubles(nodes: readonly Node[], self: Pick<RoutesFrom, 'node' | 'address'>): string[] {
  const bootOf = (node?: Node) => node?.status?.nodeInfo?.bootID || undefined;
  const own = bootOf(nodes.find(({ metadata }) => metadata.name === self.node));
  const isDouble = (node: Node) =>
    addressOf(node) === self.address && own !== undefined && (bootOf(node) ?? own) !== own;
  return nodes.filter(isDouble).map(({ metadata }) => metadata.name);
}

export function sameRoute(left: PodRoute, right: PodRoute): boolean {
  return left.podCIDR === right.podCIDR && left.via === right.via && left.how === right.how;
}

function byAge({ metadata: left }: Node, { metadata: right }: Node): number {
  const [a, b] = [left, right].map(({ creationTimestamp = '', name }) => `${creationTimestamp} ${name}`);
  return a! < b! ? -1 : 1;
}

function addressOf({ status }: Node): string | undefined {
  const address = status?.addresses?.find(({ type }) => type === 'InternalIP')?.address ?? '';
  return networkOf(`${address}/32`) === `${address}/32` ? address : undefined;
}

function isPodRange(cidr: string, podNetwork: string = POD_NETWORK): boolean {
  return networkOf(cidr) === cidr && contains(podNetwork, cidr);
}
