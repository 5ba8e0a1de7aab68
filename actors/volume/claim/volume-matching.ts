// Matches claims to available volumes: a claim gets the smallest volume that is large enough and accessible from its
// pod's node. As in Kubernetes, the claims of one pod each get a different volume, smallest claim first. The scheduler
// and the claims use the same matching, so they agree on the result. Pure.

import { matchesNodeSelector } from '../../../schemas/pod/node-selector.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import { matchesClaimSelector, requestedNanos, volumeMismatch } from '../fit.ts';
import type { CachedClaim, StorageNode, StorageTable } from '../table.ts';
import { claimDataSource } from './data-source-key.ts';

/** Volumes that were just offered to a claim, before any record shows the match. */
export class VolumeOffers {
  private readonly volumes = new Set<string>();
  /** Volume names by claim key. */
  private readonly claims = new Map<string, string>();

  add(volume: string, claim: string): void {
    this.withdraw(claim);
    this.volumes.add(volume);
    this.claims.set(claim, volume);
  }

  /** Withdraws the offer to a claim, and returns the volume that was offered. */
  withdraw(claim: string): string | undefined {
    const volume = this.claims.get(claim);
    this.volumes.delete(volume ?? '');
    this.claims.delete(claim);
    return volume;
  }

  isOffered(volume: string): boolean {
    return this.volumes.has(volume);
  }

  hasOffer(claim: string): boolean {
    return this.claims.has(claim);
  }
}

const NO_OFFERS = new VolumeOffers();

/** Returns those of the claims that have no volume and use WaitForFirstConsumer binding. */
export function delayedBindingClaims(keys: readonly string[], table: StorageTable): CachedClaim[] {
  return keys.flatMap((key) => {
    const claim = table.claim(key);
    return claim && !claim.object.spec?.volumeName && isDelayedBinding(claim, table) ? [claim] : [];
  });
}

export function isDelayedBinding({ object: { spec } }: CachedClaim, table: StorageTable): boolean {
  return table.storageClass(spec?.storageClassName)?.volumeBindingMode === 'WaitForFirstConsumer';
}

/**
 * Returns the matched volumes by claim key, omitting claims without a match. A claim keeps a volume that it is already
 * binding.
 */
export function matchVolumesOnNode(
  node: StorageNode,
  claims: Iterable<CachedClaim>,
  table: StorageTable,
  offers: VolumeOffers = NO_OFFERS,
): ReadonlyMap<string, PersistentVolume> {
  const chosen = new Map<string, PersistentVolume>();
  const [taken, unmatched] = [new Set<string>(), new Map<string, CachedClaim>()];
  for (const claim of claims) {
    const { key, state, bindingVolume: bindingName = '' } = claim;
    const requested = table.volume(bindingName)?.object;
    taken.add(bindingName);
    if (requested && isAccessibleFrom(requested, node)) chosen.set(key, requested);
    else if (state === 'pending' && !offers.hasOffer(key)) unmatched.set(key, claim);
  }
  for (const { key, object } of [...unmatched.values()].sort(bySize)) {
    const isTaken = (name: string) => taken.has(name) || offers.isOffered(name);
    const volume = smallestMatchingVolume(object.spec ?? {}, table, isTaken, node);
    if (!volume) continue;
    taken.add(volume.metadata.name);
    chosen.set(key, volume);
  }
  return chosen;
}

function bySize(left: CachedClaim, right: CachedClaim): number {
  const [one, other] = [requestedNanos(left.object.spec ?? {}), requestedNanos(right.object.spec ?? {})];
  if (one !== other) return one < other ? -1 : 1;
  return left.key < right.key ? -1 : 1;
}

/**
 * Returns the smallest available volume that satisfies the claim. If `node` is given, the volume must be accessible
 * from it.
 */
export function smallestMatchingVolume(
  spec: ClaimSpec,
  table: StorageTable,
  isTaken: (volume: string) => boolean,
  node?: StorageNode,
): PersistentVolume | undefined {
  // No existing volume has the content of a claim's data source.
  if (claimDataSource(spec)) return undefined;
  for (const volume of table.availableVolumes(spec.storageClassName ?? '', requestedNanos(spec))) {
    if (isTaken(volume.metadata.name) || volume.metadata.deletionTimestamp) continue;
    if (volumeMismatch(volume.spec!, spec) || !matchesClaimSelector(spec, volume)) continue;
    if (node && !isAccessibleFrom(volume, node)) continue;
    if (!isAwaitedByClaim(volume, table)) return volume;
  }
  return undefined;
}

function isAccessibleFrom({ spec }: PersistentVolume, node: StorageNode): boolean {
  const { required } = spec?.nodeAffinity ?? {};
  return !required || matchesNodeSelector(required, node);
}

/** True when a claim was bound to a volume of this name. It may have that claim's data, even if it no longer fits. */
function isAwaitedByClaim(volume: PersistentVolume, table: StorageTable): boolean {
  return [...table.claimsNamingVolume(volume.metadata.name)].some((key) => {
    const { status, metadata } = table.claim(key)!.object;
    return status?.phase !== 'Pending' && !metadata.deletionTimestamp;
  });
}

/** True when the volume is a recreation of the one that the claim lost. */
export function isRecreatedVolume(volume: PersistentVolume, claim: CachedClaim): boolean {
  const { metadata, spec } = volume;
  const isFree = !spec?.claimRef?.name && !metadata.deletionTimestamp;
  return (isFree || isReservedForClaim(volume, claim)) && !volumeMismatch(spec!, claim.object.spec!);
}

export function isReservedForClaim(
  { spec, metadata, status }: PersistentVolume,
  { object }: CachedClaim,
): boolean {
  const { claimRef } = spec ?? {};
  if (status?.phase === 'Released' || status?.phase === 'Failed') return false;
  const isNamed = claimRef?.name === object.metadata.name && claimRef.namespace === object.metadata.namespace;
  const isSame = claimRef?.uid === object.metadata.uid;
  return isNamed && (isSame || (!claimRef?.uid && !metadata.deletionTimestamp));
}
