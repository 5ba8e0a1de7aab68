// Maps the volumes of a pod to the names of their PersistentVolumeClaims.

import type { KubeObject } from '../object.ts';
import type { Volume } from './volume.ts';

/** The name of the claim that a pod's volume stands for; undefined for volumes of other kinds. */
export function claimNameOf({ metadata }: Pick<KubeObject, 'metadata'>, volume: Volume): string | undefined {
  const { name, persistentVolumeClaim, ephemeral } = volume;
  return persistentVolumeClaim?.claimName ?? (ephemeral && `${metadata.name}-${name}`);
}
