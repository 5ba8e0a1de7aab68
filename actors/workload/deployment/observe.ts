// Summarises the ReplicaSets of a Deployment for its machine.

import { hashOf } from '../../../messaging/identity.ts';
import { autoscalerKind } from '../../../schemas/autoscaler/kind.ts';
import type { HorizontalPodAutoscaler } from '../../../schemas/autoscaler/spec.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { type ReplicaSet, replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import {
  DESIRED_REPLICAS_ANNOTATION,
  MAX_REPLICAS_ANNOTATION,
  REVISION,
  userAnnotationsOf,
} from '../../../schemas/workload/well-known-keys.ts';
import { entriesIn } from '../../admission/namespaced.ts';
import { type DependentsOutdated, type ObserveScope, summarize } from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { type Adoptable, Adoption } from '../adoption.ts';
import { requeueAfter } from '../back-off.ts';
import type { SetContext } from '../replicaset/plan.ts';
import { type ConfigurationChanged, observeConfiguration } from '../restart-on-change.ts';
import type { DeploymentObserved, ObservedReplicaSet } from './events.ts';
import type { DeploymentContext } from './plan.ts';
import { compareRevisions, parseRevision } from './revision.ts';
import { canonicalTemplate } from './template.ts';
import { isHeldBack, isRejected } from './trial/trial.ts';
import { READING_INTERVAL_MS } from './trial/verdict.ts';

interface ReplicaSetSummary extends Adoptable {
  readonly observed: Omit<ObservedReplicaSet, 'isNew' | 'isSynced' | 'appliedSequence'>;
  readonly lastScaleRequest: SetContext['lastScaleRequest'];
  readonly template: string;
  readonly annotations: Readonly<Record<string, string>>;
  readonly minReadySeconds: number;
}

export const setSummary = summarize(summarizeReplicaSet);
export const adoption = new Adoption(replicaSetKind, setSummary);

/** The name of the Deployment that the autoscaler may scale to zero. */
function zeroTargetOf({ spec }: HorizontalPodAutoscaler): string[] {
  const { apiVersion = '', kind, name } = spec!.scaleTargetRef;
  return spec!.minReplicas === 0 && kind === 'Deployment' && groupOf({ apiVersion }) === 'apps' ? [name] : [];
}

const zeroTarget = summarize(({ record }: ViewEntry<HorizontalPodAutoscaler>) => zeroTargetOf(record.object));
export const autoscalers = { kind: autoscalerKind, summary: zeroTarget, actors: zeroTargetOf };

export function observeSets(
  scope: ObserveScope<DeploymentContext>,
): DeploymentObserved | DependentsOutdated | ConfigurationChanged | undefined {
  requeueAfter(scope.context.refusal, scope);
  const { trial, totals } = scope.context;
  if (trial?.run) {
    const leftMs = READING_INTERVAL_MS - Math.abs(scope.nowMs - trial.run.readAt);
    scope.requeueIn(leftMs > 0 ? leftMs : READING_INTERVAL_MS);
  } else if (isRejected(trial) && totals.terminating > 0) scope.requeueIn(READING_INTERVAL_MS);
  const owned = scope.owned(replicaSetKind);
  return (
    adoption.observe(scope, owned) ??
    observeConfiguration(scope) ??
    toObservedEvent(scope, owned.map(setSummary))
  );
}

function toObservedEvent(
  { context: { object, trial }, view, self }: ObserveScope<DeploymentContext>,
  all: readonly ReplicaSetSummary[],
): DeploymentObserved | undefined {
  const { metadata, spec } = object;
  const { uid = '', generation = 1 } = metadata;
  const template = canonicalTemplate(spec!.template);
  // Wait, since the next ReplicaSet for this template needs the name of the one that is terminating.
  if (all.some((set) => set.isInactive && set.template === template)) return undefined;
  const inherited = Object.entries(userAnnotationsOf(object));
  const active = all.filter(({ isInactive: isLeaving }) => !isLeaving);
  active.sort(
    (left, right) =>
      left.observed.createdAt - right.observed.createdAt ||
      (left.observed.name < right.observed.name ? -1 : 1),
  );
  // If several ReplicaSets have this template, the one with the highest revision is current, then the oldest.
  const [newSet] = active
    .filter((set) => set.template === template)
    .sort((left, right) => compareRevisions(right.observed.revision, left.observed.revision));
  const sets = active.map((set) => ({
    ...set.observed,
    isNew: set === newSet,
    isSynced:
      set.minReadySeconds === (spec!.minReadySeconds ?? 0) &&
      inherited.every(([name, value]) => set.annotations[name] === value),
    appliedSequence: set.lastScaleRequest?.deploymentUid === uid ? set.lastScaleRequest.sequence : 0,
  }));
  const scalesToZero =
    (spec!.replicas === 0 || isHeldBack(trial)) &&
    entriesIn(view, 'horizontalpodautoscalers', self.namespace).some(
      (one) => zeroTarget(one)[0] === self.name,
    );
  const { revision } = view;
  return {
    type: 'deployment.seen',
    uid,
    generation,
    revision,
    template: hashOf(template),
    scalesToZero,
    sets,
  };
}

function summarizeReplicaSet({ record }: ViewEntry<ReplicaSet>): ReplicaSetSummary {
  const { metadata, spec } = record.object;
  const { name, uid = '', labels = {}, annotations = {}, creationTimestamp = '' } = metadata;
  const { counts, podsToCreate, lastScaleRequest, failure } = record.actor.context as Omit<
    SetContext,
    'object'
  >;
  const numberIn = (annotation: string) => Number.parseInt(annotations[annotation] ?? '', 10);
  const [desired, maxReplicas] = [numberIn(DESIRED_REPLICAS_ANNOTATION), numberIn(MAX_REPLICAS_ANNOTATION)];
  const { replicas: specReplicas = 1, template, minReadySeconds = 0 } = spec!;
  const { replicas, ready, available, terminating } = counts;
  const text = canonicalTemplate(template);
  return {
    labels,
    isInactive: metadata.deletionTimestamp !== undefined,
    observed: {
      name,
      uid,
      createdAt: Date.parse(creationTimestamp) || 0,
      template: hashOf(text),
      revision: parseRevision(annotations[REVISION]),
      specReplicas,
      maxPods: Math.max(specReplicas, replicas + podsToCreate.length),
      replicas,
      ready,
      available,
      terminating,
      ...(Number.isNaN(desired) ? {} : { desired }),
      ...(Number.isNaN(maxReplicas) ? {} : { maxReplicas }),
      ...(failure && { failure: failure.message }),
    },
    lastScaleRequest,
    template: text,
    annotations,
    minReadySeconds,
  };
}
