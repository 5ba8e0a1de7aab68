// Summarises the pods of a DaemonSet or StatefulSet for its machine.

import { findCondition } from '../../../schemas/conditions.ts';
import { type Pod, podKind } from '../../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../../schemas/pod/phase.ts';
import { controllerRevisionKind } from '../../../schemas/workload/controller-revision.ts';
import { REVISION_LABEL } from '../../../schemas/workload/notes.ts';
import type { ObserveScope } from '../../kernel/dispatch/observation.ts';
import { summarize } from '../../kernel/dispatch/view-index.ts';
import type { Owns } from '../../kernel/dispatch/watch.ts';
import type { DependentsOutdated } from '../../kernel/dispatch/writes.ts';
import type { ViewEntry } from '../../kernel/store/view-entry.ts';
import { type Adoptable, Adoption } from '../adoption.ts';
import type { PodSeen, PodsSeen } from './events.ts';
import { observeHistory } from './history.ts';
import type { Strategy } from './machine.ts';
import { isNews, type UpkeepContext } from './plan.ts';

interface KnownPod extends Adoptable {
  readonly seen: PodSeen;
}

export type Observed = PodsSeen | DependentsOutdated | undefined;

export const podSummary = summarize(knownPod);
export const adoption = new Adoption(podKind, podSummary);
export const OWNS: readonly Owns[] = [{ kind: podKind, summary: podSummary }, controllerRevisionKind];

/**
 * One event carries both the pods and the history writes, so that a long rollout and an unwritable ControllerRevision
 * cannot block each other.
 */
export function podsAndHistory(
  scope: ObserveScope<UpkeepContext>,
  strategy: Strategy,
  found: Pick<PodsSeen, 'pods' | 'nodes'>,
): Observed {
  const { context, view, nowMs } = scope;
  const { uid = '', generation = 1 } = context.object.metadata;
  const seen: PodsSeen = { type: 'pods.seen', uid, generation, revision: view.revision, ...found };
  const { context: after, dueAt } = strategy.plan(context, seen, nowMs);
  if (dueAt !== undefined) scope.requeueIn(dueAt - nowMs);
  const history = observeHistory(scope);
  return isNews(context, seen, after) ? { ...seen, history } : history;
}

function knownPod({ record }: ViewEntry<Pod>): KnownPod {
  const { metadata, spec, status } = record.object;
  const { name, uid = '', labels = {}, creationTimestamp = '', deletionTimestamp } = metadata;
  const { phase = 'Pending', conditions = [] } = status ?? {};
  const ready = findCondition(conditions, 'Ready', 'True');
  const leaving = deletionTimestamp !== undefined;
  const seen: PodSeen = {
    name,
    uid,
    node: spec?.nodeName || nodeMeantBy(record.object) || '',
    template: labels[REVISION_LABEL] ?? '',
    phase,
    leaving,
    createdAt: Date.parse(creationTimestamp) || 0,
    readySince: ready ? Date.parse(ready.lastTransitionTime ?? '') || 1 : 0,
  };
  return { labels, isLeaving: leaving || isTerminalPhase(phase), seen };
}

/** Returns the node that a DaemonSet pod's node affinity targets. */
function nodeMeantBy({ spec }: Pod): string | undefined {
  const { requiredDuringSchedulingIgnoredDuringExecution: required } = spec?.affinity?.nodeAffinity ?? {};
  return required?.nodeSelectorTerms[0]?.matchFields?.[0]?.values?.[0];
}
