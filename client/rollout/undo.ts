// Builds a workload with the pod template of an earlier revision. A Deployment also gets that revision's annotations.
// Pure.
import type { KubeObject } from '../../schemas/object.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import { HASH_LABEL, userAnnotationsOf } from '../../schemas/workload/well-known-keys.ts';
import type { WorkloadRevision } from './revisions.ts';

export function rolledBack(workload: KubeObject, { template, object }: WorkloadRevision): KubeObject {
  if (workload.kind === 'Deployment') return rolledBackDeployment(workload as Deployment, template, object);
  return { ...workload, spec: { ...workload.spec, template } };
}

function rolledBackDeployment(deployment: Deployment, template: PodTemplate, set: KubeObject): KubeObject {
  const { metadata, spec } = deployment;
  const { [HASH_LABEL]: _hash, ...labels } = template.metadata?.labels ?? {};
  // The Deployment keeps its own revision and last-applied annotations.
  const userAnnotations = userAnnotationsOf(deployment);
  const own = Object.entries(metadata.annotations ?? {}).filter(
    ([name]) => !Object.hasOwn(userAnnotations, name),
  );
  return {
    ...deployment,
    metadata: { ...metadata, annotations: { ...Object.fromEntries(own), ...userAnnotationsOf(set) } },
    spec: { ...spec!, template: { ...template, metadata: { ...template.metadata, labels } } },
  };
}
