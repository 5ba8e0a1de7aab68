// A Deployment whose release is on trial, or was rejected. Pure.
import type { Kinds } from '../kind-types.ts';
import { TRIAL_CONDITION } from '../trial-annotation.ts';
import { type ClusterObjects, childrenOf, conditionOf, type Finding, failure, waiting } from './cause.ts';
import { scalingProblem } from './scaling.ts';

export function trialProblem(deployment: Kinds['deployments'], objects: ClusterObjects): Finding | undefined {
  const suspects = childrenOf(deployment, ['ReplicaSet'], objects);
  const rejected = conditionOf(deployment, TRIAL_CONDITION, 'False');
  if (rejected) {
    const advice = 'It is not rolled out: change the template, or roll back';
    return { ...failure('ReleaseRejected', `${rejected.message}. ${advice}`, 'spec.template'), suspects };
  }
  const running = !deployment.spec?.paused && conditionOf(deployment, TRIAL_CONDITION, 'Unknown');
  if (!running) return undefined;
  return scalingProblem(deployment, objects) ?? waiting('OnTrial', running.message ?? '', suspects);
}
