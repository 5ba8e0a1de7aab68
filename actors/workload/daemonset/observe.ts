// Observes a DaemonSet's pods, and the nodes that should run one, for its machine.
import { podKind } from '../../../schemas/pod/kind.ts';
import { daemonSetKind } from '../../../schemas/workload/daemon-set.ts';
import { nodeTableOf } from '../../pod/node-table.ts';
import type { ObserveScope, SourceWatch } from '../../resources/index.ts';
import type { NodeFit } from '../revisioned-set/events.ts';
import { adoption, type Observed, podSummary, podsAndHistory } from '../revisioned-set/observe.ts';
import { type DaemonContext, strategy } from './plan.ts';
import { daemonNodeFit, daemonPodInfo } from './pod.ts';

/** Node changes that affect scheduling. */
export const nodeChanges: SourceWatch = {
  source: ({ view }, notify) =>
    nodeTableOf(view).onRequeueTrigger(({ hint }) => {
      if (hint === 'node') for (const { key } of view.all(daemonSetKind.plural)) notify(key);
    }),
};

export function observePods(scope: ObserveScope<DaemonContext>): Observed {
  const owned = scope.owned(podKind);
  const pods = owned.map((entry) => podSummary(entry).observed);
  const podInfo = daemonPodInfo(scope.context.object);
  const nodes: Record<string, NodeFit> = {};
  for (const node of nodeTableOf(scope.view).nodes) nodes[node.name] = daemonNodeFit(podInfo, node);
  // A Pending pod for a deleted node would wait forever. A running one is removed by its own actor.
  for (const { node, phase } of pods) if (phase === 'Pending' && node) nodes[node] ??= 'forbidden';
  return adoption.observe(scope, owned) ?? podsAndHistory(scope, strategy, { pods, nodes });
}
