// How fast pods may be driven away from nodes that are not ready, by Kubernetes' rules for zones: a fault of the
// network is not a hundred dead machines. Pure: the nodes as a host sees them.
import type { KubeObject } from '../../schemas/object.ts';

export interface BrakeLimits {
  /** Between one node and the next in a zone that is well: Kubernetes' node-eviction-rate of 0.1 a second. */
  readonly evictEveryMs: number;
  /** The same in a large zone of which most is unhealthy: secondary-node-eviction-rate. */
  readonly evictSlowlyMs: number;
  /** From this share of nodes on a zone counts as disturbed: unhealthy-zone-threshold. */
  readonly unhealthyShare: number;
  /** A disturbed zone of up to so many nodes drives nothing away: large-cluster-size-threshold. */
  readonly smallZone: number;
  /** Nodes that fall silent together are seen to do so within this; none is acted on before. */
  readonly settleMs: number;
}

export const BRAKE: BrakeLimits = {
  evictEveryMs: 10_000,
  evictSlowlyMs: 100_000,
  unhealthyShare: 0.55,
  smallZone: 50,
  settleMs: 5_000,
};

/** A node as the brake sees it. */
export interface Health {
  readonly key: string;
  readonly zone: string;
  readonly isReady: boolean;
  /** RFC 3339: since when. The longest unready goes first, the same on every host. */
  readonly since: string;
  readonly isEvicting: boolean;
}

export interface Zone {
  readonly nodes: readonly Health[];
  /** A few unhealthy nodes are normal; most of them are a disturbance; all of them say nothing of any. */
  readonly state: 'normal' | 'disturbed' | 'dark';
}

const REGION = 'topology.kubernetes.io/region';
const ZONE = 'topology.kubernetes.io/zone';
/** As many unhealthy nodes are never a disturbance. */
const FEW = 2;

export function zoneOf({ metadata: { labels = {} } }: Pick<KubeObject, 'metadata'>): string {
  return `${labels[REGION] ?? ''}:${labels[ZONE] ?? ''}`;
}

export function zonesOf(nodes: Iterable<Health>, { unhealthyShare }: BrakeLimits): Map<string, Zone> {
  const grouped = new Map<string, Health[]>();
  for (const node of nodes) {
    const zone = grouped.get(node.zone);
    if (zone) zone.push(node);
    else grouped.set(node.zone, [node]);
  }
  const zones = new Map<string, Zone>();
  for (const [name, all] of grouped) {
    const unready = all.filter(({ isReady }) => !isReady).length;
    const isMost = unready > FEW && unready / all.length >= unhealthyShare;
    zones.set(name, {
      nodes: all,
      state: unready === all.length ? 'dark' : isMost ? 'disturbed' : 'normal',
    });
  }
  return zones;
}

/** True when every node of the cluster is unhealthy: then it is the cluster's own eyes that are to be doubted. */
export function isAllDark(zones: ReadonlyMap<string, Zone>): boolean {
  return [...zones.values()].every(({ state }) => state === 'dark');
}

/** Milliseconds between two nodes of the zone; undefined: none. A dark zone among others is believed. */
export function paceOf({ state, nodes }: Zone, limits: BrakeLimits): number | undefined {
  if (state !== 'disturbed') return limits.evictEveryMs;
  return nodes.length > limits.smallZone ? limits.evictSlowlyMs : undefined;
}

/** Whose turn it is: always the same one, until the view shows that its pods are let go. */
export function nextOf({ nodes }: Zone): Health | undefined {
  let next: Health | undefined;
  for (const node of nodes) {
    if (node.isReady || node.isEvicting) continue;
    if (!next || node.since < next.since || (node.since === next.since && node.key < next.key)) next = node;
  }
  return next;
}
