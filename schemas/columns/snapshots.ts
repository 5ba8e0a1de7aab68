// The columns of VolumeSnapshots, their contents and classes, as kubectl prints them.
import type { VolumeSnapshot } from '../volume/snapshot.ts';
import type { SnapshotClass } from '../volume/snapshot-class.ts';
import type { SnapshotContent } from '../volume/snapshot-content.ts';
import { ageOf } from './age.ts';
import type { Column } from './column.ts';

const text = (value: unknown) => (value === undefined ? '' : String(value));

export const SNAPSHOT_COLUMNS: readonly Column[] = [
  { header: 'ReadyToUse', cell: ({ status }: VolumeSnapshot) => text(status?.readyToUse) },
  {
    header: 'SourcePVC',
    cell: ({ spec }: VolumeSnapshot) => text(spec?.source.persistentVolumeClaimName),
  },
  {
    header: 'SourceSnapshotContent',
    cell: ({ spec }: VolumeSnapshot) => text(spec?.source.volumeSnapshotContentName),
  },
  { header: 'RestoreSize', cell: ({ status }: VolumeSnapshot) => text(status?.restoreSize) },
  { header: 'SnapshotClass', cell: ({ spec }: VolumeSnapshot) => text(spec?.volumeSnapshotClassName) },
  {
    header: 'SnapshotContent',
    cell: ({ status }: VolumeSnapshot) => text(status?.boundVolumeSnapshotContentName),
  },
  {
    header: 'CreationTime',
    cell: ({ status }: VolumeSnapshot, nowMs) =>
      status?.creationTime ? ageOf(status.creationTime, nowMs) : '',
  },
];

export const SNAPSHOT_CONTENT_COLUMNS: readonly Column[] = [
  { header: 'ReadyToUse', cell: ({ status }: SnapshotContent) => text(status?.readyToUse) },
  { header: 'RestoreSize', cell: ({ status }: SnapshotContent) => text(status?.restoreSize) },
  { header: 'DeletionPolicy', cell: ({ spec }: SnapshotContent) => text(spec?.deletionPolicy) },
  { header: 'Driver', cell: ({ spec }: SnapshotContent) => text(spec?.driver) },
  {
    header: 'VolumeSnapshotClass',
    cell: ({ spec }: SnapshotContent) => text(spec?.volumeSnapshotClassName),
  },
  { header: 'VolumeSnapshot', cell: ({ spec }: SnapshotContent) => text(spec?.volumeSnapshotRef.name) },
  {
    header: 'VolumeSnapshotNamespace',
    cell: ({ spec }: SnapshotContent) => text(spec?.volumeSnapshotRef.namespace),
  },
];

export const SNAPSHOT_CLASS_COLUMNS: readonly Column[] = [
  { header: 'Driver', cell: ({ driver }: SnapshotClass) => driver },
  { header: 'DeletionPolicy', cell: ({ deletionPolicy }: SnapshotClass) => deletionPolicy },
];
