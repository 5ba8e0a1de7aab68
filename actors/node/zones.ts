// Kubernetes' per-zone rate limits for evicting pods from nodes that are not ready. They keep a network partition from
// being treated as many failed computers. Pure: the input is the nodes in a host's view.
import { groupBy } from '../../schemas/group-by.ts';
import type { KubeObject } from '../../schemas/object.ts';

export interface EvictionRateLimits {
  /** Interval between nodes in a healthy zone: Kubernetes' node-eviction-rate of 0.1 per second. */
  readonly evictEveryMs: number;
  /** Interval between nodes in a large, mostly unhealthy zone: secondary-node-eviction-rate. */
  readonly evictSlowlyMs: number;
  /** Fraction of unready nodes at which a zone is partially disrupted: unhealthy-zone-threshold. */
  readonly unhealthyShare: number;
  /** A partially disrupted zone with at most this many nodes evicts nothing: large-cluster-size-threshold. */
  readonly smallZone: number;
  /** Delay before acting on an unready node, so that nodes that fail together are all detected first. */
  readonly settleMs: number;
}

export const EVICTION_RATE_LIMITS: EvictionRateLimits = {
  evictEveryMs: 10_000,
  evictSlowlyMs: 100_000,
  unhealthyShare: 0.55,
  smallZone: 50,
  settleMs: 5_000,
};

/** The state of a node that eviction rate limiting needs. */
export interface NodeHealth {
  readonly key: string;
  readonly zone: string;
  readonly isReady: boolean;
  /** Time of the last readiness change, in RFC 3339. Every host picks the node that has been unready longest. */
  readonly since: string;
  readonly isEvicting: boolean;
}

export interface Zone {
  readonly nodes: readonly NodeHealth[];
  /**
   * Kubernetes' zone states: `disturbed` is PartialDisruption (most nodes unready), `dark` is FullDisruption (all
   * nodes).
   */
  readonly state: 'normal' | 'disturbed' | 'dark';
}

const REGION = 'topology.kubernetes.io/region';
const ZONE = 'topology.kubernetes.io/zone';
/** A zone with at most this many unready nodes is never partially disrupted. */
const MAX_TOLERATED_UNREADY = 2;

export function zoneOf({ metadata: { labels = {} } }: Pick<KubeObject, 'metadata'>): string {
  return `${labels[REGION] ?? ''}:${labels[ZONE] ?? ''}`;
}

export function groupByZone(
  nodes: Iterable<NodeHealth>,
  { unhealthyShare }: EvictionRateLimits,
): Map<string, Zone> {
  const grouped = groupBy(nodes, ({ zone }) => zone);
  const zones = new Map<string, Zone>();
  for (const [name, all] of grouped) {
    const unready = all.filter(({ isReady }) => !isReady).length;
    const isDisrupted = unready > MAX_TOLERATED_UNREADY && unready / all.length >= unhealthyShare;
    zones.set(name, {
      nodes: all,
      state: unready === all.length ? 'dark' : isDisrupted ? 'disturbed' : 'normal',
    });
  }
  return zones;
}

/** True when every node of the cluster is unready, which suggests a control plane failure rather than failed nodes. */
export function isFullDisruption(zones: ReadonlyMap<string, Zone>): boolean {
  return [...zones.values()].every(({ state }) => state === 'dark');
}

/**
 * Returns the milliseconds between evictions of two nodes in the zone, or undefined to evict nothing. A fully disrupted
 * zone is evicted at the normal rate, as long as another zone has ready nodes.
 */
export function evictionIntervalMs({ state, nodes }: Zone, limits: EvictionRateLimits): number | undefined {
  if (state !== 'disturbed') return limits.evictEveryMs;
  return nodes.length > limits.smallZone ? limits.evictSlowlyMs : undefined;
}

/** Returns the next node to evict. It stays the same node until the view shows that its eviction has started. */
export function nextNodeToEvict({ nodes }: Zone): NodeHealth | undefined {
  let next: NodeHealth | undefined;
  for (const node of nodes) {
    if (node.isReady || node.isEvicting) continue;
    if (!next || node.since < next.since || (node.since === next.since && node.key < next.key)) next = node;
  }
  return next;
}
