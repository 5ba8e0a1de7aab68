// Matches claims to available volumes: a claim gets the smallest volume that is large enough and accessible from its
// pod's node. As in Kubernetes, the claims of one pod each get a different volume, smallest claim first. The scheduler
// and the claims use the same matching, so they agree on the result. Pure.

import { isSelectedBy } from '../../../schemas/pod/node-selector.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import type { PersistentVolume } from '../../../schemas/volume/persistent-volume.ts';
import { askedOf, isSelected, mismatch } from '../fit.ts';
import type { KnownClaim, KnownNode, StorageTable } from '../table.ts';
import { namedSource } from './data-source.ts';

/** Volumes that were just offered to a claim, before any record shows the match. */
export class Offers {
  private readonly volumes = new Set<string>();
  /** Volume names by claim key. */
  private readonly claims = new Map<string, string>();

  add(volume: string, claim: string): void {
    this.end(claim);
    this.volumes.add(volume);
    this.claims.set(claim, volume);
  }

  /** Withdraws the offer to a claim, and returns the volume that was offered. */
  end(claim: string): string | undefined {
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

const NO_OFFERS = new Offers();

/** Returns those of the claims that have no volume and use WaitForFirstConsumer binding. */
export function lateClaims(keys: readonly string[], table: StorageTable): KnownClaim[] {
  return keys.flatMap((key) => {
    const claim = table.claim(key);
    return claim && !claim.object.spec?.volumeName && isLate(claim, table) ? [claim] : [];
  });
}

export function isLate({ object: { spec } }: KnownClaim, table: StorageTable): boolean {
  return table.storageClass(spec?.storageClassName)?.volumeBindingMode === 'WaitForFirstConsumer';
}

/**
 * Returns the matched volumes by claim key, omitting claims without a match. A claim keeps a volume that it is already
 * binding.
 */
export function choiceOn(
  node: KnownNode,
  claims: Iterable<KnownClaim>,
  table: StorageTable,
  offers: Offers = NO_OFFERS,
): ReadonlyMap<string, PersistentVolume> {
  const chosen = new Map<string, PersistentVolume>();
  const [taken, choosing] = [new Set<string>(), new Map<string, KnownClaim>()];
  for (const claim of claims) {
    const { key, state, asks = '' } = claim;
    const asked = table.volume(asks)?.object;
    taken.add(asks);
    if (asked && isReached(asked, node)) chosen.set(key, asked);
    else if (state === 'pending' && !offers.hasOffer(key)) choosing.set(key, claim);
  }
  for (const { key, object } of [...choosing.values()].sort(bySize)) {
    const isTaken = (name: string) => taken.has(name) || offers.isOffered(name);
    const volume = smallest(object.spec ?? {}, table, isTaken, node);
    if (!volume) continue;
    taken.add(volume.metadata.name);
    chosen.set(key, volume);
  }
  return chosen;
}

function bySize(left: KnownClaim, right: KnownClaim): number {
  const [one, other] = [askedOf(left.object.spec ?? {}), askedOf(right.object.spec ?? {})];
  if (one !== other) return one < other ? -1 : 1;
  return left.key < right.key ? -1 : 1;
}

/**
 * Returns the smallest available volume that satisfies the claim. If `node` is given, the volume must be accessible
 * from it.
 */
export function smallest(
  spec: ClaimSpec,
  table: StorageTable,
  isTaken: (volume: string) => boolean,
  node?: KnownNode,
): PersistentVolume | undefined {
  // No existing volume has the content of a claim's data source.
  if (namedSource(spec)) return undefined;
  for (const volume of table.freeOf(spec.storageClassName ?? '', askedOf(spec))) {
    if (isTaken(volume.metadata.name) || volume.metadata.deletionTimestamp) continue;
    if (mismatch(volume.spec!, spec) || !isSelected(spec, volume)) continue;
    if (node && !isReached(volume, node)) continue;
    if (!isMissed(volume, table)) return volume;
  }
  return undefined;
}

function isReached({ spec }: PersistentVolume, node: KnownNode): boolean {
  const { required } = spec?.nodeAffinity ?? {};
  return !required || isSelectedBy(required, node);
}

/** True when a claim was bound to the volume before and must get it back, since pods may still use its data. */
function isMissed(volume: PersistentVolume, table: StorageTable): boolean {
  return [...table.namingVolume(volume.metadata.name)].some((key) => {
    const claim = table.claim(key)!;
    const { status, metadata } = claim.object;
    return status?.phase !== 'Pending' && !metadata.deletionTimestamp && isBack(volume, claim);
  });
}

/** True when the volume is a recreation of the one that the claim lost. */
export function isBack(volume: PersistentVolume, claim: KnownClaim): boolean {
  const { metadata, spec } = volume;
  const isFree = !spec?.claimRef?.name && !metadata.deletionTimestamp;
  return (isFree || isMeantFor(volume, claim)) && !mismatch(spec!, claim.object.spec!);
}

export function isMeantFor({ spec, metadata, status }: PersistentVolume, { object }: KnownClaim): boolean {
  const { claimRef } = spec ?? {};
  if (status?.phase === 'Released' || status?.phase === 'Failed') return false;
  const isNamed = claimRef?.name === object.metadata.name && claimRef.namespace === object.metadata.namespace;
  const isSame = claimRef?.uid === object.metadata.uid;
  return isNamed && (isSame || (!claimRef?.uid && !metadata.deletionTimestamp));
}
