// Whether a terminating pod has a peer that can take its NATS requests. Pods of one ServiceAccount have one identity.
import { SUBJECTS_ANNOTATION } from '../../schemas/autoscaler/micro-service.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { serviceAccountNameOf } from '../access/service-account/automount.ts';
import { entriesIn } from '../admission/namespaced.ts';
import type { View } from '../runtime/index.ts';
import { originOf } from './kept-logs.ts';
import { accountOf, declaresIdentity } from './run-request.ts';

/** True for a pod with a NATS identity, if no other pod with it is ready and stays, and no host stands in. */
export async function isLastReplica(pod: Pod, view: View): Promise<boolean> {
  if (!declaresIdentity(accountOf(pod, view)) || scalesToZero(pod, view)) return false;
  const isPeer = ({ metadata, spec, status }: Pod) =>
    metadata.uid !== pod.metadata.uid &&
    metadata.deletionTimestamp === undefined &&
    serviceAccountNameOf(spec) === serviceAccountNameOf(pod.spec) &&
    isConditionTrue(status?.conditions, 'Ready');
  const hasPeer = () =>
    entriesIn(view, 'pods', pod.metadata.namespace ?? 'default').some(({ record }) => isPeer(record.object));
  if (hasPeer()) return false;
  // A rollout stops a pod as soon as its successor is ready, which this host may not have seen yet.
  await view.freshness.confirm().catch(() => {});
  return !hasPeer();
}

/** Hosts join the queue groups of such a workload before its last pod stops. */
function scalesToZero(pod: Pod, view: View): boolean {
  const owners = originOf(pod, view)?.owners ?? [];
  return entriesIn(view, 'horizontalpodautoscalers', pod.metadata.namespace ?? 'default').some(
    ({ record }) => {
      const { metadata, spec } = record.object;
      const isTarget = owners.some(
        ({ kind, name }) => kind === spec?.scaleTargetRef.kind && name === spec.scaleTargetRef.name,
      );
      return isTarget && spec?.minReplicas === 0 && metadata.annotations?.[SUBJECTS_ANNOTATION] !== undefined;
    },
  );
}
