// The routes of all Services of a node, kept up to date one Service at a time. Pure.
//
// No address has two owners. The one that the cluster gave a Service is that Service's alone, at every port, whatever
// others write: users may name any address as an external one. A port of any other address belongs to a Service whose
// load balancer has the address before one that names it, and among equals to the first by its name.
import { sameJson } from '../../../../../schemas/same-json.ts';
import type { PortRoute, PortRoutes } from '../../../ports/proxy.ts';
import type { Compiled } from './compile.ts';

export class RouteTable {
  /** By Service. */
  private readonly compiled = new Map<string, Compiled>();
  private settled: ReadonlyMap<string, PortRoute> = new Map();

  /** Takes in what one Service asks for by now; true when that is something else than before. */
  set(service: string, compiled: Compiled): boolean {
    const before = this.compiled.get(service);
    if (sameJson(before ?? { routes: [], problems: [] }, compiled)) return false;
    if (compiled.routes.length + compiled.problems.length > 0) this.compiled.set(service, compiled);
    else this.compiled.delete(service);
    return true;
  }

  *services(): Iterable<string> {
    yield* this.compiled.keys();
  }

  problems(service: string): readonly string[] {
    return this.compiled.get(service)?.problems ?? [];
  }

  /** Where all packets go now. Routes that have not changed are the same objects as before. */
  routes(): PortRoutes {
    const inOrder = [...this.compiled].sort(([left], [right]) => (left < right ? -1 : 1));
    const asked = inOrder.flatMap(([, { routes }]) => routes);
    const owned = ownedBy(asked);
    const settled = new Map<string, PortRoute>();
    asked.forEach((route, i) => {
      const own = only(route, owned[i]!);
      const before = this.settled.get(route.id);
      settled.set(route.id, before && sameRoute(before, own) ? before : own);
    });
    this.settled = settled;
    return settled;
  }
}

type Owned = Pick<PortRoute, 'clusterIP' | 'balancerIPs' | 'externalIPs' | 'nodePort'>;

/** What of the places that each route asks for is its own. */
function ownedBy(routes: readonly PortRoute[]): Owned[] {
  const taken = new Set<string>();
  const take = (place: string) => !taken.has(place) && taken.add(place) !== undefined;
  const takeAt = (address: string, { protocol, port }: PortRoute) => take(`${address} ${protocol} ${port}`);
  const given = new Set(routes.map(({ clusterIP }) => clusterIP));
  const outside = (addresses: readonly string[], route: PortRoute) =>
    addresses.filter((address) => !given.has(address) && takeAt(address, route));
  // Each kind of address is settled for all routes before the next one.
  const balancerIPs = routes.map((route) => outside(route.balancerIPs, route));
  const externalIPs = routes.map((route) => outside(route.externalIPs, route));
  return routes.map((route, i) => {
    const { clusterIP, protocol, nodePort } = route;
    return {
      balancerIPs: balancerIPs[i]!,
      externalIPs: externalIPs[i]!,
      ...(clusterIP !== undefined && takeAt(clusterIP, route) && { clusterIP }),
      ...(nodePort !== undefined && take(`${protocol} ${nodePort}`) && { nodePort }),
    };
  });
}

/** The route without what others have; the route itself when that is nothing. */
function only(route: PortRoute, owned: Owned): PortRoute {
  const isAll =
    owned.clusterIP === route.clusterIP &&
    owned.nodePort === route.nodePort &&
    owned.balancerIPs.length === route.balancerIPs.length &&
    owned.externalIPs.length === route.externalIPs.length;
  if (isAll) return route;
  const { clusterIP: _clusterIP, nodePort: _nodePort, ...rest } = route;
  return { ...rest, ...owned };
}

function sameRoute(left: PortRoute, right: PortRoute): boolean {
  return left === right || sameJson(left, right);
}
