// The kind VolumeSnapshotClass, snapshot.storage.k8s.io/v1: how snapshots of a driver's volumes are taken.
import { age, name } from '../columns/column.ts';
import { SNAPSHOT_CLASS_COLUMNS } from '../columns/snapshots.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { anyText, choice, text } from '../scalars.ts';
import { map, struct } from '../shape.ts';
import { SNAPSHOT_API } from './snapshot.ts';

export interface SnapshotClass extends KubeObject {
  driver: string;
  deletionPolicy: 'Delete' | 'Retain';
  parameters?: Record<string, string>;
}

/** The annotation that marks the class for snapshots that specify none. Each driver has its own default. */
const DEFAULT_CLASS = 'snapshot.storage.kubernetes.io/is-default-class';

export const snapshotClassKind: Kind<'volumesnapshotclasses', SnapshotClass> = {
  kind: 'VolumeSnapshotClass',
  apiVersion: SNAPSHOT_API,
  plural: 'volumesnapshotclasses',
  singular: 'volumesnapshotclass',
  shortNames: ['vsclass', 'vsclasses'],
  namespaced: false,
  categories: [],
  status: 'none',
  columns: [name, ...SNAPSHOT_CLASS_COLUMNS, age],
  codec: meta(
    struct(
      'VolumeSnapshotClass',
      {
        apiVersion: meta(text, `Always ${SNAPSHOT_API}.`),
        kind: meta(text, 'Always VolumeSnapshotClass.'),
        metadata: objectMeta,
        deletionPolicy: meta(
          choice('Delete', 'Retain'),
          'Whether a snapshot is deleted with its VolumeSnapshot.',
        ),
        driver: meta(text, 'The CSI driver that creates the snapshots, or `troupe.dev/local-path`.'),
      },
      { parameters: meta(map(anyText), 'Parameters passed to the driver.') },
    ),
    'Settings with which a driver creates snapshots.',
  ),
};

export function isDefaultSnapshotClass({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[DEFAULT_CLASS] === 'true';
}
