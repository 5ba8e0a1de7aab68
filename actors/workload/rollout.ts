// The `rollout-complete` fact of Deployments, DaemonSets and StatefulSets.

import { hashOf } from '../../messaging/identity.ts';
import { lacksCompletedTemplate } from '../../migrations/records/workloads.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import { canonicalTemplate } from './deployment/template.ts';

export interface RolloutContext {
  /** The generation of the spec that was last observed. */
  readonly generation: number;
  /** The last generation whose pods were all updated and available, and the hash of its pod template. */
  readonly completedGeneration?: number;
  readonly completedTemplate?: number;
}

type Workload = { readonly spec?: { readonly template: PodTemplate } };

/**
 * The fact and the new context of a workload whose current spec is rolled out. The fact is announced once per
 * generation, so a pod that restarts later does not count as a new rollout.
 */
export function rolloutComplete(context: RolloutContext & { readonly object: Workload }) {
  const { object, generation, completedGeneration, completedTemplate } = context;
  const completed = {
    completedGeneration: generation,
    completedTemplate: hashOf(canonicalTemplate(object.spec!.template)),
  };
  if (generation === completedGeneration) return { completed };
  const newRevision = completed.completedTemplate !== completedTemplate;
  const params = {
    fact: 'rollout-complete',
    generation,
    ...(!lacksCompletedTemplate(context) && { newRevision }),
  };
  return { completed, announcement: { type: 'announce', params } as const };
}
