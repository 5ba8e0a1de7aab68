// What a pod makes of the state of its node: how long it bears the taints there, whether it may still be
// called ready, and what is written down when it has to leave. The rules and words are those of Kubernetes'
// taint manager. Pure.
import type { Taint, Toleration } from '../../schemas/pod/affinity.ts';
import { timestamp } from '../../schemas/time.ts';
import type { NodeState } from './events.ts';
import { tolerates } from './scheduling/taints.ts';
import type { Condition } from './status.ts';

/** What a pod knows of its node, when that is unusual. */
export interface NodeSeen {
  readonly exists: boolean;
  readonly ready: boolean;
  readonly taints: readonly Taint[];
  /** Epoch milliseconds since when taints drive the pod away, now or later; absent while it may stay for ever. */
  readonly taintedSince?: number;
}

/** What is said of a node. */
export interface NodeNow extends Pick<NodeState, 'exists' | 'ready'> {
  readonly taints: readonly NodeState['taints'][number][];
}

export const DISRUPTION = 'DisruptionTarget';

/** Why a pod has to leave, for its condition. */
export const BY_TAINT = {
  reason: 'DeletionByTaintManager',
  message: 'Taint manager: deleting due to NoExecute taint',
};
export const BY_GARBAGE_COLLECTION = {
  reason: 'DeletionByPodGC',
  message: 'PodGC: node no longer exists',
};

/** A pod of higher rank takes its room. */
export const PREEMPTED = 'PreemptionByScheduler';

/** A node that is gone may be about to be made again: as long as Kubernetes' quarantine. */
export const ORPHAN_MS = 40_000;

/** What the pod keeps of it; undefined for a node of which there is nothing to say. */
export function seenOf(
  { exists, ready, taints }: NodeNow,
  before: NodeSeen | undefined,
  at: number,
  tolerations?: readonly Toleration[],
): NodeSeen | undefined {
  if (exists && ready && taints.length === 0) return undefined;
  const mayStay = bearsMs(taints as Taint[], tolerations) === undefined;
  const since = mayStay ? {} : { taintedSince: before?.taintedSince ?? at };
  return { exists, ready, taints: taints as Taint[], ...since };
}

/**
 * Milliseconds for which the pod bears these taints: 0 when one is not borne at all, undefined: for ever.
 * Each taint is borne by the first toleration that matches it, and the shortest of their times counts.
 */
export function bearsMs(
  taints: readonly Taint[],
  tolerations: readonly Toleration[] = [],
): number | undefined {
  let least: number | undefined;
  for (const taint of taints) {
    const borne = tolerations.find((one) => tolerates(one, taint));
    if (!borne) return 0;
    if (borne.tolerationSeconds === undefined) continue;
    least = Math.min(least ?? Number.POSITIVE_INFINITY, Math.max(borne.tolerationSeconds, 0) * 1_000);
  }
  return least;
}

/** When the pod has to leave, epoch milliseconds; undefined: it may stay. */
export function leavesAt(
  node: NodeSeen | undefined,
  tolerations: readonly Toleration[] | undefined,
): number | undefined {
  if (node?.taintedSince === undefined) return undefined;
  const ms = bearsMs(node.taints, tolerations);
  return ms === undefined ? undefined : node.taintedSince + ms;
}

export function disruptionOf({ reason, message }: typeof BY_TAINT, at: number): Condition {
  return { type: DISRUPTION, status: 'True', reason, message, lastTransitionTime: timestamp(at) };
}

/** A pod whose node is not ready is not ready either, whatever was last heard of it. */
export function readyOn(node: NodeSeen | undefined, ready: Condition | undefined): Condition | undefined {
  if (!node || node.ready || ready?.status !== 'True') return ready;
  const { lastTransitionTime: _since, ...condition } = ready;
  return { ...condition, status: 'False' };
}
