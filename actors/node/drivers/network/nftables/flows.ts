// Flows of UDP that the kernel still leads where they should not go any more: nobody closes them, so that a client that
// goes on sending would never be led anew, and would reach whoever gets the address of its pod next. Found among all
// flows, as conntrack(8) lists them, by what is led otherwise than before. Pure.

import { POD_NETWORK } from '../../../../../schemas/addresses.ts';
import { contains } from '../../../../../schemas/ipv4-range.ts';
import type { PortRoute, PortRoutes, Target } from '../../../ports/proxy.ts';

/**
 * Where packets over UDP are led: `10.96.0.20:53`, and `:30053` at all addresses of the node. Undefined: by an earlier
 * agent, nobody knows to whom.
 */
export type Places = ReadonlyMap<string, PortRoute | undefined>;

/** Flows that have these three in common. */
export interface Stale {
  /** Where the client sends to. */
  readonly to: string;
  readonly port: number;
  /** Who answers. */
  readonly answerer: string;
}

export interface Change {
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  readonly before: Places;
  readonly now: Places;
  /** The node's own addresses. */
  readonly node: readonly string[];
}

const FLOW =
  /^udp\s.*?\bsrc=(\S+) dst=(\S+) sport=\d+ dport=(\d+) .*?\bsrc=(\S+) dst=\S+ sport=(\d+) dport=\d+/;
const UNREPLIED = '[UNREPLIED]';

export function placesOf(routes: PortRoutes): Places {
  const places = new Map<string, PortRoute>();
  for (const route of routes.values()) {
    if (route.protocol !== 'udp') continue;
    for (const ip of [route.clusterIP, ...route.externalIPs, ...route.balancerIPs]) {
      if (ip !== undefined) places.set(`${ip}:${route.port}`, route);
    }
    if (route.nodePort !== undefined) places.set(`:${route.nodePort}`, route);
  }
  return places;
}

/** Whether a flow may have become stale by the change. */
export function mayLeaveFlows(before: Places, now: Places): boolean {
  return before.size !== now.size || [...now.keys()].some((place) => !isLedAlike(place, before, now));
}

function isLedAlike(place: string, before: Places, now: Places): boolean {
  return before.has(place) === now.has(place) && before.get(place) === now.get(place);
}

export function staleFlows(
  listing: string,
  { before, now, node, podNetwork = POD_NETWORK }: Change,
): Stale[] {
  const stale = new Map<string, Stale>();
  for (const line of listing.split('\n')) {
    const [, from = '', to = '', port = '', answerer = '', answeredAt = ''] = FLOW.exec(line) ?? [];
    const address = `${to}:${port}`;
    const isAddress = now.has(address) || before.has(address);
    const place = isAddress ? address : `:${port}`;
    if (isLedAlike(place, before, now)) continue;
    const route = now.get(place);
    // Who answers at such a port himself may be another machine, or a program of this one. Where nobody does, the flow
    // is older than the node port, and as long as its client sends it is not led.
    const mayBeLed = answerer !== to || (route !== undefined && (isAddress || line.includes(UNREPLIED)));
    if (!mayBeLed) continue;
    const isOwn = from === to || node.includes(from) || contains(podNetwork, `${from}/32`);
    const targets = route ? targetsAt(route, address, isOwn) : [];
    if (targets.some(({ ip, port: at }) => ip === answerer && at === Number(answeredAt))) continue;
    // With one that has to stay on the node, the cluster's own flows to the same pod are led anew, too.
    stale.set(`${address} ${answerer}`, { to, port: Number(port), answerer });
  }
  return [...stale.values()];
}

/** Who may answer there; `isOwn`: those of the cluster, who are led anywhere by addresses that others use, too. */
function targetsAt(route: PortRoute, address: string, isOwn: boolean): readonly Target[] {
  const { clusterIP, port, isInsideLocal, isOutsideLocal, targets, local } = route;
  const isInside = address === `${clusterIP}:${port}`;
  const staysHere = isInside ? isInsideLocal : isOutsideLocal && !isOwn;
  return staysHere ? local : [...targets, ...local];
}
