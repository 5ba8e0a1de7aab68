// Builds the ReplicaSet for a Deployment's pod template, with its name and annotations, and compares templates. Pure.

import { hashOf } from '../../../messaging/identity.ts';
import { stableText } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { controlledBy } from '../../../schemas/owner.ts';
import type { Deployment } from '../../../schemas/workload/deployment.ts';
import { type PodTemplate, podTemplate } from '../../../schemas/workload/pod-template.ts';
import {
  DESIRED_REPLICAS_ANNOTATION,
  HASH_LABEL,
  MAX_REPLICAS_ANNOTATION,
  REVISION,
  userAnnotationsOf,
} from '../../../schemas/workload/well-known-keys.ts';
import { withoutZeroValues } from '../../../schemas/zero-values.ts';
import type { Revision } from './revision.ts';
import { rolloutBounds } from './sizes.ts';

/** The alphabet that Kubernetes uses for generated names. */
const LETTERS = 'bcdfghjklmnpqrstvwxz2456789';

/** Returns a canonical text for a template. Equivalent templates have the same text. */
export function canonicalTemplate(template: PodTemplate): string {
  return literalText(
    withoutZeroValues(template, { apiVersion: 'v1', kind: 'PodTemplateSpec', codec: podTemplate }),
  );
}

/** Running pods carry the hash of this text, so it must never change for a stored template. */
function literalText({ metadata = {}, spec }: PodTemplate): string {
  const { [HASH_LABEL]: _hash, ...labels } = metadata.labels ?? {};
  return stableText({ metadata: { ...metadata, labels }, spec });
}

/** `salt` distinguishes hashes of the same template, for example after a name collision. */
export function podTemplateHash(template: PodTemplate, salt = ''): string {
  const hash = hashOf(`${literalText(template)}${salt}`);
  return [...String(hash)].map((digit) => LETTERS[digit.charCodeAt(0) % LETTERS.length]).join('');
}

/** Returns the ReplicaSet annotations for the Deployment's desired and maximum replicas. */
export function replicaAnnotations(desired: number, maxReplicas: number): Record<string, string> {
  return { [DESIRED_REPLICAS_ANNOTATION]: String(desired), [MAX_REPLICAS_ANNOTATION]: String(maxReplicas) };
}

/** Builds the ReplicaSet for the current template, with zero replicas. Scale requests set its size later. */
export function buildReplicaSet(deployment: Deployment, hash: string, revision: Revision): KubeObject {
  const { metadata, spec } = deployment;
  const { selector, template, minReadySeconds } = spec!;
  const labels = { ...template.metadata?.labels, [HASH_LABEL]: hash };
  const { replicas, surge } = rolloutBounds(spec!);
  const annotations = {
    ...userAnnotationsOf(deployment),
    ...replicaAnnotations(replicas, replicas + surge),
  };
  return {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: {
      name: `${metadata.name}-${hash}`,
      namespace: metadata.namespace,
      labels,
      annotations: { ...annotations, [REVISION]: String(revision) },
      ownerReferences: [controlledBy(deployment)],
    },
    spec: {
      replicas: 0,
      ...(minReadySeconds !== undefined && { minReadySeconds }),
      selector: { ...selector, matchLabels: { ...selector?.matchLabels, [HASH_LABEL]: hash } },
      template: { ...template, metadata: { ...template.metadata, labels } },
    },
  };
}
