// Computes the routes to the pods of other computers. A computer on the same subnet is used as the gateway directly,
// unless WireGuard would drop that. Others are reached over VXLAN. Node objects are untrusted input, so only valid
// addresses and pod CIDRs that do not overlap are used.
import { POD_NETWORK } from '../../../../schemas/addresses.ts';
import { contains, networkOf, overlaps } from '../../../../schemas/ipv4-range.ts';
import type { Node } from '../../../../schemas/node.ts';
import type { PodRoute } from '../../ports/routes.ts';

export interface LocalNodeNetwork {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The name of this computer's node. */
  readonly node: string;
  /** The node's InternalIP. */
  readonly address: string;
  readonly segments: readonly string[];
  /** The destinations that the link carries. Default: all. */
  readonly allowedRanges?: readonly string[];
}

/**
 * Returns the routes that a computer needs, sorted by CIDR. If two nodes have overlapping pod CIDRs, the older node
 * wins. A node with this node's own address is skipped: it shares this computer's routes or is unreachable, see
 * {@link nodesWithSameAddress}.
 */
export function desiredPodRoutes(nodes: readonly Node[], self: LocalNodeNetwork): PodRoute[] {
  const ownCIDR = nodes.find(({ metadata }) => metadata.name === self.node)?.spec?.podCIDR;
  const taken = ownCIDR === undefined ? [] : [ownCIDR];
  const routes: PodRoute[] = [];
  for (const node of [...nodes].sort(byAge)) {
    const podCIDR = node.spec?.podCIDR ?? '';
    const via = internalIpOf(node);
    if (node.metadata.name === self.node || via === undefined || via === self.address) continue;
    if (!isValidPodCidr(podCIDR, self.podNetwork) || taken.some((other) => overlaps(other, podCIDR)))
      continue;
    taken.push(podCIDR);
    const isOnSubnet = self.segments.some((segment) => contains(segment, `${via}/32`));
    const isDirect = isOnSubnet && (self.allowedRanges?.some((range) => overlaps(range, podCIDR)) ?? true);
    routes.push({ podCIDR, via, how: isDirect ? 'direct' : 'vxlan' });
  }
  return routes.sort((left, right) => (left.podCIDR < right.podCIDR ? -1 : 1));
}

/**
 * Returns the nodes on other computers that report this node's address, as virtual machines behind separate NAT
 * networks do. The boot ID identifies nodes on the same computer.
 */
export function nodesWithSameAddress(
  nodes: readonly Node[],
  self: Pick<LocalNodeNetwork, 'node' | 'address'>,
): string[] {
  const bootIdOf = (node?: Node) => node?.status?.nodeInfo?.bootID || undefined;
  const ownBootId = bootIdOf(nodes.find(({ metadata }) => metadata.name === self.node));
  const isDuplicate = (node: Node) =>
    internalIpOf(node) === self.address &&
    ownBootId !== undefined &&
    (bootIdOf(node) ?? ownBootId) !== ownBootId;
  return nodes.filter(isDuplicate).map(({ metadata }) => metadata.name);
}

function byAge({ metadata: left }: Node, { metadata: right }: Node): number {
  const [a, b] = [left, right].map(({ creationTimestamp = '', name }) => `${creationTimestamp} ${name}`);
  return a! < b! ? -1 : 1;
}

function internalIpOf({ status }: Node): string | undefined {
  const address = status?.addresses?.find(({ type }) => type === 'InternalIP')?.address ?? '';
  return networkOf(`${address}/32`) === `${address}/32` ? address : undefined;
}

function isValidPodCidr(cidr: string, podNetwork: string = POD_NETWORK): boolean {
  return networkOf(cidr) === cidr && contains(podNetwork, cidr);
}
