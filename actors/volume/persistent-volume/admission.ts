// What a claim says about a change of its volume: who clears the claimRef of one that is in use does not give it to
// somebody else. Kubernetes, too, binds such a volume to its claim again. Reads claims; never changes one.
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
  // It has one, asks for one, or has one made.
  const volumeName = asks ?? (has ? spec?.volumeName : order && volumeNameFor(claim.object));
  return volumeName === after.metadata.name ? { claimRef: held } : undefined;
};
