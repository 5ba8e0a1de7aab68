// A restore sets claims back, but not the disks. The data of a provisioned volume can only be reached or deleted
// through its PersistentVolume, so the restore keeps those that are newer than the backup. Pure.
import { encodeRecord } from '../../actors/runtime/index.ts';
import { volumeNameFor } from '../../actors/volume/claim/object.ts';
import { LAST_MOMENT } from '../../schemas/jetstream/positions.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { FORMER_CLAIM, PROVISIONED_BY, RELEASED_FOR_RESTORE } from '../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { encodeManifest } from '../../schemas/volume/snapshot-tags.ts';
import type { Backup } from './backup-file.ts';
import { recordOf } from './publications.ts';
import { savedObjects } from './saved-objects.ts';
import type { Snapshot } from './snapshot.ts';

export interface ChangedClaim {
  readonly claim: VolumeClaim;
  /** Its volume before the restore. */
  readonly from: PersistentVolume | undefined;
  /** The name of its volume in the backup. */
  readonly to: string | undefined;
  /** True if that volume has been deleted since. */
  readonly isDeleted: boolean;
}

export interface NewerVolume {
  /** As the restored store has it, unless it is `removed`. */
  readonly volume: PersistentVolume;
  /** `bound` if its claim was waiting for it when the backup was taken. */
  readonly outcome: 'released' | 'bound' | 'removed';
}

export interface VolumeChanges {
  readonly claims: readonly ChangedClaim[];
  readonly newer: readonly NewerVolume[];
}

const pathOf = (id?: { namespace?: string; name?: string }): string => `${id?.namespace}/${id?.name}`;

function storageOf(snapshot: Snapshot) {
  const claims = savedObjects<VolumeClaim>(snapshot, 'persistentvolumeclaims');
  const volumes = savedObjects<PersistentVolume>(snapshot, 'persistentvolumes');
  return {
    claims: new Map(claims.map((claim) => [pathOf(claim.metadata), claim])),
    volumes: new Map(volumes.map((volume) => [volume.metadata.name, volume])),
  };
}

export const isProvisioned = ({ metadata }: PersistentVolume): boolean =>
  metadata.annotations?.[PROVISIONED_BY] !== undefined;

export function volumeChanges(current: Snapshot, backup: Snapshot): VolumeChanges {
  const now = storageOf(current);
  const saved = storageOf(backup);
  const newer = [...now.volumes.values()]
    .filter(({ metadata }) => !saved.volumes.has(metadata.name))
    .map((volume) => {
      const path = pathOf(volume.spec?.claimRef);
      return newerVolume(volume, now.claims.get(path), saved.claims.get(path));
    });
  const claims = [...saved.claims].flatMap(([path, claim]) => {
    const from = now.volumes.get(now.claims.get(path)?.spec?.volumeName ?? '');
    const to = claim.spec?.volumeName || undefined;
    const isDeleted = to !== undefined && saved.volumes.has(to) && !now.volumes.has(to);
    const isChanged = from && from.metadata.name !== (to ?? volumeNameFor(claim));
    return isChanged || isDeleted ? [{ claim, from, to, isDeleted }] : [];
  });
  return { claims, newer };
}

function newerVolume(
  volume: PersistentVolume,
  claim: VolumeClaim | undefined,
  savedClaim: VolumeClaim | undefined,
): NewerVolume {
  const { metadata, spec, status } = volume;
  // A user's own volume is in a manifest, which could not be applied again over a released one.
  if (!isProvisioned(volume) || !spec?.claimRef?.name) return { volume, outcome: 'removed' };
  const isBound = status?.phase === 'Bound';
  // The claim would provision a volume of this name, and could not bind a released one.
  if (savedClaim && volumeNameFor(savedClaim) === metadata.name)
    return {
      volume,
      outcome: isBound && spec.claimRef.uid === savedClaim.metadata.uid ? 'bound' : 'removed',
    };
  if (metadata.deletionTimestamp || (!isBound && spec.persistentVolumeReclaimPolicy === 'Delete'))
    return { volume, outcome: 'removed' };
  const annotations = { ...metadata.annotations, ...(claim && { [FORMER_CLAIM]: encodeManifest(claim) }) };
  const claimRef = { ...spec.claimRef, uid: RELEASED_FOR_RESTORE };
  return {
    outcome: 'released',
    volume: {
      ...volume,
      metadata: { ...metadata, annotations },
      spec: { ...spec, claimRef, persistentVolumeReclaimPolicy: 'Retain' },
    },
  };
}

/** Each volume keeps its attachments, because its node detaches it only when the pod has stopped. */
export function withNewerVolumes(backup: Backup, current: Snapshot, nowMs: number): Backup {
  const kept = volumeChanges(current, backup).newer.filter(({ outcome }) => outcome !== 'removed');
  const volumes = new Map(kept.map(({ volume }) => [volume.metadata.name, volume]));
  const records = current.records.flatMap((stored) => {
    const record = stored.key.startsWith('persistentvolumes.') ? recordOf(stored) : undefined;
    const object = record && volumes.get(record.object.metadata.name);
    if (!object) return [];
    const isReleasedNow =
      (record.object as PersistentVolume).spec?.claimRef?.uid !== RELEASED_FOR_RESTORE &&
      object.spec?.claimRef?.uid === RELEASED_FOR_RESTORE;
    const annotations = {
      ...object.metadata.annotations,
      ...(isReleasedNow && { [LAST_MOMENT]: JSON.stringify({ at: nowMs }) }),
    };
    const metadata = { ...object.metadata, annotations };
    return [{ ...stored, value: encodeRecord({ ...record, object: { ...object, metadata } }) }];
  });
  return { ...backup, records: [...backup.records, ...records] };
}
