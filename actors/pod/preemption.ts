// Whether a pod that no node takes may make others leave, and whom: reads what this host sees, and only
// plans. Room that was made for it is kept for it against pods of no higher rank, so that nobody is made to
// leave for nothing.
import type { BudgetStatus } from '../../schemas/disruption-budget.ts';
import type { LabelSelector } from '../../schemas/references.ts';
import type { View } from '../kernel/store/view.ts';
import type { NodeTable } from './node-table.ts';
import { compiled, podSet } from './placement/pod-set.ts';
import type { Rank, Refusal } from './placement/refusals.ts';
import type { Candidate } from './placement/scene.ts';
import { type Budget, cheapest, type Preemption } from './placement/victims.ts';
import type { Wanted } from './placement/wanted.ts';

export interface Plan {
  /** The node whose room is to be the pod's. */
  readonly nominated?: string;
  readonly preemption?: Preemption;
  /** What is said of it; undefined when there is a plan. */
  readonly words?: string;
}

export const NEVER = 'not eligible due to preemptionPolicy=Never.';
const WAITING = 'not eligible due to a terminating pod on the nominated node.';

export function planOf(
  pod: Wanted,
  { preemptionPolicy }: Rank,
  refused: ReadonlyMap<string, Refusal>,
  table: NodeTable,
  view: View,
): Plan {
  if (preemptionPolicy === 'Never') return { words: NEVER };
  if (pod.nodeName) return {};
  const { nominated } = pod;
  // A node that would not take the pod even with room, such as one that is lost meanwhile, is not waited for.
  if (nominated && refused.get(nominated)?.isFull && isBeingLeft(pod, nominated, table)) {
    return { nominated, words: WAITING };
  }
  const nodes: Candidate[] = [];
  for (const node of table.nodes) if (refused.get(node.name)?.isFull) nodes.push(node);
  const preemption = cheapest(pod, table, nodes, budgetsOf(view));
  return preemption ? { nominated: preemption.node, preemption } : {};
}

/** Pods of lower rank are leaving the node already. */
function isBeingLeft({ priority }: Wanted, node: string, table: NodeTable): boolean {
  for (const one of table.on(node)) if (one.isEnding && one.priority < priority) return true;
  return false;
}

export function budgetsOf(view: View): Budget[] {
  return [...view.all('poddisruptionbudgets')].map(({ record: { object } }) => {
    const { selector } = (object.spec ?? {}) as { selector?: LabelSelector };
    const { disruptionsAllowed = 0 } = (object.status ?? {}) as BudgetStatus;
    const pods = podSet({
      namespaces: [object.metadata.namespace ?? ''],
      namespaceSelector: undefined,
      selectors: [compiled(selector)],
      livingOnly: true,
    });
    return { pods, allowed: disruptionsAllowed };
  });
}
