// The outline of a Pod's record: what the scheduler, the Node authorizer, the storage table and garbage collection
// read of every pod in the cluster. Pure.
import type { Container } from '../../schemas/pod/container.ts';
import { type Pod, podSpecOf } from '../../schemas/pod/kind.ts';
import type { ActorRecord } from '../runtime/index.ts';

/** Undefined for a pod that waits for a node, because every host evaluates its whole spec. */
export function podOutline({ object, actor }: ActorRecord): ActorRecord | undefined {
  const { metadata, status } = object as Pod;
  const { value, version, objectRevision, context } = actor;
  if (value === 'unschedulable' || status?.nominatedNodeName !== undefined) return undefined;
  const { name, namespace, uid, labels, ownerReferences, finalizers, creationTimestamp, deletionTimestamp } =
    metadata;
  const { nodeRefusals, queueingHints, attempts } = context;
  const outline = {
    object: {
      metadata: {
        name,
        namespace,
        uid,
        labels,
        ownerReferences,
        finalizers,
        creationTimestamp,
        deletionTimestamp,
      },
      spec: specOutline(object as Pod),
      status: { phase: status?.phase, reason: status?.reason, startTime: status?.startTime },
    },
    actor: { value, version, objectRevision, context: { nodeRefusals, queueingHints, attempts } },
  };
  return outline as never;
}

function specOutline(pod: Pod): object {
  const spec = podSpecOf(pod);
  const { nodeName, priority, preemptionPolicy, affinity, overhead, resources, volumes, imagePullSecrets } =
    spec;
  return {
    nodeName,
    priority,
    preemptionPolicy,
    affinity,
    overhead,
    resources,
    volumes,
    imagePullSecrets,
    containers: spec.containers?.map(containerOutline),
    initContainers: spec.initContainers?.map(containerOutline),
    ephemeralContainers: spec.ephemeralContainers?.map(containerOutline),
  };
}

function containerOutline({ resources, ports, env, envFrom, restartPolicy }: Partial<Container>): object {
  return { resources, ports, env: env?.filter(({ valueFrom }) => valueFrom), envFrom, restartPolicy };
}
