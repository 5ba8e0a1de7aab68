// A reference model of the packet filter: computes what happens to one packet under the given routes. The in-memory
// adapter uses it, and the conformance spec checks the kernel against it. Pure.
import { contains } from '../../../../schemas/ipv4-range.ts';
import type { PortRoute, PortRoutes, Target } from '../../ports/proxy.ts';

/** The first packet of a connection, entering or leaving the node. */
export interface Packet {
  readonly protocol: 'tcp' | 'udp';
  readonly from: string;
  readonly to: string;
  readonly port: number;
}

export interface PacketPlace {
  /** The node's addresses. */
  readonly addresses: readonly string[];
  /** The cluster's pod network. */
  readonly podNetwork: string;
}

/** `kept` is true if the source address is preserved. Undefined means that no Service matches the packet. */
export type Verdict = { readonly target: Target; readonly kept: boolean } | 'refused' | 'dropped' | undefined;

export type Choose = (route: PortRoute, from: string, targets: readonly Target[]) => Target;

export function verdictOn(routes: PortRoutes, packet: Packet, place: PacketPlace, choose: Choose): Verdict {
  const isPod = contains(place.podNetwork, `${packet.from}/32`);
  const led = (route: PortRoute, isLocal: boolean, isKept: boolean): Verdict => {
    const targets = isLocal ? route.local : route.targets;
    if (targets.length === 0) return 'refused';
    const target = choose(route, packet.from, targets);
    // Hairpin traffic must be masqueraded, or the pod would not recognize the reply.
    return { target, kept: isKept && target.ip !== packet.from };
  };
  const fromOutside = (route: PortRoute): Verdict => {
    if (!route.isOutsideLocal) return led(route, false, false);
    if (isPod) return led(route, false, true);
    return place.addresses.includes(packet.from) ? led(route, false, false) : led(route, true, true);
  };
  let isKnown = false;
  for (const route of routes.values()) {
    if (route.clusterIP === packet.to) isKnown = true;
    if (route.protocol !== packet.protocol) continue;
    if (route.nodePort === packet.port && place.addresses.includes(packet.to)) return fromOutside(route);
    if (route.port !== packet.port) continue;
    if (route.clusterIP === packet.to) return led(route, route.isInsideLocal, isPod);
    if (route.externalIPs.includes(packet.to)) return fromOutside(route);
    if (!route.balancerIPs.includes(packet.to)) continue;
    const mayCome =
      !route.isRestricted || route.sourceRanges.some((range) => contains(range, `${packet.from}/32`));
    return mayCome ? fromOutside(route) : route.targets.length === 0 ? 'refused' : 'dropped';
  }
  return isKnown ? 'refused' : undefined;
}
