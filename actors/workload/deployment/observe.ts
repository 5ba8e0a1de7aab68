// Summarises the ReplicaSets of a Deployment for its machine.

import { type ReplicaSet, replicaSetKind } from '../../../schemas/workload/replica-set.ts';
import {
  DESIRED_REPLICAS_ANNOTATION,
  MAX_REPLICAS_ANNOTATION,
  REVISION,
  userAnnotationsOf,
} from '../../../schemas/workload/well-known-keys.ts';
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

interface ReplicaSetSummary extends Adoptable {
  readonly observed: Omit<ObservedReplicaSet, 'isNew' | 'isSynced' | 'appliedSequence'>;
  readonly lastScaleRequest: SetContext['lastScaleRequest'];
  readonly template: string;
  readonly annotations: Readonly<Record<string, string>>;
  readonly minReadySeconds: number;
}

export const setSummary = summarize(summarizeReplicaSet);
export const adoption = new Adoption(replicaSetKind, setSummary);

export function observeSets(
  scope: ObserveScope<DeploymentContext>,
): DeploymentObserved | DependentsOutdated | ConfigurationChanged | undefined {
  requeueAfter(scope.context.refusal, scope);
  const owned = scope.owned(replicaSetKind);
  return (
    adoption.observe(scope, owned) ??
    observeConfiguration(scope) ??
    toObservedEvent(scope, owned.map(setSummary))
  );
}

function toObservedEvent(
  { context: { object }, view }: ObserveScope<DeploymentContext>,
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
  return { type: 'deployment.seen', uid, generation, revision: view.revision, sets };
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
  return {
    labels,
    isInactive: metadata.deletionTimestamp !== undefined,
    observed: {
      name,
      uid,
      createdAt: Date.parse(creationTimestamp) || 0,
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
    template: canonicalTemplate(template),
    annotations,
    minReadySeconds,
  };
}
