// Builds the pods of a StatefulSet and their claims, with their stable names and identity labels. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { PodTemplate } from '../../../schemas/workload/pod-template.ts';
import { withClaims } from '../../../schemas/workload/stateful-rules.ts';
import type { StatefulSet } from '../../../schemas/workload/stateful-set.ts';
import { podFromTemplate } from '../pods.ts';
import { revisionLabel } from '../revisioned-set/hash.ts';

/** A requested pod. `number` distinguishes it from earlier pods with the same name. */
export interface RequestedPod {
  /** Sequence number of the creation request. */
  readonly number: number;
  /** Set when the pod must not use the latest template. */
  readonly template?: PodTemplate;
}

const NAME_LABEL = 'statefulset.kubernetes.io/pod-name';
const INDEX_LABEL = 'apps.kubernetes.io/pod-index';

/** Returns the ordinal in a pod's name, or undefined if the name does not belong to the StatefulSet. */
export function ordinalOf({ metadata }: Pick<KubeObject, 'metadata'>, pod: string): number | undefined {
  const suffix = pod.startsWith(`${metadata.name}-`) ? pod.slice(metadata.name.length + 1) : '';
  return /^(0|[1-9]\d*)$/.test(suffix) ? Number(suffix) : undefined;
}

export function buildStatefulPod(set: StatefulSet, name: string, { template }: RequestedPod): KubeObject {
  const spec = { ...set.spec!, ...(template && { template }) };
  const identity = { [NAME_LABEL]: name, [INDEX_LABEL]: String(ordinalOf(set, name)) };
  const labels = { ...revisionLabel(set, template), ...identity };
  const pod = podFromTemplate(set, name, spec.template, labels);
  const own = { hostname: name, ...(spec.serviceName && { subdomain: spec.serviceName }) };
  return { ...pod, spec: { ...withClaims(spec, (claim) => `${claim}-${name}`).spec, ...own } };
}

/** Returns the claims of the pod with this name. They are created before the pod, and reused when it is recreated. */
export function statefulPodClaims({ metadata, spec }: StatefulSet, pod: string): VolumeClaim[] {
  return (spec!.volumeClaimTemplates ?? []).map((template) => {
    const { name, labels, annotations } = template.metadata ?? {};
    return {
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: {
        name: `${name}-${pod}`,
        namespace: metadata.namespace,
        labels: { ...labels, ...spec!.selector?.matchLabels },
        ...(annotations && { annotations }),
      },
      spec: template.spec,
    };
  });
}
