// The routes of all Services on a node, updated one Service at a time. Pure.
//
// Conflicts are resolved so that each address and port has one owner. A cluster IP belongs to its Service on all ports,
// because users can list any address in `externalIPs`. For other addresses, a load balancer IP wins over an external
// IP, and ties go to the first Service by name.
import { sameJson } from '../../../../../schemas/json.ts';
import type { PortRoute, PortRoutes, Target } from '../../../ports/proxy.ts';
import type { CompiledService } from './compile.ts';

/** With this many endpoints, a further one changes little for a Service's clients. */
const MANY_TARGETS = 8;

export class RouteTable {
  /** By Service key. */
  private readonly compiled = new Map<string, CompiledService>();
  private resolved: ReadonlyMap<string, PortRoute> = new Map();

  /** Sets the routes of one Service. Returns true if they changed. */
  set(service: string, compiled: CompiledService): boolean {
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
    const requested = inOrder.flatMap(([, { routes }]) => routes);
    const owned = resolveOwnership(requested);
    const resolved = new Map<string, PortRoute>();
    requested.forEach((route, i) => {
      const own = restrictTo(route, owned[i]!);
      const before = this.resolved.get(route.id);
      resolved.set(route.id, before && sameRoute(before, own) ? before : own);
    });
    this.resolved = resolved;
    return resolved;
  }
}

/** Whether the only difference is further endpoints for traffic that already has many. */
export function onlyGrows(before: PortRoutes, after: PortRoutes): boolean {
  if (before.size !== after.size) return false;
  return [...after].every(([id, route]) => {
    const former = before.get(id);
    if (former === route) return true;
    if (!former || !sameJson(former, { ...route, targets: former.targets, local: former.local }))
      return false;
    const usesLocal = route.isInsideLocal || route.isOutsideLocal;
    return keepsMany(former.targets, route.targets) && (!usesLocal || keepsMany(former.local, route.local));
  });
}

function keepsMany(before: readonly Target[], after: readonly Target[]): boolean {
  const keyOf = ({ ip, port, isLocal }: Target): string => `${ip} ${port} ${isLocal}`;
  const kept = new Set(after.map(keyOf));
  return before.length >= MANY_TARGETS && before.every((target) => kept.has(keyOf(target)));
}

type Owned = Pick<PortRoute, 'clusterIP' | 'balancerIPs' | 'externalIPs' | 'nodePort'>;

/** For each route, the requested addresses and node port that it wins. */
function resolveOwnership(routes: readonly PortRoute[]): Owned[] {
  const taken = new Set<string>();
  const take = (key: string) => !taken.has(key) && taken.add(key) !== undefined;
  const takeAt = (address: string, { protocol, port }: PortRoute) => take(`${address} ${protocol} ${port}`);
  const clusterIPs = new Set(routes.map(({ clusterIP }) => clusterIP));
  const outside = (addresses: readonly string[], route: PortRoute) =>
    addresses.filter((address) => !clusterIPs.has(address) && takeAt(address, route));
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
function restrictTo(route: PortRoute, owned: Owned): PortRoute {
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
