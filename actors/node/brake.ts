// Lets go of the pods of nodes that are not ready, one node after another, no faster than the rules in zones.ts allow.
// Every host works out the same queue from its view, and only the host that holds the Node at its head acts; the next
// one's turn comes when the view shows the former's taint. So two hosts are no faster than one, and a view that lags
// makes them slower. Time is measured where news arrives, never by comparing clocks.

import { findCondition } from '../../schemas/conditions.ts';
import type { Node } from '../../schemas/node.ts';
import { readinessIn } from '../../schemas/node-state.ts';
import type { SourceHost } from '../kernel/dispatch/watch.ts';
import type { Change } from '../kernel/store/view-entry.ts';
import type { NodeContext } from './machine.ts';
import { type BrakeLimits, type Health, isAllDark, nextOf, paceOf, zoneOf, zonesOf } from './zones.ts';

/** States of a Node actor. */
const DESCRIBED: ReadonlySet<unknown> = new Set(['ready', 'silent']);

interface Known extends Health {
  readonly evictedAt: number | undefined;
  /** Monotonic time at which this host saw it turn ready or unready. */
  readonly turnedAt: number;
}

export class Brake {
  private readonly host: SourceHost;
  private readonly limits: BrakeLimits;
  private readonly nodes = new Map<string, Known>();
  /** By zone: monotonic times of the last node let go, and of the last one that came back. */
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

  /** The nodes whose turn it is to start or stop evicting, with the event for each. */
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
    // One that its agent has not described yet is no machine whose silence says anything.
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
