// A reference model of the packet filter: computes what happens to one packet under the given routes. The in-memory
// adapter uses it, and the conformance spec checks the kernel against it. Pure. In a route, `isInsideLocal` and
// `isOutsideLocal` mean that the internal or external traffic policy is Local, and `isRestricted` that `sourceRanges`
// applies.

import type { PortRoute, PortRoutes, Target } from '../../actors/node/ports/proxy.ts';
import { contains } from '../../schemas/ipv4-range.ts';

/** The first packet of a connection, entering or leaving the node. */
export interface Packet {
  readonly protocol: 'tcp' | 'udp';
  readonly from: string;
  readonly to: string;
  readonly port: number;
}

export interface NodeNetwork {
  /** The node's addresses. */
  readonly addresses: readonly string[];
  /** The cluster's pod network. */
  readonly podNetwork: string;
}

/** `kept` is true if the source address is preserved. Undefined means that no Service matches the packet. */
export type PacketVerdict =
  | { readonly target: Target; readonly kept: boolean }
  | 'refused'
  | 'dropped'
  | undefined;

export type ChooseTarget = (route: PortRoute, from: string, targets: readonly Target[]) => Target;

export function packetVerdictOf(
  routes: PortRoutes,
  packet: Packet,
  network: NodeNetwork,
  choose: ChooseTarget,
): PacketVerdict {
  const isPod = contains(network.podNetwork, `${packet.from}/32`);
  const forward = (route: PortRoute, isLocal: boolean, preservesSource: boolean): PacketVerdict => {
    const targets = isLocal ? route.local : route.targets;
    if (targets.length === 0) return 'refused';
    const target = choose(route, packet.from, targets);
    // Hairpin traffic must be masqueraded, or the pod would not recognize the reply.
    return { target, kept: preservesSource && target.ip !== packet.from };
  };
  const fromOutside = (route: PortRoute): PacketVerdict => {
    if (!route.isOutsideLocal) return forward(route, false, false);
    if (isPod) return forward(route, false, true);
    return network.addresses.includes(packet.from)
      ? forward(route, false, false)
      : forward(route, true, true);
  };
  let isKnown = false;
  for (const route of routes.values()) {
    if (route.clusterIP === packet.to) isKnown = true;
    if (route.protocol !== packet.protocol) continue;
    if (route.nodePort === packet.port && network.addresses.includes(packet.to)) return fromOutside(route);
    if (route.port !== packet.port) continue;
    if (route.clusterIP === packet.to) return forward(route, route.isInsideLocal, isPod);
    if (route.externalIPs.includes(packet.to)) return fromOutside(route);
    if (!route.balancerIPs.includes(packet.to)) continue;
    const isAllowed =
      !route.isRestricted || route.sourceRanges.some((range) => contains(range, `${packet.from}/32`));
    return isAllowed ? fromOutside(route) : route.targets.length === 0 ? 'refused' : 'dropped';
  }
  return isKnown ? 'refused' : undefined;
}
