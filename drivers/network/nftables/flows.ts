// Finds stale UDP flows in the output of conntrack(8), among the frontends whose routes changed. UDP flows are never
// closed, so a client that keeps sending would never be rerouted, and would reach the next pod that gets the same IP.
// Pure.

import type { PortRoute, PortRoutes, Target } from '../../../actors/node/ports/proxy.ts';
import { POD_NETWORK } from '../../../schemas/addresses.ts';
import { contains } from '../../../schemas/ipv4-range.ts';

/**
 * Routes by UDP frontend: `10.96.0.20:53`, or `:30053` for a node port on all addresses of the node. The route is
 * undefined if a previous agent installed the frontend, so that its targets are unknown.
 */
export type UdpFrontends = ReadonlyMap<string, PortRoute | undefined>;

/** Selects the flows that share these three values. */
export interface StaleFlow {
  /** The original destination address. */
  readonly to: string;
  readonly port: number;
  /** The source address of replies. */
  readonly replySource: string;
}

export interface FrontendChange {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  readonly before: UdpFrontends;
  readonly now: UdpFrontends;
  /** The node's own addresses. */
  readonly node: readonly string[];
}

const FLOW =
  /^udp\s.*?\bsrc=(\S+) dst=(\S+) sport=\d+ dport=(\d+) .*?\bsrc=(\S+) dst=\S+ sport=(\d+) dport=\d+/;
const UNREPLIED = '[UNREPLIED]';

export function udpFrontendsOf(routes: PortRoutes): UdpFrontends {
  const frontends = new Map<string, PortRoute>();
  for (const route of routes.values()) {
    if (route.protocol !== 'udp') continue;
    for (const ip of [route.clusterIP, ...route.externalIPs, ...route.balancerIPs]) {
      if (ip !== undefined) frontends.set(`${ip}:${route.port}`, route);
    }
    if (route.nodePort !== undefined) frontends.set(`:${route.nodePort}`, route);
  }
  return frontends;
}

/** Whether the change can make a flow stale. */
export function mayLeaveStaleFlows(before: UdpFrontends, now: UdpFrontends): boolean {
  return before.size !== now.size || [...now.keys()].some((frontend) => !isUnchanged(frontend, before, now));
}

function isUnchanged(frontend: string, before: UdpFrontends, now: UdpFrontends): boolean {
  return before.has(frontend) === now.has(frontend) && before.get(frontend) === now.get(frontend);
}

export function staleFlows(
  listing: string,
  { before, now, node, podNetwork = POD_NETWORK }: FrontendChange,
): StaleFlow[] {
  const stale = new Map<string, StaleFlow>();
  for (const line of listing.split('\n')) {
    const [, from = '', to = '', port = '', replySource = '', replyPort = ''] = FLOW.exec(line) ?? [];
    const address = `${to}:${port}`;
    const isAddress = now.has(address) || before.has(address);
    const frontend = isAddress ? address : `:${port}`;
    if (isUnchanged(frontend, before, now)) continue;
    const route = now.get(frontend);
    // An untranslated flow to a node port number may belong to another computer or to a local program. If it has no
    // reply, it predates the node port, and would stay unrouted for as long as its client sends.
    const isServiceFlow =
      replySource !== to || (route !== undefined && (isAddress || line.includes(UNREPLIED)));
    if (!isServiceFlow) continue;
    const isInCluster = from === to || node.includes(from) || contains(podNetwork, `${from}/32`);
    const targets = route ? targetsAt(route, address, isInCluster) : [];
    if (targets.some(({ ip, port: at }) => ip === replySource && at === Number(replyPort))) continue;
    // With a Local traffic policy, this also resets in-cluster flows to the same pod.
    stale.set(`${address} ${replySource}`, { to, port: Number(port), replySource });
  }
  return [...stale.values()];
}

/**
 * Returns the valid targets for a destination. `isInCluster` marks an in-cluster client, which may reach any endpoint
 * even through an external address. `isInsideLocal` and `isOutsideLocal` mean that the internal or external traffic
 * policy is Local.
 */
function targetsAt(route: PortRoute, address: string, isInCluster: boolean): readonly Target[] {
  const { clusterIP, port, isInsideLocal, isOutsideLocal, targets, local } = route;
  const isInside = address === `${clusterIP}:${port}`;
  const isLocalOnly = isInside ? isInsideLocal : isOutsideLocal && !isInCluster;
  return isLocalOnly ? local : [...targets, ...local];
}
