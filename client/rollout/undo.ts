// Builds a workload with the pod template of an earlier revision. A Deployment also gets that revision's annotations.
// Pure.
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import {
  CONFIGURATION_DIGEST,
  HASH_LABEL,
  RESTART_ON_CHANGE,
  userAnnotationsOf,
} from '../../schemas/workload/well-known-keys.ts';
import { RolloutError } from './error.ts';
import type { WorkloadRevision } from './revisions.ts';

/** Errors: a RolloutError if only the configuration digest would change, since admission puts the current one back. */
export function rolledBack(workload: KubeObject, { number, template, object }: WorkloadRevision): KubeObject {
  const result =
    workload.kind === 'Deployment'
      ? rolledBackDeployment(workload as Deployment, template, object)
      : { ...workload, spec: { ...workload.spec, template } };
  const [current, restored] = [splitDigest(workload), splitDigest(result)];
  const keepsDigest = current.digest && result.metadata.annotations?.[RESTART_ON_CHANGE] === 'true';
  if (!keepsDigest || current.digest === restored.digest || !sameJson(current.rest, restored.rest))
    return result;
  throw new RolloutError(
    `revision ${number} of ${workload.kind.toLowerCase()} "${workload.metadata.name}" has the current pod template, ` +
      'and a rollback restores no values: restore the value in the Secret or ConfigMap that has changed',
  );
}

function splitDigest({ spec }: KubeObject) {
  const { template } = spec as { readonly template: PodTemplate };
  const { [CONFIGURATION_DIGEST]: digest, ...annotations } = template.metadata?.annotations ?? {};
  return { digest, rest: { ...template, metadata: { ...template.metadata, annotations } } };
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
