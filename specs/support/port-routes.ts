// Builds Service port routes for specs. Omitted fields have the values of a plain ClusterIP Service.
import type { PortRoute, PortRoutes } from '../../actors/node/ports/proxy.ts';

export function portRoute(name: string, more: Partial<PortRoute> = {}): PortRoute {
  const { protocol = 'tcp', targets = [] } = more;
  return {
    id: `default/${name}/${protocol}/80`,
    protocol,
    port: 80,
    externalIPs: [],
    balancerIPs: [],
    sourceRanges: [],
    isRestricted: false,
    targets,
    local: targets.filter(({ isLocal }) => isLocal),
    isInsideLocal: false,
    isOutsideLocal: false,
    ...more,
  };
}

export function routesById(routes: readonly PortRoute[]): PortRoutes {
  return new Map(routes.map((one) => [one.id, one]));
}
