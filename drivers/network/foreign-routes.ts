// Finds routes of other programs that take precedence over Troupe's: routes to a subnet of one of its CIDRs, or to the
// same CIDR with a lower metric. Pure.
import { contains } from '../../schemas/ipv4-range.ts';

/** A route as `ip -j route` prints it. A missing metric means 0. */
export interface KernelRoute {
  readonly type?: string;
  readonly dst: string;
  readonly gateway?: string;
  readonly dev?: string;
  /** Absent for the main table. */
  readonly table?: string;
  readonly protocol?: string;
  readonly metric?: number;
}

/**
 * Returns the routes that override Troupe's routes to `ranges`, formatted like `ip route`. `metric` is the metric of
 * Troupe's routes.
 */
export function foreignRoutes(
  routes: readonly KernelRoute[],
  ranges: readonly string[],
  metric: number,
): string[] {
  const takesPrecedence = (route: KernelRoute) =>
    ranges.some(
      (range) => contains(range, route.dst) && (route.dst !== range || (route.metric ?? 0) < metric),
    );
  // Another node on this computer installs the same routes, which is no conflict.
  const duplicatesOwnRoute = ({ dst, gateway }: KernelRoute) =>
    routes.some((own) => own.metric === metric && own.dst === dst && own.gateway === gateway);
  return routes.filter((route) => takesPrecedence(route) && !duplicatesOwnRoute(route)).map(routeText);
}

/** The route as `ip route` prints it. */
export function routeText({ type, dst, gateway, dev, table, protocol, metric }: KernelRoute): string {
  const named = { via: gateway, dev, table, proto: protocol, metric };
  const words = Object.entries(named).flatMap(([name, value]) => (value === undefined ? [] : [name, value]));
  return [...(type === undefined ? [] : [type]), dst, ...words].join(' ');
}
