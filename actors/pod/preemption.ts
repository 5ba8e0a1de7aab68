// Plans a preemption from this host's view, and confirms it before any victim is evicted. Hosts plan concurrently, so
// the order in which nominations are stored decides between them (docs/decisions/0007-scheduling-conflicts.md).
import type { View } from '../runtime/index.ts';
import type { NodeTable } from './node-table.ts';
import { nominatedAheadOf, nominationOf } from './scheduling/nominated.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import { compileLabelSelector, podSet } from './scheduling/pod-set.ts';
import type { PodPriority, Refusal } from './scheduling/refusals.ts';
import type { Candidate, PlacedPod } from './scheduling/scheduler-snapshot.ts';
import {
  type Budget,
  cheapestPreemption,
  isNominationValid,
  remainingVictims,
} from './scheduling/victims.ts';

export interface PreemptionPlan {
  /** The node on which resources are reserved for the pod. */
  readonly nominated?: string;
  readonly victims?: readonly PlacedPod[];
  /** Why the pod does not preempt, for the FailedScheduling message. Undefined when it does. */
  readonly preemptionMessage?: string;
}

export const PREEMPTION_DISABLED = 'not eligible due to preemptionPolicy=Never.';
const VICTIM_TERMINATING = 'not eligible due to a terminating pod on the nominated node.';
/** Attempts for which a preemptor waits for the preemptors ahead of it. The backoff outlasts a shard takeover. */
const MAX_WAIT_ATTEMPTS = 3;

export function planPreemption(
  pod: PodInfo,
  { preemptionPolicy }: PodPriority,
  refused: ReadonlyMap<string, Refusal>,
  table: NodeTable,
  view: View,
): PreemptionPlan {
  if (preemptionPolicy === 'Never') return { preemptionMessage: PREEMPTION_DISABLED };
  if (pod.nodeName) return {};
  const retained = retainedNomination(pod, table);
  if (retained.nominated) return retained;
  const nodes: Candidate[] = [];
  for (const node of table.nodes) if (refused.get(node.name)?.isResolvable) nodes.push(node);
  const preemption = cheapestPreemption(pod, table, nodes, disruptionBudgetsIn(view));
  return preemption ? { nominated: preemption.node, victims: preemption.victims } : {};
}

/** A pod keeps its nomination while it will fit on that node, even if the victims have not terminated yet. */
export function retainedNomination(pod: PodInfo, table: NodeTable): PreemptionPlan {
  const victims = remainingVictims(pod, table);
  if (!victims) return {};
  const isWaiting = victims.some(({ isTerminating }) => isTerminating);
  return { nominated: pod.nominated, victims, ...(isWaiting && { preemptionMessage: VICTIM_TERMINATING }) };
}

/**
 * Returns the pods to evict now. The view must show the pod's nomination, and therefore all earlier ones. Returns none
 * if an earlier nomination won; the scheduling queue then retries the pod.
 */
export function confirmedVictims(pod: PodInfo, table: NodeTable, attempts: number): readonly PlacedPod[] {
  const own = nominationOf(pod, table);
  if (!own) return [];
  const ahead = nominatedAheadOf(pod, table, own.node, table.nominated(own.node));
  // A pod ahead with an invalid nomination may move to another node, leaving the resources freed for it here unused.
  if (attempts <= MAX_WAIT_ATTEMPTS && !ahead.every((other) => isNominationValid(other, table))) return [];
  return (remainingVictims(pod, table) ?? []).filter(({ isTerminating }) => !isTerminating);
}

export function disruptionBudgetsIn(view: View): Budget[] {
  return [...view.all('poddisruptionbudgets')].map(({ record: { object } }) => {
    const { selector } = object.spec ?? {};
    const { disruptionsAllowed = 0 } = object.status ?? {};
    const pods = podSet({
      namespaces: [object.metadata.namespace ?? ''],
      namespaceSelector: undefined,
      selectors: [compileLabelSelector(selector)],
      excludeTerminating: true,
    });
    return { pods, allowed: disruptionsAllowed };
  });
}
