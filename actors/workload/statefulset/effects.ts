// Effects of the StatefulSet actor: creates claims and pods, and deletes pods. All are idempotent, and the machine
// makes the decisions.
//
// The event `pods.unmade` lists the pods that could not be created.
import { keyOf } from '../../../messaging/identity.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { StatefulSet } from '../../../schemas/workload/stateful-set.ts';
import type { EffectScope, PerformEffect } from '../../machines/index.ts';
import { decodeRecord, objectBucket } from '../../runtime/index.ts';
import { createWorkloadPods, deleteWorkloadPods } from '../pods.ts';
import { buildStatefulPod, type RequestedPod, statefulPodClaims } from './pod.ts';

/** Creates the pods, which are keyed by name, each after its claims. */
const createStatefulPods: PerformEffect<StatefulSet> = async (
  { pods }: { pods: Readonly<Record<string, RequestedPod>> },
  scope,
) => {
  const set = scope.object;
  const bodyOf = async (name: string) => {
    await Promise.all(statefulPodClaims(set, name).map((claim) => ensureClaim(claim, scope)));
    return buildStatefulPod(set, name, pods[name]!);
  };
  const attemptOf = (name: string) => `${name}/${pods[name]!.number}`;
  const failure = await createWorkloadPods(Object.keys(pods), bodyOf, scope, attemptOf);
  return failure && { type: 'pods.unmade', ...failure };
};

/**
 * Reuses an existing claim. Errors: `ALREADY_EXISTS` while the claim is being deleted, since a new pod would block its
 * deletion.
 */
async function ensureClaim(claim: VolumeClaim, scope: EffectScope): Promise<void> {
  const { name, namespace = '' } = claim.metadata;
  const id = { plural: 'persistentvolumeclaims', namespace, name };
  const bucket = await objectBucket(scope);
  const entry = await bucket.get(keyOf(id));
  if (entry?.operation === 'put') {
    const { metadata } = decodeRecord(entry.value, entry.key).object;
    const isBeingDeleted = metadata.deletionTimestamp !== undefined || metadata.ownerReferences?.some(isPod);
    if (isBeingDeleted)
      throw new TroupeError('ALREADY_EXISTS', `persistentvolumeclaim "${name}" is being deleted`);
    return;
  }
  try {
    await scope.ask(id, { type: 'object.create', body: claim });
  } catch (error) {
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  }
}

const isPod = ({ kind }: { readonly kind: string }) => kind === 'Pod';

export const statefulEffects = { createPods: createStatefulPods, deletePods: deleteWorkloadPods };
