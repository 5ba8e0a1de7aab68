// Admission of PersistentVolume updates. Restores the `claimRef` if a client clears it while the claim still uses the
// volume, so that no other claim can bind it. Kubernetes also rebinds such a volume to its claim.
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { Claim } from '../../kernel/registry/admission.ts';
import { readKept } from '../../kernel/store/kept.ts';
import type { ClaimContext } from '../claim/machine.ts';
import { volumeNameFor } from '../claim/object.ts';
import { claimKey } from '../uses.ts';
import { specOf } from './object.ts';

export const keepClaim: Claim = async ({ before, after, bucket }) => {
  const [held, asked] = [before, after].map((volume) => volume && specOf(volume).claimRef);
  if (!held?.uid || asked?.uid) return undefined;
  const { namespace = '', name = '' } = held;
  if (asked?.name && claimKey(asked.namespace, asked.name) !== claimKey(namespace, name)) return undefined;
  const claim = (await readKept(bucket, { plural: 'persistentvolumeclaims', namespace, name }))?.record;
  if (claim?.object.metadata.uid !== held.uid) return undefined;
  const { has, asks, order } = claim.actor.context as Partial<ClaimContext>;
  const { spec } = claim.object as VolumeClaim;
  // The volume that the claim is binding, is bound to, or is provisioning.
  const volumeName = asks ?? (has ? spec?.volumeName : order && volumeNameFor(claim.object));
  return volumeName === after.metadata.name ? { claimRef: held } : undefined;
};
