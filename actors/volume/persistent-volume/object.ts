// Reads and updates a PersistentVolume's claim reference, capacity and Kubernetes annotations. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import { formatBytes } from '../../../schemas/quantity.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import { PROVISIONED_BY } from '../../../schemas/volume/local-path.ts';
import type { PersistentVolume, VolumeSpec } from '../../../schemas/volume/persistent-volume.ts';

export { PROVISIONED_BY };

export const BOUND_BY_CONTROLLER = 'pv.kubernetes.io/bound-by-controller';
const NODE_EXPANSION_BYTES = 'troupe.dev/node-expansion-bytes';

export const volumeSpecOf = ({ spec }: PersistentVolume): VolumeSpec => spec ?? {};

export function withClaimRef(
  volume: KubeObject,
  claim: { namespace: string; name: string; uid: string },
): KubeObject {
  const claimRef = { apiVersion: 'v1', kind: 'PersistentVolumeClaim', ...claim };
  const spec = { ...volume.spec, claimRef };
  if (volumeSpecOf(volume).claimRef) return { ...volume, spec };
  const annotations = { ...volume.metadata.annotations, [BOUND_BY_CONTROLLER]: 'yes' };
  return { ...volume, metadata: { ...volume.metadata, annotations }, spec };
}

export function withoutClaimRef(volume: KubeObject): KubeObject {
  const { claimRef: _claim, ...spec } = volumeSpecOf(volume);
  const { [BOUND_BY_CONTROLLER]: _by, ...annotations } = volume.metadata.annotations ?? {};
  return { ...volume, metadata: { ...volume.metadata, annotations }, spec };
}

/**
 * True when the claim is bound to another volume. A volume that a user pre-bound to the claim is left for the user to
 * release.
 */
export function isClaimBoundElsewhere(claim: ClaimSpec | undefined, { metadata }: KubeObject): boolean {
  const { [BOUND_BY_CONTROLLER]: boundByController, [PROVISIONED_BY]: provisionedBy } =
    metadata.annotations ?? {};
  const wantsThisVolume = !claim?.volumeName || claim.volumeName === metadata.name;
  return !wantsThisVolume && (boundByController ?? provisionedBy) !== undefined;
}

/** True when the claim was deleted before it recorded the binding, so no pod can have used the volume. */
export function wasNeverUsed({ spec }: VolumeClaim, { metadata }: KubeObject): boolean {
  return spec?.volumeName !== metadata.name && metadata.annotations?.[BOUND_BY_CONTROLLER] !== undefined;
}

/** Records the new capacity, and whether nodes must complete the expansion when they mount the volume. */
export function expandedTo(volume: KubeObject, sizeBytes: number, isDeferred = false): KubeObject {
  const { [NODE_EXPANSION_BYTES]: _previous, ...others } = volume.metadata.annotations ?? {};
  const annotations = { ...others, ...(isDeferred && { [NODE_EXPANSION_BYTES]: String(sizeBytes) }) };
  const capacity = { ...volumeSpecOf(volume).capacity, storage: formatBytes(sizeBytes) };
  return { ...volume, metadata: { ...volume.metadata, annotations }, spec: { ...volume.spec, capacity } };
}

/** The size of an expansion that nodes complete when they mount the volume. */
export function deferredExpansionBytes({ metadata }: KubeObject): number | undefined {
  const bytes = Number(metadata.annotations?.[NODE_EXPANSION_BYTES]);
  return Number.isSafeInteger(bytes) && bytes > 0 ? bytes : undefined;
}
