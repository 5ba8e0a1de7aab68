// Serves load balancers on the ports that a node's container publishes. The engine leads such a port to an address of
// the container, and not to that of a load balancer, so each becomes a further node port of its Service.
import type { PacketRules, PortRoute, PortRoutes } from '../../actors/node/ports/proxy.ts';

/**
 * Each of `ports` is as in `80/tcp`. It goes to the oldest Service that has it, unless it is a node port. A node
 * port accepts every source, so a Service with source ranges gets none.
 */
export function withPublishedPorts(rules: PacketRules, ports: readonly string[] = []): PacketRules {
  if (ports.length === 0) return rules;
  // The rules are written only for routes whose identity has changed.
  const copies = new WeakMap<PortRoute, PortRoute>();
  const withCopies = (routes: PortRoutes): PortRoutes => {
    const all = new Map(routes);
    for (const { route, holder } of claimsOn(ports, routes)) {
      if (holder) continue;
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

/** By `namespace/name`, a message for each load balancer that does not get a published port because another has it. */
export function publishedPortConflicts(routes: PortRoutes, ports: readonly string[]): Map<string, string> {
  const serviceOf = ({ id }: PortRoute) => id.split('/', 2).join('/');
  const conflicts = new Map<string, string>();
  for (const { route, holder } of claimsOn(ports, routes)) {
    const isReachable = ports.includes(`${route.nodePort}/${route.protocol}`);
    if (!holder || isReachable || serviceOf(holder) === serviceOf(route)) continue;
    conflicts.set(
      serviceOf(route),
      `the published port ${route.port}/${route.protocol} leads to Service ${serviceOf(holder)}: ` +
        'give this Service another port and --publish that, or --publish its node port',
    );
  }
  return conflicts;
}

interface Claim {
  readonly route: PortRoute;
  /** The route that already has the port. */
  readonly holder: PortRoute | undefined;
}

/** The routes of load balancers whose port is published, oldest first. */
function claimsOn(ports: readonly string[], routes: PortRoutes): Claim[] {
  const holders = new Map([...routes.values()].map((one) => [`${one.nodePort}/${one.protocol}`, one]));
  const balanced = [...routes.values()].filter((one) => one.balancerIPs.length > 0 && !one.isRestricted);
  return balanced.sort(byAge).flatMap((route) => {
    const port = `${route.port}/${route.protocol}`;
    const holder = holders.get(port);
    if (!holder) holders.set(port, route);
    return ports.includes(port) ? { route, holder } : [];
  });
}

function byAge({ createdAt: left = '' }: PortRoute, { createdAt: right = '' }: PortRoute): number {
  return left.localeCompare(right);
}

function onNodePort({ clusterIP: _clusterIP, ...route }: PortRoute): PortRoute {
  return { ...route, id: `${route.id}/published`, nodePort: route.port, externalIPs: [], balancerIPs: [] };
}
