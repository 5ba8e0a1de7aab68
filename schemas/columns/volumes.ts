// The columns of PersistentVolumes, their claims and StorageClasses, as kubectl prints them.
import type { KubeObject } from '../object.ts';
import { shortModes } from '../volume/access-modes.ts';
import type { VolumeClaim } from '../volume/claim.ts';
import { isDefaultClass } from '../volume/default-class.ts';
import type { PersistentVolume } from '../volume/persistent-volume.ts';
import type { StorageClass } from '../volume/storage-class.ts';
import type { Column } from './column.ts';

const UNSET = '<unset>';

export function phaseOf({ metadata, status }: KubeObject): string {
  return metadata.deletionTimestamp ? 'Terminating' : String(status?.phase ?? '');
}

export function claimOf({ spec }: PersistentVolume): string {
  const { claimRef } = spec ?? {};
  return claimRef?.name ? `${claimRef.namespace}/${claimRef.name}` : '';
}

const attributes: Column = {
  header: 'VolumeAttributesClass',
  cell: ({ spec }: VolumeClaim) => spec?.volumeAttributesClassName || UNSET,
};
export const VOLUME_MODE: Column = {
  header: 'VolumeMode',
  wide: true,
  cell: ({ spec }: VolumeClaim) => spec?.volumeMode ?? UNSET,
};

export const VOLUME_COLUMNS: readonly Column[] = [
  { header: 'Capacity', cell: ({ spec }: PersistentVolume) => spec?.capacity?.storage ?? '' },
  { header: 'Access Modes', cell: ({ spec }: PersistentVolume) => shortModes(spec?.accessModes) },
  {
    header: 'Reclaim Policy',
    cell: ({ spec }: PersistentVolume) => spec?.persistentVolumeReclaimPolicy ?? '',
  },
  { header: 'Status', cell: phaseOf },
  { header: 'Claim', cell: claimOf },
  { header: 'StorageClass', cell: ({ spec }: PersistentVolume) => spec?.storageClassName ?? '' },
  attributes,
  { header: 'Reason', cell: ({ status }: PersistentVolume) => status?.reason ?? '' },
];

export const CLAIM_COLUMNS: readonly Column[] = [
  { header: 'Status', cell: phaseOf },
  { header: 'Volume', cell: ({ spec }: VolumeClaim) => spec?.volumeName ?? '' },
  { header: 'Capacity', cell: ({ status }: VolumeClaim) => status?.capacity?.storage ?? '' },
  { header: 'Access Modes', cell: ({ status }: VolumeClaim) => shortModes(status?.accessModes) },
  { header: 'StorageClass', cell: ({ spec }: VolumeClaim) => spec?.storageClassName ?? '' },
  attributes,
];

export function nameOfClass(object: StorageClass): string {
  return `${object.metadata.name}${isDefaultClass(object) ? ' (default)' : ''}`;
}

export const STORAGE_CLASS_COLUMNS: readonly Column[] = [
  { header: 'Name', cell: nameOfClass },
  { header: 'Provisioner', cell: ({ provisioner }: StorageClass) => provisioner },
  { header: 'ReclaimPolicy', cell: ({ reclaimPolicy }: StorageClass) => reclaimPolicy ?? 'Delete' },
  {
    header: 'VolumeBindingMode',
    cell: ({ volumeBindingMode }: StorageClass) => volumeBindingMode ?? 'Immediate',
  },
  {
    header: 'AllowVolumeExpansion',
    cell: ({ allowVolumeExpansion }: StorageClass) => String(allowVolumeExpansion === true),
  },
];
