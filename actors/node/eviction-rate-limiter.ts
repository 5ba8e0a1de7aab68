// Rate-limits pod eviction from nodes that are not ready, one node at a time, by the rules in zones.ts. Every host
// computes the same queue from its view, and only the host that owns the Node at the head of the queue acts. The next
// node is due only after the view shows the taint on the previous one. More hosts therefore do not evict faster, and a
// lagging view only slows eviction. Intervals use each host's monotonic clock; clocks of different hosts are never
// compared.

import { findCondition } from '../../schemas/conditions.ts';
import type { Node } from '../../schemas/node.ts';
import { readinessIn } from '../../schemas/node-state.ts';
import type { SourceHost } from '../resources/index.ts';
import type { Change } from '../runtime/index.ts';
import type { NodeContext } from './context.ts';
import {
  type EvictionRateLimits,
  evictionIntervalMs,
  groupByZone,
  isFullDisruption,
  type NodeHealth,
  nextNodeToEvict,
  zoneOf,
} from './zones.ts';

/** States of a Node actor whose agent has registered the node. `silent` means that its heartbeat has timed out. */
const REGISTERED_STATES: ReadonlySet<unknown> = new Set(['ready', 'silent']);

interface TrackedNode extends NodeHealth {
  readonly evictedAt: number | undefined;
  /** Monotonic time at which this host saw the node's readiness change. */
  readonly changedAt: number;
}

export class EvictionRateLimiter {
  private readonly host: SourceHost;
  private readonly limits: EvictionRateLimits;
  private readonly nodes = new Map<string, TrackedNode>();
  /** By zone: monotonic times at which eviction last started on a node, and at which a node last recovered. */
  private readonly lastEvictionAt = new Map<string, number>();
  private readonly lastRecoveryAt = new Map<string, number>();
  private readonly stopListening: () => void;
  private unready = 0;

  constructor(host: SourceHost, limits: EvictionRateLimits) {
    this.host = host;
    this.limits = limits;
    this.stopListening = host.view.onEach(['nodes'], (change) => this.onNodeChange(change));
  }

  stop(): void {
    this.stopListening();
  }

  /** Whether a node that is not ready may become due as time passes. */
  get hasQueue(): boolean {
    return (
      this.unready > 0 && [...this.nodes.values()].some(({ isReady, isEvicting }) => !isReady && !isEvicting)
    );
  }

  /**
   * Returns the nodes that must start or stop evicting now, with the event for each. `node.spare` stops the eviction.
   */
  due(): ReadonlyMap<string, 'node.evict' | 'node.spare'> {
    const due = new Map<string, 'node.evict' | 'node.spare'>();
    if (this.unready === 0) return due;
    const zones = groupByZone(this.nodes.values(), this.limits);
    if (isFullDisruption(zones)) {
      for (const { key, isEvicting } of this.nodes.values()) if (isEvicting) due.set(key, 'node.spare');
      return due;
    }
    const now = this.host.world.clock.monotonic();
    for (const [name, zone] of zones) {
      const intervalMs = evictionIntervalMs(zone, this.limits);
      const next = nextNodeToEvict(zone) as TrackedNode | undefined;
      if (intervalMs === undefined || !next) continue;
      const { settleMs } = this.limits;
      const hasSettled =
        now - next.changedAt >= settleMs && now - (this.lastRecoveryAt.get(name) ?? -settleMs) >= settleMs;
      if (!hasSettled || now - (this.lastEvictionAt.get(name) ?? -intervalMs) < intervalMs) continue;
      due.set(next.key, 'node.evict');
    }
    return due;
  }

  private onNodeChange({ key, now }: Change<Node>): void {
    const before = this.nodes.get(key);
    if (before && !before.isReady) this.unready -= 1;
    // Ignore a node that its agent has not registered yet: its missing heartbeat does not indicate a failure.
    if (!now || !REGISTERED_STATES.has(now.record.actor.value)) {
      this.nodes.delete(key);
      return;
    }
    const at = this.host.world.clock.monotonic();
    const { object, actor } = now.record;
    const { conditions = [] } = object.status ?? {};
    const { isEvicting = false, evictedAt } = actor.context as Partial<NodeContext>;
    const isReady = readinessIn(conditions) === 'True';
    const zone = zoneOf(object);
    const ready = findCondition(conditions, 'Ready');
    const changedAt = before?.isReady === isReady ? before.changedAt : at;
    this.nodes.set(key, {
      key,
      zone,
      isReady,
      isEvicting,
      since: ready?.lastTransitionTime ?? '',
      evictedAt,
      changedAt,
    });
    if (!isReady) this.unready += 1;
    if (isReady && before && !before.isReady) this.lastRecoveryAt.set(zone, at);
    if (evictedAt !== undefined && evictedAt !== before?.evictedAt) this.lastEvictionAt.set(zone, at);
  }
}
