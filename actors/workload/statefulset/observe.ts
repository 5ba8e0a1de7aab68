// Observes a StatefulSet's pods for its machine, once their claims have the owners that the retention policy requires.
// No pod is deleted before that.

import { idOfKey } from '../../../messaging/identity.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { OwnerReference } from '../../../schemas/object.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import type { StatefulSet } from '../../../schemas/workload/stateful-set.ts';
import { type ObserveScope, outdated, patchMetadata, type Write } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { claimKey } from '../../volume/pod-claims.ts';
import type { ObservedPod } from '../revisioned-set/events.ts';
import { adoption, type Observed, podSummary, podsAndHistory } from '../revisioned-set/observe.ts';
import { type StatefulContext, strategy } from './plan.ts';
import { ordinalOf, statefulPodClaims } from './pod.ts';

export function observePods(scope: ObserveScope<StatefulContext>): Observed {
  const set = scope.context.object;
  const hasOrdinal = ({ name }: { readonly name: string }) => ordinalOf(set, name) !== undefined;
  const owned = scope.owned(podKind);
  const pods = owned.map((entry) => podSummary(entry).observed).filter(hasOrdinal);
  return (
    adoption.observe(scope, owned, ({ key }) => hasOrdinal(idOfKey(key))) ??
    outdated(pods.flatMap((pod) => claimPatches(set, pod, scope.view))) ??
    podsAndHistory(scope, strategy, { pods })
  );
}

function claimPatches(set: StatefulSet, pod: ObservedPod, view: View): Write[] {
  const owner = ownerFor(set, pod);
  return statefulPodClaims(set, pod.name).flatMap(({ metadata }) => {
    const entry = view.get(claimKey(metadata.namespace, metadata.name));
    const { ownerReferences: before = [], deletionTimestamp } = entry?.record.object.metadata ?? {};
    const others = before.filter(({ kind, uid }) => uid !== set.metadata.uid && kind !== 'Pod');
    // An object has one controller, so the retention policy does not apply to a claim that has another.
    const isOwned = owner && !others.some(({ controller }) => controller);
    const ownerReferences = isOwned
      ? [...others, { ...owner, controller: true, blockOwnerDeletion: true }]
      : others;
    if (!entry || deletionTimestamp !== undefined || sameJson(ownerReferences, before)) return [];
    return [patchMetadata(entry, { ownerReferences })];
  });
}

/** Returns the owner whose deletion also deletes this pod's claims, or undefined if the claims are retained. */
function ownerFor(
  { apiVersion, kind, metadata, spec }: StatefulSet,
  pod: ObservedPod,
): OwnerReference | undefined {
  const { replicas = 1, ordinals, persistentVolumeClaimRetentionPolicy: policy } = spec!;
  const index = ordinalOf({ metadata }, pod.name)! - (ordinals?.start ?? 0);
  const isSurplus = index < 0 || index >= replicas;
  if (isSurplus && policy?.whenScaled === 'Delete') {
    return { apiVersion: 'v1', kind: 'Pod', name: pod.name, uid: pod.uid };
  }
  if (policy?.whenDeleted !== 'Delete') return undefined;
  return { apiVersion, kind, name: metadata.name, uid: metadata.uid! };
}
