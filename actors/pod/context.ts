// The stored context of a Pod actor.
import type { Pod } from '../../schemas/pod/kind.ts';
import type { ObservedNode } from './disruption.ts';
import type { SchedulingDecision } from './events.ts';
import type { Condition, ReportedStatus } from './reported-status.ts';

export interface PodContext {
  readonly object: Pod;
  /** Consecutive failed attempts in the current state. */
  readonly attempts: number;
  /** The last status the node reported, and its counter. */
  readonly reported?: ReportedStatus;
  /** Conditions set by users, and the Ready condition computed from the containers and readiness gates. */
  readonly clientConditions?: readonly Condition[];
  readonly ready?: Condition;
  /** The terminal phase that a client wrote. It is final, and the node is told to stop the pod. */
  readonly clientPhase?: string;
  readonly counter: number;
  /** The node that `counter` belongs to. The counter restarts when the pod is bound to another node. */
  readonly counterNode?: string;
  /** True when the user set `nodeName`, so the pod cannot move to another node. */
  readonly hasUserNodeName?: boolean;
  /** The message of the last failed scheduling attempt. */
  readonly schedulingFailure?: string;
  /** By node name: refusals from nodes that appeared feasible. */
  readonly nodeRefusals?: Readonly<Record<string, readonly string[]>>;
  /** Kinds of change that may make the pod schedulable. See `scheduling/queueing-hints.ts`. */
  readonly queueingHints?: readonly string[];
  /** The node nominated by preemption, and the victims on it. */
  readonly nominated?: string;
  readonly victims?: readonly { readonly key: string; readonly uid: string }[];
  /** Summary of the scheduling decision. */
  readonly decision?: SchedulingDecision;
  /** Times of the binding and of the last failed scheduling attempt, in epoch milliseconds. */
  readonly scheduledAt?: number;
  readonly schedulingFailedAt?: number;
  /** The health of the pod's node. Absent while the node is ready and has no NoExecute taint. */
  readonly node?: ObservedNode;
  /** The DisruptionTarget condition of an evicted pod. */
  readonly disruption?: Condition;
}
