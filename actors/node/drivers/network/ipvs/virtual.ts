// What Services ask of ip_vs, the kernel's load balancer: virtual services, each with the pods behind it. It knows
// nothing of who asks; what depends on that is told to nftables, see filter.ts. Pure.
import type { PortRoute, PortRoutes, Target } from '../../../ports/proxy.ts';

/** How a target is chosen for a new connection, in ip_vs' own words. */
export const SCHEDULERS = ['rr', 'wrr', 'lc', 'wlc', 'sh', 'dh', 'sed', 'nq'] as const;
export type Scheduler = (typeof SCHEDULERS)[number];

export interface Virtual {
  /** As ipvsadm(8) lists it: `rr persistent 600`. */
  readonly how: string;
  /** Weights by `10.244.1.2:8080`. One with weight 0 gets no new connections and keeps those that it has. */
  readonly targets: ReadonlyMap<string, number>;
}

/** By protocol, address and port: `tcp 10.96.0.20:80`. */
export type Virtuals = ReadonlyMap<string, Virtual>;

export interface VirtualPlace {
  /** The addresses at which the node has its node ports. */
  readonly nodeAddresses: readonly string[];
  readonly scheduler: Scheduler;
}

export function virtualsOf(routes: PortRoutes, place: VirtualPlace): Virtuals {
  const virtuals = new Map<string, Virtual>();
  for (const route of routes.values()) {
    const { protocol, port, clusterIP, externalIPs, balancerIPs, nodePort } = route;
    const how = howOf(place.scheduler, route.affinitySeconds);
    const add = (ip: string, at: number, chosen: readonly Target[]) => {
      if (chosen.length === 0) return;
      const targets = new Map(chosen.map((target) => [`${target.ip}:${target.port}`, 1]));
      virtuals.set(`${protocol} ${ip}:${at}`, { how, targets });
    };
    if (clusterIP !== undefined) add(clusterIP, port, route.isInsideLocal ? route.local : route.targets);
    const outside = targetsOutside(route);
    for (const ip of [...externalIPs, ...balancerIPs]) add(ip, port, outside);
    if (nodePort !== undefined) for (const ip of place.nodeAddresses) add(ip, nodePort, outside);
  }
  return virtuals;
}

/**
 * The addresses that the node takes packets for beside its own: all that Services have, and those where connections
 * still stand. At its own, such as one that a Service names as external, its other ports stay as they are.
 */
export function addressesOf(
  routes: PortRoutes,
  virtuals: Virtuals,
  nodeAddresses: readonly string[],
): ReadonlySet<string> {
  const led = [...virtuals.keys()].map((key) => key.slice(key.indexOf(' ') + 1, key.lastIndexOf(':')));
  return new Set([...serviceAddresses(routes), ...led].filter((ip) => !nodeAddresses.includes(ip)));
}

/** All that Services have. */
export function serviceAddresses(routes: PortRoutes): ReadonlySet<string> {
  const addresses = [...routes.values()].flatMap(({ clusterIP, externalIPs, balancerIPs }) => [
    ...(clusterIP === undefined ? [] : [clusterIP]),
    ...externalIPs,
    ...balancerIPs,
  ]);
  return new Set(addresses);
}

/** Where packets over UDP are led by virtual services of these keys, as nftables/flows.ts names places. */
export function* ledOverUdp(keys: Iterable<string>, nodeAddresses: readonly string[]): Iterable<string> {
  for (const key of keys) {
    const [, ip = '', port] = /^udp (.+):(\d+)$/.exec(key) ?? [];
    if (port !== undefined) yield `${nodeAddresses.includes(ip) ? '' : ip}:${port}`;
  }
}

/** Where no pod of the node is, only who may go to others gets here. */
function targetsOutside({ isOutsideLocal, local, targets }: PortRoute): readonly Target[] {
  return isOutsideLocal && local.length > 0 ? local : targets;
}

function howOf(scheduler: Scheduler, affinitySeconds: number | undefined): string {
  // Without the flag `sh` refuses the clients of a target that is on its way out.
  const flags = scheduler === 'sh' ? ' (sh-fallback)' : '';
  return `${scheduler}${flags}${affinitySeconds === undefined ? '' : ` persistent ${affinitySeconds}`}`;
}
