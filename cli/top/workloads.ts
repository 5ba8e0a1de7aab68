// Finds the pods of workloads for `troupe top`, which sums their usage.

import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import { labelSelectorIn, matches, selectorOf } from '../../schemas/selector.ts';
import type { PodMetrics } from '../../schemas/usage.ts';

export const WORKLOADS = ['deployments', 'statefulsets', 'daemonsets', 'replicasets', 'jobs'];

export function podsOf(workload: KubeObject, pods: readonly PodMetrics[]): PodMetrics[] {
  const selector = orThrow(selectorOf(labelSelectorIn(workload)));
  return pods.filter(
    ({ metadata }) =>
      metadata.namespace === workload.metadata.namespace && matches(selector, metadata.labels),
  );
}
