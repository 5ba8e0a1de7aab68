// Serves load balancers on the ports that a node's container publishes. The engine leads such a port to an address of
// the container, and not to that of a load balancer, so each becomes a further node port of its Service.
import type { PacketRules, PortRoute, PortRoutes } from '../../ports/proxy.ts';

/**
 * Each of `ports` is as in `80/tcp`. It goes to the oldest Service that has it, unless it is a node port. A node
 * port accepts every source, so a Service with source ranges gets none.
 */
export function withPublishedPorts(rules: PacketRules, ports: readonly string[] = []): PacketRules {
  if (ports.length === 0) return rules;
  // The rules are written only for routes whose identity has changed.
  const copies = new WeakMap<PortRoute, PortRoute>();
  const withCopies = (routes: PortRoutes): PortRoutes => {
    const free = new Set(ports);
    for (const { nodePort, protocol } of routes.values()) free.delete(`${nodePort}/${protocol}`);
    const all = new Map(routes);
    const balanced = [...routes.values()].filter((one) => one.balancerIPs.length > 0 && !one.isRestricted);
    for (const route of balanced.sort(byAge)) {
      if (!free.delete(`${route.port}/${route.protocol}`)) continue;
      const copy = copies.get(route) ?? onNodePort(route);
      copies.set(route, copy);
      all.set(copy.id, copy);
    }
    return all;
  };
  return {
    reconcile: (ownCIDR, routes) => rules.reconcile(ownCIDR, withCopies(routes)),
    isIntact: () => rules.isIntact(),
  };
}

function byAge({ createdAt: left = '' }: PortRoute, { createdAt: right = '' }: PortRoute): number {
  return left.localeCompare(right);
}

function onNodePort({ clusterIP: _clusterIP, ...route }: PortRoute): PortRoute {
  return { ...route, id: `${route.id}/published`, nodePort: route.port, externalIPs: [], balancerIPs: [] };
}
