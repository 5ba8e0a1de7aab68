// Repeats the scheduling of an unschedulable pod from the view alone. The pod is written only if the result differs.
import type { View } from '../../../kernel/store/view.ts';
import type { PodContext } from '../../context.ts';
import { nodeTableOf } from '../../node-table.ts';
import { planOf } from '../../preemption.ts';
import { choose } from '../choose.ts';
import { explain, rankOf } from '../refusals.ts';
import { wantedOf } from '../wanted.ts';

export function recheck(
  { object, unplaced }: PodContext,
  view: View,
): { type: 'pod.place' | 'pod.stillUnplaced' } {
  const table = nodeTableOf(view);
  const wanted = wantedOf(object);
  const { ranked, refused } = choose(wanted, table, 1);
  if (ranked.length > 0) return { type: 'pod.place' };
  const plan = planOf(wanted, rankOf(object), refused, table, view);
  return { type: !plan.nominated && explain(refused, plan) === unplaced ? 'pod.stillUnplaced' : 'pod.place' };
}
