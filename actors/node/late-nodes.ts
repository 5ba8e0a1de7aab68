// The early signal of a lost node, on which traffic moves (decision 92). A node is late after six missed heartbeats.
// Each host decides that for itself, and the next heartbeat undoes it. The Node shows its own host's opinion in a
// condition, on which nothing depends, so readiness, pods and eviction are not affected.
//
// Silence counts only while this host hears at least half of the nodes. Otherwise the host or NATS is the likelier
// fault, so every timeout starts again.

import { LATE_MS, type NodeHeartbeat } from '../../schemas/protocols/node-heartbeat.ts';
import type { View } from '../runtime/index.ts';

const MISSED_HEARTBEATS = 6;
/** A node counts as heard for this many of its intervals. */
const HEARD_HEARTBEATS = 2;
/** The interval of an agent that does not state one. */
const DEFAULT_INTERVAL_MS = 1_000;
/** A grace period above the default of 40 s delays the early signal in proportion. */
const SHARE_OF_GRACE_PERIOD = LATE_MS / 40_000;

interface HeardNode {
  beat: NodeHeartbeat;
  /** The monotonic time of the last heartbeat. */
  heardAt: number;
  isLate: boolean;
}

/** `late`: the node became late, or is back. `released`: it no longer claims one of its addresses. */
export type NodeChange = 'late' | 'released';

const byView = new WeakMap<View, LateNodes>();

/** The host's one instance, which its Node actors' read model updates. */
export function lateNodesOf(view: View): LateNodes {
  const known = byView.get(view) ?? new LateNodes();
  byView.set(view, known);
  return known;
}

export class LateNodes {
  /** By node name. */
  private readonly nodes = new Map<string, HeardNode>();
  private readonly listeners = new Set<(node: string, change: NodeChange) => void>();
  private listeningSince = Number.NEGATIVE_INFINITY;

  isLate(node: string | undefined): boolean {
    return node !== undefined && this.nodes.get(node)?.isLate === true;
  }

  /** Whether the node gives up its addresses before it is late. */
  isLeased(node: string): boolean {
    return this.nodes.get(node)?.beat.isLeased === true;
  }

  /** The nodes that may still answer for one of these addresses. */
  claimantsOf(addresses: readonly string[]): string[] {
    const claimants: string[] = [];
    for (const [name, { beat, isLate }] of this.nodes) {
      if (isLate && beat.isLeased) continue;
      if (beat.addresses?.some((address) => addresses.includes(address))) claimants.push(name);
    }
    return claimants;
  }

  onChange(listener: (node: string, change: NodeChange) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  onHeartbeat(name: string, beat: NodeHeartbeat, now: number): void {
    const before = this.nodes.get(name);
    this.nodes.set(name, { beat, heardAt: now, isLate: false });
    if (before?.isLate) this.notify(name, 'late');
    else if (hasReleased(before?.beat.addresses, beat.addresses)) this.notify(name, 'released');
  }

  /** Starts every timeout again, because this host may have missed heartbeats. Late nodes stay late. */
  restart(now: number): void {
    this.listeningSince = now;
  }

  /** `stateOf` returns the state of a Node's actor, or undefined once the Node is deleted. */
  check(now: number, graceMs: number, stateOf: (name: string) => unknown): void {
    let expected = 0;
    let heard = 0;
    for (const [name, node] of this.nodes) {
      const state = stateOf(name);
      const silentMs = now - node.heardAt;
      if (state === undefined) this.nodes.delete(name);
      if (state === undefined || (state === 'silent' && silentMs >= LATE_MS)) this.endClaims(name, node);
      else if (!node.isLate) {
        expected += 1;
        if (silentMs < HEARD_HEARTBEATS * (node.beat.intervalMs ?? DEFAULT_INTERVAL_MS)) heard += 1;
      }
    }
    if (2 * heard < expected) this.restart(now);
    for (const [name, node] of this.nodes) {
      const { intervalMs } = node.beat;
      if (node.isLate || intervalMs === undefined) continue;
      const lateMs = Math.max(LATE_MS, MISSED_HEARTBEATS * intervalMs, SHARE_OF_GRACE_PERIOD * graceMs);
      if (lateMs >= graceMs || now - Math.max(node.heardAt, this.listeningSince) < lateMs) continue;
      node.isLate = true;
      this.notify(name, 'late');
    }
  }

  /** Even addresses without a lease have expired when the node's grace period ends. */
  private endClaims(name: string, node: HeardNode): void {
    if (!node.beat.addresses?.length) return;
    node.beat = { ...node.beat, addresses: undefined };
    this.notify(name, 'released');
  }

  private notify(name: string, change: NodeChange): void {
    for (const listener of this.listeners) listener(name, change);
  }
}

function hasReleased(before: readonly string[] = [], now: readonly string[] = []): boolean {
  if (before.length === 0) return false;
  const kept = new Set(now);
  return before.some((address) => !kept.has(address));
}
