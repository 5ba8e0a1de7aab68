// The stored context of a Node actor.
import type { Node, NodeStatus } from '../../schemas/node.ts';
import type { NodeNameGrant } from '../../schemas/protocols/node-holder.ts';
import type { NodeReportNumber } from './events.ts';

export interface NodeContext extends NodeNameGrant {
  readonly object: Node;
  /** The status that the agent last reported. */
  readonly reportedStatus?: Readonly<Record<string, unknown>>;
  /** The number of the last status report. */
  readonly report?: NodeReportNumber;
  readonly clientStatus?: NodeStatus;
  /** CIDRs that the computer already routes, which the pod CIDR must avoid. */
  readonly avoidCidrs: readonly string[];
  /** When the node's readiness last changed, in epoch milliseconds. */
  readonly changedAt: number;
  /** Since when the ready node has been late, in epoch milliseconds. It is only shown, and moves no traffic. */
  readonly lateSince?: number;
  /** The eviction rate limiter has allowed evicting the pods while the node is not ready. */
  readonly isEvicting?: boolean;
  /** When eviction last began, in epoch milliseconds. The rate limiter counts it even after the node has recovered. */
  readonly evictedAt?: number;
}
