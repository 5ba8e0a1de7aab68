// Summarises the pods of a DaemonSet or StatefulSet for its machine.
//
// A summary's `seen` is the pod as it appears in the `pods.seen` event, where `leaving` means that it is being deleted.

import { findCondition } from '../../../schemas/conditions.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { controllerRevisionKind } from '../../../schemas/workload/controller-revision.ts';
import { REVISION_LABEL } from '../../../schemas/workload/well-known-keys.ts';
import type { ObserveScope } from '../../kernel/dispatch/observation.ts';
import { summarize } from '../../kernel/dispatch/view-index.ts';
import type { Owns } from '../../kernel/dispatch/watch.ts';
import type { DependentsOutdated } from '../../kernel/dispatch/writes.ts';
import type { ViewEntry } from '../../kernel/store/view-entry.ts';
import { type Adoptable, Adoption } from '../adoption.ts';
import type { ObservedPod, PodsObserved } from './events.ts';
import { observeHistory } from './history.ts';
import type { ControllerStrategy } from './machine.ts';
import { type ControllerContext, needsControllerUpdate } from './plan.ts';

interface OwnedPodSummary extends Adoptable {
  readonly seen: ObservedPod;
}

export type Observed = PodsObserved | DependentsOutdated | undefined;

export const podSummary = summarize(summarizePod);
export const adoption = new Adoption(podKind, podSummary);
export const OWNS: readonly Owns[] = [{ kind: podKind, summary: podSummary }, controllerRevisionKind];

/**
 * One event carries both the pods and the history writes, so that a long rollout and an unwritable ControllerRevision
 * cannot block each other.
 */
export function podsAndHistory(
  scope: ObserveScope<ControllerContext>,
  strategy: ControllerStrategy,
  found: Pick<PodsObserved, 'pods' | 'nodes'>,
): Observed {
  const { context, view, nowMs } = scope;
  const { uid = '', generation = 1 } = context.object.metadata;
  const seen: PodsObserved = { type: 'pods.seen', uid, generation, revision: view.revision, ...found };
  const { context: after, dueAt } = strategy.plan(context, seen, nowMs);
  if (dueAt !== undefined) scope.requeueIn(dueAt - nowMs);
  const history = observeHistory(scope);
  return needsControllerUpdate(context, seen, after) ? { ...seen, history } : history;
}

function summarizePod({ record }: ViewEntry<Pod>): OwnedPodSummary {
  const { metadata, spec, status } = record.object;
  const { name, uid = '', labels = {}, creationTimestamp = '', deletionTimestamp } = metadata;
  const { phase = 'Pending', conditions = [] } = status ?? {};
  const ready = findCondition(conditions, 'Ready', 'True');
  const leaving = deletionTimestamp !== undefined;
  const seen: ObservedPod = {
    name,
    uid,
    node: spec?.nodeName || targetNodeOf(record.object) || '',
    template: labels[REVISION_LABEL] ?? '',
    phase,
    leaving,
    createdAt: Date.parse(creationTimestamp) || 0,
    readySince: ready ? Date.parse(ready.lastTransitionTime ?? '') || 1 : 0,
  };
  return { labels, isInactive: leaving || isTerminalPhase(phase), seen };
}

/** Returns the node that a DaemonSet pod's node affinity targets. */
function targetNodeOf({ spec }: Pod): string | undefined {
  const { requiredDuringSchedulingIgnoredDuringExecution: required } = spec?.affinity?.nodeAffinity ?? {};
  return required?.nodeSelectorTerms[0]?.matchFields?.[0]?.values?.[0];
}
