// Rate-limits pod eviction from nodes that are not ready, one node at a time, by the rules in zones.ts. Every host
// computes the same queue from its view, and only the host that owns the Node at the head of the queue acts. The next
// node is due only after the view shows the taint on the previous one. More hosts therefore do not evict faster, and a
// lagging view only slows eviction. Intervals use each host's monotonic clock; clocks of different hosts are never
// compared.

import { findCondition } from '../../schemas/conditions.ts';
import type { Node } from '../../schemas/node.ts';
import { readinessIn } from '../../schemas/node-state.ts';
import type { SourceHost } from '../kernel/dispatch/watch.ts';
import type { Change } from '../kernel/store/view-entry.ts';
import type { NodeContext } from './machine.ts';
import { type BrakeLimits, type Health, isAllDark, nextOf, paceOf, zoneOf, zonesOf } from './zones.ts';

/** States of a Node actor whose agent has registered the node. */
const DESCRIBED: ReadonlySet<unknown> = new Set(['ready', 'silent']);

interface Known extends Health {
  readonly evictedAt: number | undefined;
  /** Monotonic time at which this host saw the node's readiness change. */
  readonly turnedAt: number;
}

export class Brake {
  private readonly host: SourceHost;
  private readonly limits: BrakeLimits;
  private readonly nodes = new Map<string, Known>();
  /** By zone: monotonic times at which eviction last started on a node, and at which a node last recovered. */
  private readonly lastAt = new Map<string, number>();
  private readonly returnedAt = new Map<string, number>();
  private readonly stopListening: () => void;
  private unready = 0;

  constructor(host: SourceHost, limits: BrakeLimits) {
    this.host = host;
    this.limits = limits;
    this.stopListening = host.view.onEach(['nodes'], (change) => this.take(change));
  }

  stop(): void {
    this.stopListening();
  }

  /** Returns the nodes that must start or stop evicting now, with the event for each. */
  due(): ReadonlyMap<string, 'node.evict' | 'node.spare'> {
    const due = new Map<string, 'node.evict' | 'node.spare'>();
    if (this.unready === 0) return due;
    const zones = zonesOf(this.nodes.values(), this.limits);
    if (isAllDark(zones)) {
      for (const { key, isEvicting } of this.nodes.values()) if (isEvicting) due.set(key, 'node.spare');
      return due;
    }
    const now = this.host.world.clock.monotonic();
    for (const [name, zone] of zones) {
      const paceMs = paceOf(zone, this.limits);
      const next = nextOf(zone) as Known | undefined;
      if (paceMs === undefined || !next) continue;
      const { settleMs } = this.limits;
      const hasSettled =
        now - next.turnedAt >= settleMs && now - (this.returnedAt.get(name) ?? -settleMs) >= settleMs;
      if (!hasSettled || now - (this.lastAt.get(name) ?? -paceMs) < paceMs) continue;
      due.set(next.key, 'node.evict');
    }
    return due;
  }

  private take({ key, now }: Change<Node>): void {
    const before = this.nodes.get(key);
    if (before && !before.isReady) this.unready -= 1;
    // Ignore a node that its agent has not registered yet: its missing heartbeat does not indicate a failure.
    if (!now || !DESCRIBED.has(now.record.actor.value)) {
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
    const turnedAt = before?.isReady === isReady ? before.turnedAt : at;
    this.nodes.set(key, {
      key,
      zone,
      isReady,
      isEvicting,
      since: ready?.lastTransitionTime ?? '',
      evictedAt,
      turnedAt,
    });
    if (!isReady) this.unready += 1;
    if (isReady && before && !before.isReady) this.returnedAt.set(zone, at);
    if (evictedAt !== undefined && evictedAt !== before?.evictedAt) this.lastAt.set(zone, at);
  }
}
