// Maps the volumes of a pod to the names of their PersistentVolumeClaims.

import type { KubeObject } from '../object.ts';
import type { Volume } from './volume.ts';

/** Returns the name of the claim behind a pod's volume, or undefined for other volume types. */
export function claimNameOf({ metadata }: Pick<KubeObject, 'metadata'>, volume: Volume): string | undefined {
  const { name, persistentVolumeClaim, ephemeral } = volume;
  return persistentVolumeClaim?.claimName ?? (ephemeral && `${metadata.name}-${name}`);
}
