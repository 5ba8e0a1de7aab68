// How a pod reacts to the health of its node: how long it tolerates the node's taints, whether it stays ready, and
// which condition records its eviction. The rules and messages follow Kubernetes' taint manager. Pure.
import type { Taint, Toleration } from '../../schemas/pod/affinity.ts';
import { timestamp } from '../../schemas/time.ts';
import type { NodeState } from './events.ts';
import type { Condition } from './reported-status.ts';
import { tolerates } from './scheduling/taints.ts';

/** The node state that a pod stores while its node is missing, unready or tainted. */
export interface ObservedNode {
  readonly exists: boolean;
  readonly ready: boolean;
  readonly taints: readonly Taint[];
  readonly isOutOfService?: boolean;
  /** Start of the toleration period, in epoch milliseconds. Absent while all taints are tolerated indefinitely. */
  readonly taintedSince?: number;
  /** The pod's last report, and the epoch in which the node was first seen unready after it. */
  readonly lastReport?: { readonly counter: number; readonly epoch: number };
}

/** The current health of a node. */
export interface CurrentNodeHealth extends Pick<NodeState, 'exists' | 'ready' | 'isOutOfService' | 'epoch'> {
  readonly taints: readonly NodeState['taints'][number][];
}

export const DISRUPTION_TARGET = 'DisruptionTarget';

/** Reason and message of the DisruptionTarget condition. */
export const BY_TAINT = {
  reason: 'DeletionByTaintManager',
  message: 'Taint manager: deleting due to NoExecute taint',
};
export const BY_GARBAGE_COLLECTION = {
  reason: 'DeletionByPodGC',
  message: 'PodGC: node no longer exists',
};

/** The DisruptionTarget reason of a pod that is preempted by a pod of higher priority. */
export const PREEMPTED = 'PreemptionByScheduler';

/** Delay before the pods of a deleted node are removed, since the node may be recreated. Matches PodGC's quarantine. */
export const ORPHAN_GRACE_MS = 40_000;

/** Returns the node state for the pod to store, or undefined for a ready node without taints. */
export function observedNodeOf(
  { exists, ready, taints, isOutOfService }: CurrentNodeHealth,
  before: ObservedNode | undefined,
  at: number,
  tolerations?: readonly Toleration[],
): ObservedNode | undefined {
  if (exists && ready && taints.length === 0) return undefined;
  const mayStay = tolerationMs(taints as Taint[], tolerations) === undefined;
  const since = mayStay ? {} : { taintedSince: before?.taintedSince ?? at };
  return { exists, ready, taints: taints as Taint[], ...(isOutOfService && { isOutOfService }), ...since };
}

/**
 * Returns how long the pod tolerates these taints, in milliseconds: 0 if one is not tolerated, undefined if all are
 * tolerated indefinitely. The first matching toleration applies to each taint, and the shortest time counts.
 */
export function tolerationMs(
  taints: readonly Taint[],
  tolerations: readonly Toleration[] = [],
): number | undefined {
  let shortest: number | undefined;
  for (const taint of taints) {
    const toleration = tolerations.find((one) => tolerates(one, taint));
    if (!toleration) return 0;
    if (toleration.tolerationSeconds === undefined) continue;
    shortest = Math.min(
      shortest ?? Number.POSITIVE_INFINITY,
      Math.max(toleration.tolerationSeconds, 0) * 1_000,
    );
  }
  return shortest;
}

/** Returns the pod's eviction deadline in epoch milliseconds, or undefined if it has none. */
export function taintEvictionDeadline(
  node: ObservedNode | undefined,
  tolerations: readonly Toleration[] | undefined,
): number | undefined {
  if (node?.taintedSince === undefined) return undefined;
  const ms = tolerationMs(node.taints, tolerations);
  return ms === undefined ? undefined : node.taintedSince + ms;
}

export function disruptionTargetCondition({ reason, message }: typeof BY_TAINT, at: number): Condition {
  return { type: DISRUPTION_TARGET, status: 'True', reason, message, lastTransitionTime: timestamp(at) };
}

/** A pod on an unready node is not ready, regardless of its last reported status. */
export function applyNodeReadiness(
  node: ObservedNode | undefined,
  ready: Condition | undefined,
): Condition | undefined {
  if (!node || node.ready || ready?.status !== 'True') return ready;
  const { lastTransitionTime: _since, ...condition } = ready;
  return { ...condition, status: 'False' };
}
