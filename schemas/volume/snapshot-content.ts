// The VolumeSnapshotContent kind, snapshot.storage.k8s.io/v1: a snapshot in the storage system of a CSI driver.

import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { SNAPSHOT_CONTENT_COLUMNS } from '../columns/snapshots.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { objectReference } from '../references.ts';
import { anyText, choice, epochNanos, flag, int64, text } from '../scalars.ts';
import { struct } from '../shape.ts';
import { checkClassName, checkOneSource, checkSameSource, SNAPSHOT_API, snapshotError } from './snapshot.ts';

const source = struct(
  'VolumeSnapshotContentSource',
  {},
  {
    snapshotHandle: meta(text, "The driver's ID for an existing snapshot."),
    volumeHandle: meta(text, "The driver's ID for the source volume."),
  },
);

const contentSpec = struct(
  'VolumeSnapshotContentSpec',
  {
    deletionPolicy: meta(
      choice('Delete', 'Retain'),
      'Whether the snapshot is deleted with its VolumeSnapshot.',
    ),
    driver: meta(text, 'The CSI driver that manages the snapshot.'),
    source: meta(source, 'Exactly one field must be set.'),
    volumeSnapshotRef: meta(
      objectReference,
      'The bound VolumeSnapshot or, without uid, the one that the content is reserved for.',
    ),
  },
  {
    sourceVolumeMode: meta(choice('Filesystem', 'Block'), 'Mode of the source volume: Filesystem or Block.'),
    volumeSnapshotClassName: meta(anyText, 'The class used to create the snapshot.'),
  },
);

const contentStatus = struct(
  'VolumeSnapshotContentStatus',
  {},
  {
    creationTime: meta(epochNanos, 'When the snapshot was taken, in nanoseconds since 1970.'),
    error: snapshotError,
    readyToUse: meta(flag, 'Whether volumes can be restored from the snapshot.'),
    restoreSize: meta(int64, 'Minimum size of a restored volume, in bytes.'),
    snapshotHandle: meta(text, "The driver's ID for the snapshot."),
    volumeGroupSnapshotHandle: text,
  },
);

export type ContentSpec = t.TypeOf<typeof contentSpec>;
export type ContentStatus = t.TypeOf<typeof contentStatus>;
export type SnapshotContent = KubeObject<ContentSpec, ContentStatus>;

export const snapshotContentKind: Kind<'volumesnapshotcontents', SnapshotContent> = {
  kind: 'VolumeSnapshotContent',
  apiVersion: SNAPSHOT_API,
  plural: 'volumesnapshotcontents',
  singular: 'volumesnapshotcontent',
  shortNames: ['vsc', 'vscs'],
  namespaced: false,
  categories: [],
  columns: [name, ...SNAPSHOT_CONTENT_COLUMNS, age],
  codec: meta(
    objectOf('VolumeSnapshotContent', SNAPSHOT_API, contentSpec, contentStatus),
    'The snapshot in the storage system that backs a VolumeSnapshot.',
  ),
  rules: ({ spec }: SnapshotContent, findings) => {
    const { source: given, volumeSnapshotRef: ref, volumeSnapshotClassName } = spec!;
    checkOneSource(given, ['volumeHandle', 'snapshotHandle'], findings);
    if (!ref.name || !ref.namespace) {
      const detail = 'both spec.volumeSnapshotRef.name and spec.volumeSnapshotRef.namespace must be set';
      findings.invalid('spec.volumeSnapshotRef', ref, detail);
    }
    checkClassName(volumeSnapshotClassName, findings);
  },
  updateRules: checkContentUpdate,
};

function checkContentUpdate(before: SnapshotContent, after: SnapshotContent, findings: Findings): void {
  const [oldSpec, newSpec] = [before.spec!, after.spec!];
  checkSameSource(oldSpec.source, newSpec.source, findings);
  const { sourceVolumeMode: mode } = oldSpec;
  if (mode && !newSpec.sourceVolumeMode) {
    findings.invalid('spec', newSpec, 'sourceVolumeMode is required once set');
  } else if (mode && newSpec.sourceVolumeMode !== mode) {
    findings.invalid('spec.sourceVolumeMode', newSpec.sourceVolumeMode, 'sourceVolumeMode is immutable');
  }
}
