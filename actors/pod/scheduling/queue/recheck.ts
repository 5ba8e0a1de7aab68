// Repeats the scheduling of an unschedulable pod from the view alone. The pod is written only if the result differs.
//
// The result is `pod.place` to schedule the pod again, or `pod.stillUnplaced` if nothing changed.
import type { View } from '../../../runtime/index.ts';
import type { PodContext } from '../../context.ts';
import { nodeTableOf } from '../../node-table.ts';
import { planPreemption } from '../../preemption.ts';
import { podInfoOf } from '../parse-pod.ts';
import { rankNodes } from '../ranking.ts';
import { podPriorityOf, unschedulableMessage } from '../refusals.ts';

export function recheck(
  { object, schedulingFailure }: PodContext,
  view: View,
): { type: 'pod.place' | 'pod.stillUnplaced' } {
  const table = nodeTableOf(view);
  const podInfo = podInfoOf(object);
  const { ranked, refused } = rankNodes(podInfo, table, 1);
  if (ranked.length > 0) return { type: 'pod.place' };
  const plan = planPreemption(podInfo, podPriorityOf(object), refused, table, view);
  return {
    type:
      !plan.nominated && unschedulableMessage(refused, plan) === schedulingFailure
        ? 'pod.stillUnplaced'
        : 'pod.place',
  };
}
