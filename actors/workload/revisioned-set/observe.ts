// Summarises the pods of a DaemonSet or StatefulSet for its machine.

import { findCondition } from '../../../schemas/conditions.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { controllerRevisionKind } from '../../../schemas/workload/controller-revision.ts';
import { type DependentsOutdated, type ObserveScope, type Owns, summarize } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { type Adoptable, Adoption } from '../adoption.ts';
import { type ConfigurationChanged, observeConfiguration } from '../restart-on-change.ts';
import type { ObservedPod, PodsObserved } from './events.ts';
import { hashInLabels } from './hash.ts';
import { observeHistory } from './history.ts';
import type { ControllerStrategy } from './machine.ts';
import { type ControllerContext, needsControllerUpdate } from './plan.ts';

interface OwnedPodSummary extends Adoptable {
  readonly observed: ObservedPod;
}

export type Observed = PodsObserved | DependentsOutdated | ConfigurationChanged | undefined;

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
  const changed = observeConfiguration(scope);
  if (changed) return changed;
  const { context, view, nowMs } = scope;
  const { uid = '', generation = 1 } = context.object.metadata;
  const event: PodsObserved = { type: 'pods.seen', uid, generation, revision: view.revision, ...found };
  const { context: after, dueAt } = strategy.plan(context, event, nowMs);
  if (dueAt !== undefined) scope.requeueIn(dueAt - nowMs);
  const history = observeHistory(scope);
  return needsControllerUpdate(context, event, after) ? { ...event, history } : history;
}

function summarizePod({ record }: ViewEntry<Pod>): OwnedPodSummary {
  const { metadata, spec, status } = record.object;
  const { name, uid = '', labels = {}, creationTimestamp = '', deletionTimestamp } = metadata;
  const { phase = 'Pending', conditions = [] } = status ?? {};
  const ready = findCondition(conditions, 'Ready', 'True');
  const isTerminating = deletionTimestamp !== undefined;
  const observed: ObservedPod = {
    name,
    uid,
    node: spec?.nodeName || targetNodeOf(record.object) || '',
    template: hashInLabels(labels),
    phase,
    isTerminating,
    createdAt: Date.parse(creationTimestamp) || 0,
    readySince: ready ? Date.parse(ready.lastTransitionTime ?? '') || 1 : 0,
  };
  return { labels, isInactive: isTerminating || isTerminalPhase(phase), observed };
}

/** Returns the node that a DaemonSet pod's node affinity targets. */
function targetNodeOf({ spec }: Pod): string | undefined {
  const { requiredDuringSchedulingIgnoredDuringExecution: required } = spec?.affinity?.nodeAffinity ?? {};
  return required?.nodeSelectorTerms[0]?.matchFields?.[0]?.values?.[0];
}
