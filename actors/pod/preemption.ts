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
  /** The node whose room is to be the pod's. */
  readonly nominated?: string;
  readonly victims?: readonly Placed[];
  /** What is said of it; undefined when there is a plan. */
  readonly words?: string;
}

export const NEVER = 'not eligible due to preemptionPolicy=Never.';
const WAITING = 'not eligible due to a terminating pod on the nominated node.';
/** Attempts for which a preemptor waits for those ahead of it. Their back-off outlasts a shard takeover. */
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

/** A pod keeps its nomination for as long as the room will suffice, even if the node has not released it yet. */
export function keptNomination(pod: Wanted, table: NodeTable): Plan {
  const victims = remainingVictims(pod, table);
  if (!victims) return {};
  const isWaiting = victims.some(({ isEnding }) => isEnding);
  return { nominated: pod.nominated, victims, ...(isWaiting && { words: WAITING }) };
}

/**
 * The pods to evict now, given a view that shows the pod's nomination and so all earlier ones. None if the nomination
 * lost to one of those: the Waker then has the pod scheduled again.
 */
export function confirmedVictims(pod: Wanted, table: NodeTable, attempts: number): readonly Placed[] {
  const own = nominationOf(pod, table);
  if (!own) return [];
  const ahead = aheadOf(pod, table, own.node, table.nominated(own.node));
  // A pod ahead that lost may move to another node, and would leave room unused that was freed for it here.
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
