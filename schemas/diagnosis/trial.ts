// A Deployment whose release is on trial, or was rejected. Pure.
import { sameJson } from '../json.ts';
import type { Kinds } from '../kind-types.ts';
import { configurationSourcesOf } from '../pod/configuration.ts';
import { TRIAL_CONDITION } from '../trial-annotation.ts';
import type { PodTemplate } from '../workload/pod-template.ts';
import { CONFIGURATION_DIGEST, REVISION } from '../workload/well-known-keys.ts';
import { type ClusterObjects, childrenOf, conditionOf, type Finding, failure, waiting } from './cause.ts';
import { scalingProblem } from './scaling.ts';

const digestIn = ({ metadata }: PodTemplate) => metadata?.annotations?.[CONFIGURATION_DIGEST];

/** True if the revision that an undo restores uses the same Secrets and ConfigMaps, which had other values then. */
function hasNewValues({ spec }: Kinds['deployments'], sets: readonly Kinds['replicasets'][]): boolean {
  const revisionOf = ({ metadata }: Kinds['replicasets']) => Number(metadata.annotations?.[REVISION] ?? 0);
  const previous = [...sets].sort((left, right) => revisionOf(right) - revisionOf(left))[1]?.spec?.template;
  const current = spec?.template;
  if (!previous?.spec || !current?.spec || !digestIn(previous) || !digestIn(current)) return false;
  return (
    digestIn(previous) !== digestIn(current) &&
    sameJson(configurationSourcesOf(previous.spec), configurationSourcesOf(current.spec))
  );
}

export function trialProblem(deployment: Kinds['deployments'], objects: ClusterObjects): Finding | undefined {
  const suspects = childrenOf(deployment, ['ReplicaSet'], objects);
  const rejected = conditionOf(deployment, TRIAL_CONDITION, 'False');
  if (rejected) {
    const advice = hasNewValues(deployment, suspects as Kinds['replicasets'][])
      ? 'restore or correct the Secret or ConfigMap that has changed, which old pods also read when they start'
      : 'change the template, or roll back';
    const message = `${rejected.message}. It is not rolled out: ${advice}`;
    return { ...failure('ReleaseRejected', message, 'spec.template'), suspects };
  }
  const running = !deployment.spec?.paused && conditionOf(deployment, TRIAL_CONDITION, 'Unknown');
  if (!running) return undefined;
  return scalingProblem(deployment, objects) ?? waiting('OnTrial', running.message ?? '', suspects);
}
