// Maps Service routes to virtual services of IPVS, the kernel's load balancer, with pods as their targets. IPVS ignores
// the client's address, so rules that depend on it are in nftables: see filter.ts. Pure. In a route, `isInsideLocal`
// and `isOutsideLocal` mean that the internal or external traffic policy is Local.
import type { PortRoute, PortRoutes, Target } from '../../../actors/node/ports/proxy.ts';

/** The IPVS schedulers, which choose the target of a new connection. */
export const SCHEDULERS = ['rr', 'wrr', 'lc', 'wlc', 'sh', 'dh', 'sed', 'nq'] as const;
export type Scheduler = (typeof SCHEDULERS)[number];

export interface VirtualService {
  /** The scheduler and its options as ipvsadm(8) lists them: `rr persistent 600`. */
  readonly how: string;
  /**
   * Weights by target, such as `10.244.1.2:8080`. A target with weight 0 keeps its connections but gets no new ones.
   */
  readonly targets: ReadonlyMap<string, number>;
}

/** Keyed by protocol, address and port: `tcp 10.96.0.20:80`. */
export type VirtualServices = ReadonlyMap<string, VirtualService>;

export interface VirtualServiceOptions {
  /** The addresses that serve node ports. */
  readonly nodeAddresses: readonly string[];
  readonly scheduler: Scheduler;
}

export function buildVirtualServices(routes: PortRoutes, options: VirtualServiceOptions): VirtualServices {
  const virtuals = new Map<string, VirtualService>();
  for (const route of routes.values()) {
    const { protocol, port, clusterIP, externalIPs, balancerIPs, nodePort } = route;
    const how = schedulingOf(options.scheduler, route.affinitySeconds);
    const add = (ip: string, at: number, chosen: readonly Target[]) => {
      if (chosen.length === 0) return;
      const targets = new Map(chosen.map((target) => [`${target.ip}:${target.port}`, 1]));
      virtuals.set(`${protocol} ${ip}:${at}`, { how, targets });
    };
    if (clusterIP !== undefined) add(clusterIP, port, route.isInsideLocal ? route.local : route.targets);
    const outside = externalTargets(route);
    for (const ip of [...externalIPs, ...balancerIPs]) add(ip, port, outside);
    if (nodePort !== undefined) for (const ip of options.nodeAddresses) add(ip, nodePort, outside);
  }
  return virtuals;
}

/**
 * Returns the addresses for the dummy interface: all Service IPs, and those with draining connections. The node's own
 * addresses are excluded even if a Service lists one as an external IP, so their other ports are unaffected.
 */
export function addressesToBind(
  routes: PortRoutes,
  virtuals: VirtualServices,
  nodeAddresses: readonly string[],
): ReadonlySet<string> {
  const virtualIPs = [...virtuals.keys()].map((key) => key.slice(key.indexOf(' ') + 1, key.lastIndexOf(':')));
  return new Set([...serviceAddresses(routes), ...virtualIPs].filter((ip) => !nodeAddresses.includes(ip)));
}

/** Returns the cluster IPs, external IPs and load balancer IPs of all Services. */
export function serviceAddresses(routes: PortRoutes): ReadonlySet<string> {
  const addresses = [...routes.values()].flatMap(({ clusterIP, externalIPs, balancerIPs }) => [
    ...(clusterIP === undefined ? [] : [clusterIP]),
    ...externalIPs,
    ...balancerIPs,
  ]);
  return new Set(addresses);
}

/** Yields the UDP frontends among these virtual service keys, in the format of nftables/flows.ts. */
export function* ipvsUdpFrontends(
  keys: Iterable<string>,
  nodeAddresses: readonly string[],
): Iterable<string> {
  for (const key of keys) {
    const [, ip = '', port] = /^udp (.+):(\d+)$/.exec(key) ?? [];
    if (port !== undefined) yield `${nodeAddresses.includes(ip) ? '' : ip}:${port}`;
  }
}

/** Falls back to all targets if none is local. The filter then admits only clients that may use remote endpoints. */
function externalTargets({ isOutsideLocal, local, targets }: PortRoute): readonly Target[] {
  return isOutsideLocal && local.length > 0 ? local : targets;
}

function schedulingOf(scheduler: Scheduler, affinitySeconds: number | undefined): string {
  // Without this flag, `sh` rejects the clients of a draining target.
  const flags = scheduler === 'sh' ? ' (sh-fallback)' : '';
  return `${scheduler}${flags}${affinitySeconds === undefined ? '' : ` persistent ${affinitySeconds}`}`;
}
