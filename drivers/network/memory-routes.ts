// In-memory PodRoutes adapter: stores the routes, and rejects those that a kernel would reject. `reconcile` replaces
// the routes, `segments` lists the local subnets, and a route's `how` is its mode, direct or VXLAN.

import type { PodRoute, PodRoutes } from '../../actors/node/ports/routes.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { contains } from '../../schemas/ipv4-range.ts';

export class MemoryPodRoutes implements PodRoutes {
  /** CIDRs for which other programs have routes that take precedence. */
  others: readonly string[] = [];
  private readonly subnets: readonly string[];
  private installed: readonly PodRoute[] = [];

  constructor(segments: readonly string[] = ['192.0.2.0/24']) {
    this.subnets = segments;
  }

  async segments(): Promise<string[]> {
    return [...this.subnets];
  }

  async reconcile(_ownCIDR: string, routes: readonly PodRoute[]): Promise<void> {
    const isReachable = ({ via, how }: PodRoute) =>
      how === 'vxlan' || this.subnets.some((segment) => contains(segment, `${via}/32`));
    this.installed = routes.filter(isReachable);
    const unreachable = routes.find((route) => !isReachable(route));
    if (unreachable) throw new TroupeError('SETUP', `${unreachable.via} is not on a subnet of this machine`);
  }

  async foreign(ranges: readonly string[]): Promise<string[]> {
    return this.others.filter((other) => ranges.some((range) => contains(range, other)));
  }

  async list(): Promise<PodRoute[]> {
    return [...this.installed].sort((left, right) => (left.podCIDR < right.podCIDR ? -1 : 1));
  }
}
