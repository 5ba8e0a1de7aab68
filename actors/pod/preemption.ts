// Plans a preemption from this host's view, and confirms it before any victim is evicted. Hosts plan concurrently, so
// the order in which nominations are stored decides between them (docs/decisions/0007-scheduling-conflicts.md).
import type { View } from '../kernel/store/view.ts';
import type { NodeTable } from './node-table.ts';
import { aheadOf, nominationOf } from './scheduling/nominated.ts';
import { compiled, podSet } from './scheduling/pod-set.ts';
import type { Rank, Refusal } from './scheduling/refusals.ts';
import type { Candidate, Placed } from './scheduling/scene.ts';
import { type Budget, cheapest, isNominationValid, remainingVictims } from './scheduling/victims.ts';
import type { Wanted } from './scheduling/wanted.ts';

export interface Plan {
  /** The node on which resources are reserved for the pod. */
  readonly nominated?: string;
  readonly victims?: readonly Placed[];
  /** Why the pod does not preempt, for the FailedScheduling message. Undefined when it does. */
  readonly words?: string;
}

export const NEVER = 'not eligible due to preemptionPolicy=Never.';
const WAITING = 'not eligible due to a terminating pod on the nominated node.';
/** Attempts for which a preemptor waits for the preemptors ahead of it. The backoff outlasts a shard takeover. */
const PATIENT_ATTEMPTS = 3;

export function planOf(
  pod: Wanted,
  { preemptionPolicy }: Rank,
  refused: ReadonlyMap<string, Refusal>,
  table: NodeTable,
  view: View,
): Plan {
  if (preemptionPolicy === 'Never') return { words: NEVER };
  if (pod.nodeName) return {};
  const kept = keptNomination(pod, table);
  if (kept.nominated) return kept;
  const nodes: Candidate[] = [];
  for (const node of table.nodes) if (refused.get(node.name)?.isFull) nodes.push(node);
  const preemption = cheapest(pod, table, nodes, budgetsOf(view));
  return preemption ? { nominated: preemption.node, victims: preemption.victims } : {};
}

/** A pod keeps its nomination while it will fit on that node, even if the victims have not terminated yet. */
export function keptNomination(pod: Wanted, table: NodeTable): Plan {
  const victims = remainingVictims(pod, table);
  if (!victims) return {};
  const isWaiting = victims.some(({ isEnding }) => isEnding);
  return { nominated: pod.nominated, victims, ...(isWaiting && { words: WAITING }) };
}

/**
 * Returns the pods to evict now. The view must show the pod's nomination, and therefore all earlier ones. Returns none
 * if an earlier nomination won; the scheduling queue then retries the pod.
 */
export function confirmedVictims(pod: Wanted, table: NodeTable, attempts: number): readonly Placed[] {
  const own = nominationOf(pod, table);
  if (!own) return [];
  const ahead = aheadOf(pod, table, own.node, table.nominated(own.node));
  // A pod ahead with an invalid nomination may move to another node, leaving the resources freed for it here unused.
  if (attempts <= PATIENT_ATTEMPTS && !ahead.every((other) => isNominationValid(other, table))) return [];
  return (remainingVictims(pod, table) ?? []).filter(({ isEnding }) => !isEnding);
}

export function budgetsOf(view: View): Budget[] {
  return [...view.all('poddisruptionbudgets')].map(({ record: { object } }) => {
    const { selector } = object.spec ?? {};
    const { disruptionsAllowed = 0 } = object.status ?? {};
    const pods = podSet({
      namespaces: [object.metadata.namespace ?? ''],
      namespaceSelector: undefined,
      selectors: [compiled(selector)],
      livingOnly: true,
    });
    return { pods, allowed: disruptionsAllowed };
  });
}
