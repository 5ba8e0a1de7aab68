// Which routes of others the kernel takes instead of ours: those to a part of a range, and those to all of it with a
// better metric. Pure.
import { contains } from '../../../../schemas/ipv4-range.ts';

/** As `ip -j route` has it; one without a metric has 0. */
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

/** Those of `routes` that lead packets to one of our ranges elsewhere, as `ip route` shows them; `metric` is ours. */
export function foreignRoutes(
  routes: readonly KernelRoute[],
  ranges: readonly string[],
  metric: number,
): string[] {
  const isFirst = (route: KernelRoute) =>
    ranges.some(
      (range) => contains(range, route.dst) && (route.dst !== range || (route.metric ?? 0) < metric),
    );
  // Another node of this machine has the same ways as we.
  const isOurWay = ({ dst, gateway }: KernelRoute) =>
    routes.some((own) => own.metric === metric && own.dst === dst && own.gateway === gateway);
  return routes.filter((route) => isFirst(route) && !isOurWay(route)).map(routeText);
}

/** The route as `ip route` prints it. */
export function routeText({ type, dst, gateway, dev, table, protocol, metric }: KernelRoute): string {
  const named = { via: gateway, dev, table, proto: protocol, metric };
  const words = Object.entries(named).flatMap(([name, value]) => (value === undefined ? [] : [name, value]));
  return [...(type === undefined ? [] : [type]), dst, ...words].join(' ');
}
