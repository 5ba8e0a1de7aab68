// Counts the pods that a PodDisruptionBudget selects, for its machine.

import type { AnyEventObject } from 'xstate';
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import type { DisruptionBudget } from '../../../schemas/disruption-budget.ts';
import { findKind } from '../../../schemas/kinds.ts';
import type { Node } from '../../../schemas/node.ts';
import type { KubeObject, OwnerReference } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { controllerOf } from '../../../schemas/owner.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { labelSelectorIn, NOTHING, type Selector, selectorOf } from '../../../schemas/selector.ts';
import { deploymentKind } from '../../../schemas/workload/deployment.ts';
import { replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import { replicationControllerKind } from '../../../schemas/workload/replication-controller.ts';
import { statefulSetKind } from '../../../schemas/workload/stateful-set.ts';
import {
  type ObserveScope,
  type SelectorWatch,
  summarize,
  ViewIndex,
  type Watch,
} from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { type BudgetContext, type ControllerScale, expectedPodCount } from './budget.ts';
import type { BudgetPodCount } from './events.ts';

interface BudgetPodSummary {
  readonly name: string;
  readonly uid: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly isTerminating: boolean;
  readonly isReady: boolean;
  readonly controller: OwnerReference | undefined;
}

const podSummary = summarize(({ record }) => summarizePod(record.object));
const scaleSummary = summarize(({ record: { object } }) => ({
  uid: object.metadata.uid,
  controller: controllerOf(object),
  replicas: object.spec?.replicas,
}));
const byNamespace = new ViewIndex('poddisruptionbudgets', ({ key }) => [idOfKey(key).namespace]);
const pods: SelectorWatch<DisruptionBudget, 'pods'> = {
  kind: podKind,
  selector: budgetSelector,
  summary: podSummary,
};

export const WATCHES: readonly Watch[] = [
  pods,
  ...[deploymentKind, replicaSetKind, replicationControllerKind, statefulSetKind].map(
    (kind): Watch => ({
      kind,
      summary: scaleSummary,
      actors: ({ metadata }, { view }) => [...byNamespace.get(view, metadata.namespace).keys()].map(idOfKey),
    }),
  ),
];

export function observePods({
  self,
  context: { object },
  view,
  watched,
}: ObserveScope<BudgetContext>): AnyEventObject {
  const selected = watched(pods).map(podSummary);
  const active = selected.filter(({ isTerminating }) => !isTerminating);
  const healthy = active.filter(({ isReady }) => isReady).map(({ name }) => name);
  const controlled = selected.map(({ name, controller }) => ({
    name,
    controller: controller && scaleOf(view, self.namespace, controller),
  }));
  const podCount: BudgetPodCount = {
    generation: object.metadata.generation ?? 1,
    revision: view.revision,
    ...expectedPodCount(object.spec ?? {}, controlled),
    activePods: Object.fromEntries(active.map(({ name, uid }) => [name, uid])),
    healthy: healthy.sort(),
  };
  return { type: 'budget.counted', podCount };
}

/**
 * The controller that sets the number of pods. For a ReplicaSet of a Deployment that is the Deployment. The search
 * stops one level up, because owner references can form a cycle.
 */
function scaleOf(
  view: View,
  namespace: string,
  { kind, name, uid }: OwnerReference,
  isParent = false,
): ControllerScale {
  const plural = findKind(kind)?.plural;
  const entry = plural && view.get(keyOf({ plural, namespace, name }));
  const owner = entry ? scaleSummary(entry) : undefined;
  if (owner?.uid !== uid) return { uid, replicas: undefined };
  if (owner.controller && !isParent) return scaleOf(view, namespace, owner.controller, true);
  return { uid, replicas: typeof owner.replicas === 'number' ? owner.replicas : undefined };
}

export function isPodReady({ status }: Pick<Pod | Node, 'status'>): boolean {
  return isConditionTrue(status?.conditions, 'Ready');
}

function summarizePod(pod: KubeObject): BudgetPodSummary {
  const { name, uid = '', labels = {}, deletionTimestamp } = pod.metadata;
  const isTerminating = deletionTimestamp !== undefined;
  return { name, uid, labels, isTerminating, isReady: isPodReady(pod), controller: controllerOf(pod) };
}

/** An invalid selector selects nothing. Validation normally rejects it earlier. */
export function budgetSelector(object: Pick<KubeObject, 'spec'>): Selector {
  try {
    return orThrow(selectorOf(labelSelectorIn(object)));
  } catch {
    return NOTHING;
  }
}
