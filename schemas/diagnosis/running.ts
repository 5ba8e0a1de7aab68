// What is wrong with a pod that runs, and with a workload whose pods are all ready. Pure.
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { CPU_THROTTLED, THROTTLED } from '../pod/throttled.ts';
import { type ClusterObjects, conditionOf, type Finding, failure, type Problem, waiting } from './cause.ts';
import { containerProblem } from './containers.ts';
import { podsOf, trafficProblem } from './traffic.ts';

/** For a pod that is ready. */
export function runningProblem(pod: Pod, objects: ClusterObjects): Problem | undefined {
  const restart = containerProblem(pod, objects);
  if (restart && !restart.isWaiting) return restart;
  return trafficProblem(pod, objects) ?? throttlingProblem(pod) ?? restart;
}

export function throttlingProblem(pod: Pod): Problem | undefined {
  const { message } = conditionOf(pod, THROTTLED) ?? {};
  if (!message) return undefined;
  for (const field of ['containers', 'initContainers'] as const) {
    for (const [index, { name, resources }] of (pod.spec![field] ?? []).entries()) {
      const limit = resources?.limits?.cpu;
      if (!limit || !message.startsWith(`container ${name}:`)) continue;
      const path = `spec.${field}[${index}].resources.limits.cpu`;
      return failure(CPU_THROTTLED, `${message}, by its CPU limit of ${limit}`, path);
    }
  }
  return failure(CPU_THROTTLED, `${message}, by the pod's CPU limit`, 'spec.resources.limits.cpu');
}

/** Why a workload whose pods are all ready may still fail its work. */
export function workProblem(workload: KubeObject, objects: ClusterObjects): Finding | undefined {
  const pods = podsOf(workload, objects).filter(
    (pod) => conditionOf(pod, 'Ready') && !pod.metadata.deletionTimestamp,
  );
  const failing = pods.filter((pod) => runningProblem(pod, objects));
  if (failing.length === 0) return undefined;
  const verb = failing.length === 1 ? 'has' : 'have';
  return waiting('PodProblem', `${failing.length} of ${pods.length} ready pods ${verb} a problem`, failing);
}
