// Admission of PersistentVolume updates. Restores the `claimRef` if a client clears it while the claim still uses the
// volume, so that no other claim can bind it. Kubernetes also rebinds such a volume to its claim.
import type { AdmissionHost, AdmissionRequest } from '../../resources/index.ts';
import { readPlainRecord } from '../../runtime/index.ts';
import { volumeNameFor } from '../claim/object.ts';
import type { ClaimContext } from '../claim/setup-machine.ts';
import { claimKey } from '../pod-claims.ts';
import { volumeSpecOf } from './object.ts';

export async function preserveClaimRef(
  { oldObject: before, object: after }: AdmissionRequest,
  { bucket }: AdmissionHost,
): Promise<void> {
  const [oldRef, newRef] = [before, after].map((volume) => volume && volumeSpecOf(volume).claimRef);
  if (!oldRef?.uid || newRef?.uid) return;
  const { namespace = '', name = '' } = oldRef;
  if (newRef?.name && claimKey(newRef.namespace, newRef.name) !== claimKey(namespace, name)) return;
  const claim = (await readPlainRecord(bucket, { plural: 'persistentvolumeclaims', namespace, name }))
    ?.record;
  if (claim?.object.metadata.uid !== oldRef.uid) return;
  const { boundVolume, selectedVolume, provisionPlan } = claim.actor.context as Partial<ClaimContext>;
  const { spec } = claim.object;
  // The volume that the claim is binding, is bound to, or is provisioning.
  const volumeName =
    selectedVolume ?? (boundVolume ? spec?.volumeName : provisionPlan && volumeNameFor(claim.object));
  if (volumeName === after.metadata.name) after.spec = { ...after.spec, claimRef: oldRef };
}
