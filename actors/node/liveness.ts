// The read model of node heartbeats. A Node actor reconciles when its heartbeat stops or returns, and when the eviction
// rate limiter reaches it. Heartbeats never touch the durable bucket. Events: `node.silent` reports a heartbeat
// timeout, and `node.heard` that heartbeats have resumed. It also feeds the early signal in late-nodes.ts, which
// `node.late` reports.

import { BACKGROUND_SETTLE_MS, backgroundOf } from '../../messaging/background-clock.ts';
import { decode } from '../../messaging/envelope.ts';
import { idOfKey, keyOf } from '../../messaging/identity.ts';
import type { Clock, Subscription, Timer } from '../../messaging/ports.ts';
import type { Node } from '../../schemas/node.ts';
import type { NodeHeartbeat } from '../../schemas/protocols/node-heartbeat.ts';
import type { NodeNameGrant } from '../../schemas/protocols/node-holder.ts';
import { isRefusedVersion, olderProcessText } from '../../schemas/version.ts';
import type { State } from '../machines/index.ts';
import type { Notify, SourceHost } from '../resources/index.ts';
import type { NodeContext } from './context.ts';
import { EvictionRateLimiter } from './eviction-rate-limiter.ts';
import { isContested } from './holder.ts';
import { type LateNodes, lateNodesOf } from './late-nodes.ts';
import { UnassignedPods } from './unassigned-pods.ts';
import { EVICTION_RATE_LIMITS, type EvictionRateLimits } from './zones.ts';

export interface LivenessLimits extends EvictionRateLimits {
  /** A node without a heartbeat for this long becomes silent: Kubernetes' node-monitor-grace-period. */
  readonly silentMs: number;
  /** The shorter timeout that applies while another computer requests the node's name. */
  readonly contestedMs: number;
  /** Interval for checking heartbeats. */
  readonly checkMs: number;
}

export const LIVENESS: LivenessLimits = {
  ...EVICTION_RATE_LIMITS,
  silentMs: 40_000,
  contestedMs: 5_000,
  checkMs: 1_000,
};

/** After a check that is this late, heartbeats may still be waiting to be read. */
const STALL_MS = 2_000;
/** The size of the largest load balancer pool. */
const MAX_ADDRESSES = 65_536;

interface HeartbeatRecord {
  /** Monotonic time of the last heartbeat, or of when this host started waiting for one. */
  readonly sinceAt: number;
  /** True once a heartbeat was received. Before that, a recent `sinceAt` does not mean that the node is alive. */
  readonly hasHeartbeat: boolean;
  /** The agent's version at that heartbeat. */
  readonly version?: string;
}

export class Liveness {
  private readonly host: SourceHost;
  /** Measures the age of heartbeats, so it stops whenever their senders' clocks do. */
  private readonly clock: Clock;
  private readonly notify: Notify;
  private readonly limits: LivenessLimits;
  /** By node key. Cleared after this host was disconnected or stalled, since it may have missed heartbeats. */
  private readonly nodes = new Map<string, HeartbeatRecord>();
  private readonly heartbeats: Subscription;
  private readonly stopStatus: () => void;
  private readonly evictionLimiter: EvictionRateLimiter;
  private readonly unassignedPods: UnassignedPods;
  private readonly lateNodes: LateNodes;
  /** Nodes for which the last check found an event. */
  private readonly due = new Set<string>();
  private checkedAt: number;
  private timer: Timer;
  private stopped = false;

  constructor(host: SourceHost, notify: Notify, limits: LivenessLimits) {
    this.notify = notify;
    this.host = host;
    this.limits = limits;
    this.evictionLimiter = new EvictionRateLimiter(host, limits);
    this.unassignedPods = new UnassignedPods(host);
    this.lateNodes = lateNodesOf(host.view);
    this.clock = backgroundOf(host.world.clock);
    const { bus } = host.world;
    // The subject identifies the node.
    this.heartbeats = bus.subscribe(host.subjects.beats, ({ subject, data }) =>
      this.onHeartbeat(tokenOf(subject), data),
    );
    this.stopStatus = bus.onStatus(() => {
      this.nodes.clear();
      this.lateNodes.restart(this.clock.monotonic());
    });
    this.checkedAt = this.clock.monotonic();
    this.timer = this.clock.after(limits.checkMs, () => this.check());
  }

  stop(): void {
    this.stopped = true;
    this.stopStatus();
    this.evictionLimiter.stop();
    this.heartbeats.unsubscribe();
    this.timer.cancel();
  }

  /** Ignores heartbeats of unknown nodes, which bounds memory, and those with an outdated epoch. */
  private onHeartbeat(token: string, data: Uint8Array): void {
    const key = `nodes._.${token}`;
    const entry = this.host.view.get(key);
    if (entry === undefined) return;
    const { epoch }: NodeNameGrant = entry.record.actor.context;
    const sent = readHeartbeat(data);
    if (epoch !== undefined && sent.epoch < epoch) return;
    this.unassignedPods.onHeartbeat(key, sent.active);
    const now = this.clock.monotonic();
    const { metadata, status } = entry.record.object as Node;
    const version = status?.nodeInfo?.kubeletVersion;
    if (version !== this.nodes.get(key)?.version && isRefusedVersion(version)) {
      const text = olderProcessText(`the agent of node "${metadata.name}"`, version);
      this.host.world.trace.log('error', `refused: ${text}. Until then, the node gets no new pods`);
    }
    this.nodes.set(key, { sinceAt: now, hasHeartbeat: true, version });
    this.lateNodes.onHeartbeat(metadata.name, sent, now);
  }

  private check(): void {
    const now = this.clock.monotonic();
    let isWaiting = this.evictionLimiter.hasQueue;
    // This host was stalled and may have missed heartbeats.
    if (now - this.checkedAt >= this.limits.silentMs / 2) this.nodes.clear();
    this.checkLateNodes(now);
    this.checkedAt = now;
    if (this.due.size > 0) this.due.clear();
    for (const key of this.nodes.keys()) {
      if (this.host.view.get(key) !== undefined) continue;
      this.nodes.delete(key);
      this.unassignedPods.forget(key);
    }
    for (const entry of this.host.view.all('nodes')) {
      const heartbeat = this.nodes.get(entry.key);
      if (heartbeat === undefined) {
        // No heartbeat since this host started listening, so the timeout starts now.
        this.nodes.set(entry.key, { sinceAt: now, hasHeartbeat: false });
        continue;
      }
      isWaiting ||=
        entry.record.actor.value === 'ready' && now - heartbeat.sinceAt >= BACKGROUND_SETTLE_MS / 2;
      if (this.heartbeatEvent(entry.key, entry.record.actor) && this.host.owns(idOfKey(entry.key)))
        this.due.add(entry.key);
    }
    for (const key of this.evictionLimiter.due().keys()) this.due.add(key);
    for (const key of this.due) this.notify(key);
    // A check that waits for a timeout or for the rate limiter is not background work.
    const clock = isWaiting ? this.host.world.clock : this.clock;
    if (!this.stopped) this.timer = clock.after(this.limits.checkMs, () => this.check());
  }

  private checkLateNodes(now: number): void {
    const { checkMs, silentMs } = this.limits;
    if (now - this.checkedAt >= checkMs + STALL_MS) this.lateNodes.restart(now);
    const stateOf = (name: string) =>
      this.host.view.get(keyOf({ plural: 'nodes', namespace: '', name }))?.record.actor.value;
    this.lateNodes.check(now, silentMs, stateOf);
  }

  isDue(key: string): boolean {
    return this.due.has(key);
  }

  /** The event that is due for a Node in this state; at most one per check. */
  eventFor(key: string, state: State<NodeContext>): { readonly type: string } | undefined {
    if (!this.due.has(key)) return undefined;
    const type = this.heartbeatEvent(key, state) ?? this.evictionLimiter.due().get(key);
    this.due.delete(key);
    return type === undefined ? undefined : { type };
  }

  /** Silence is measured up to the last check, the last time at which this host is known to have been listening. */
  private heartbeatEvent(
    key: string,
    { value, context }: State<Pick<NodeContext, keyof NodeNameGrant | 'lateSince'>>,
  ): string | undefined {
    const heartbeat = this.nodes.get(key);
    if (!heartbeat) return undefined;
    if (this.checkedAt - heartbeat.sinceAt >= this.timeoutOf(context))
      return value === 'ready' ? 'node.silent' : undefined;
    const isShownLate = context.lateSince !== undefined;
    if (value === 'ready' && this.lateNodes.isLate(idOfKey(key).name))
      return isShownLate ? undefined : 'node.late';
    // Another host may have found the node late before this one does.
    const isBack = isShownLate && this.checkedAt - heartbeat.sinceAt < this.limits.checkMs + STALL_MS;
    return heartbeat.hasHeartbeat && (value === 'silent' || isBack) ? 'node.heard' : undefined;
  }

  private timeoutOf(nodeContext: NodeNameGrant): number {
    const { silentMs, contestedMs } = this.limits;
    return isContested(nodeContext, this.host.world.clock.now()) ? Math.min(silentMs, contestedMs) : silentMs;
  }
}

/** An invalid field counts as missing, and a missing `epoch` or `active` as 0. */
function readHeartbeat(data: Uint8Array): NodeHeartbeat & { epoch: number; active: number } {
  const numberOf = (value: unknown) => (typeof value === 'number' ? value : 0);
  try {
    const { epoch, active, intervalMs, addresses, isLeased } = (decode(data) ?? {}) as Record<
      string,
      unknown
    >;
    return {
      epoch: numberOf(epoch),
      active: numberOf(active),
      intervalMs: numberOf(intervalMs) > 0 ? numberOf(intervalMs) : undefined,
      addresses: Array.isArray(addresses)
        ? addresses.slice(0, MAX_ADDRESSES).filter(isAddressText)
        : undefined,
      isLeased: isLeased === true,
    };
  } catch {
    return { epoch: 0, active: 0 };
  }
}

function isAddressText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= '255.255.255.255'.length;
}

function tokenOf(subject: string): string {
  return subject.slice(subject.lastIndexOf('.') + 1);
}
