// Checks whether a volume satisfies a claim, with Kubernetes' rules and messages: same class, supported access modes,
// enough capacity and same volumeMode. Pure.

import { orThrow } from '../../schemas/or-throw.ts';
import { nanosOf } from '../../schemas/quantity.ts';
import { matches, type Selector, selectorOf } from '../../schemas/selector.ts';
import type { ClaimSpec } from '../../schemas/volume/claim-spec.ts';
import type { PersistentVolume, VolumeSpec } from '../../schemas/volume/persistent-volume.ts';

/**
 * Returns why the volume does not satisfy the claim, or undefined if it does. The selector is checked separately, and
 * only for volumes that are not pre-bound.
 */
export function volumeMismatch(volume: VolumeSpec, claim: ClaimSpec): string | undefined {
  if (capacityNanos(volume) < requestedNanos(claim)) return 'requested PV is too small';
  if ((volume.storageClassName ?? '') !== (claim.storageClassName ?? '')) {
    return 'storageClassName does not match';
  }
  if ((volume.volumeMode ?? 'Filesystem') !== (claim.volumeMode ?? 'Filesystem')) {
    return 'incompatible volumeMode';
  }
  const hasModes = (claim.accessModes ?? []).every((mode) => volume.accessModes?.includes(mode));
  return hasModes ? undefined : 'incompatible accessMode';
}

/** A claim without a selector matches any volume. */
export function matchesClaimSelector({ selector }: ClaimSpec, { metadata }: PersistentVolume): boolean {
  if (selector === undefined) return true;
  const parsed: Selector = orThrow(selectorOf(selector));
  return matches(parsed, metadata.labels);
}

/** Returns the capacity in billionths of a byte. */
export function capacityNanos({ capacity }: VolumeSpec): bigint {
  return nanosOf(capacity?.storage ?? '0');
}

export function requestedNanos({ resources }: ClaimSpec): bigint {
  return nanosOf(resources?.requests?.storage ?? '0');
}

/** True when the claim requests more than this capacity. */
export function requestsMoreThan(
  claim: ClaimSpec,
  capacity: Readonly<Record<string, string>> | undefined,
): boolean {
  return capacity !== undefined && requestedNanos(claim) > nanosOf(capacity.storage ?? '0');
}
