// The routes of all Services on a node, updated one Service at a time. Pure.
//
// Conflicts are resolved so that each address and port has one owner. A cluster IP belongs to its Service on all ports,
// because users can list any address in `externalIPs`. For other addresses, a load balancer IP wins over an external
// IP, and ties go to the first Service by name.
import { sameJson } from '../../../../../schemas/same-json.ts';
import type { PortRoute, PortRoutes } from '../../../ports/proxy.ts';
import type { Compiled } from './compile.ts';

export class RouteTable {
  /** By Service key. */
  private readonly compiled = new Map<string, Compiled>();
  private settled: ReadonlyMap<string, PortRoute> = new Map();

  /** Sets the routes of one Service. Returns true if they changed. */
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

  /** All routes after conflict resolution. Unchanged routes keep their object identity. */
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

/** For each route, the requested addresses and node port that it wins. */
function ownedBy(routes: readonly PortRoute[]): Owned[] {
  const taken = new Set<string>();
  const take = (place: string) => !taken.has(place) && taken.add(place) !== undefined;
  const takeAt = (address: string, { protocol, port }: PortRoute) => take(`${address} ${protocol} ${port}`);
  const given = new Set(routes.map(({ clusterIP }) => clusterIP));
  const outside = (addresses: readonly string[], route: PortRoute) =>
    addresses.filter((address) => !given.has(address) && takeAt(address, route));
  // Load balancer IPs are assigned for all routes before external IPs.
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

/** The route restricted to what it owns. Returns the same object if it owns everything. */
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
