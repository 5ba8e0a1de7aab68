// The VolumeSnapshot kind, snapshot.storage.k8s.io/v1: a point-in-time copy of a volume. It is either taken from a
// claim or bound to an existing snapshot.

import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { SNAPSHOT_COLUMNS } from '../columns/snapshots.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { anyText, flag, quantity, text, time } from '../scalars.ts';
import { struct } from '../shape.ts';

export const SNAPSHOT_GROUP = 'snapshot.storage.k8s.io';
export const SNAPSHOT_API = `${SNAPSHOT_GROUP}/v1`;

export const snapshotError = meta(
  struct('VolumeSnapshotError', {}, { message: text, time }),
  'The last error; cleared on success.',
);

const source = struct(
  'VolumeSnapshotSource',
  {},
  {
    persistentVolumeClaimName: meta(text, 'The claim to snapshot.'),
    volumeSnapshotContentName: meta(text, 'The VolumeSnapshotContent of an existing snapshot.'),
  },
);

const snapshotSpec = struct(
  'VolumeSnapshotSpec',
  { source: meta(source, 'Exactly one field must be set.') },
  {
    volumeSnapshotClassName: meta(
      anyText,
      "The VolumeSnapshotClass; when absent the default one of the volume's driver.",
    ),
  },
);

const snapshotStatus = struct(
  'VolumeSnapshotStatus',
  {},
  {
    boundVolumeSnapshotContentName: meta(text, 'Name of the bound VolumeSnapshotContent.'),
    creationTime: meta(time, 'When the snapshot was taken.'),
    error: snapshotError,
    readyToUse: meta(flag, 'Whether volumes can be restored from the snapshot.'),
    restoreSize: meta(quantity, 'Minimum size of a restored volume.'),
    volumeGroupSnapshotName: text,
  },
);

export type SnapshotSpec = t.TypeOf<typeof snapshotSpec>;
export type SnapshotStatus = t.TypeOf<typeof snapshotStatus>;
export type VolumeSnapshot = KubeObject<SnapshotSpec, SnapshotStatus>;

export const snapshotKind: Kind<'volumesnapshots', VolumeSnapshot> = {
  kind: 'VolumeSnapshot',
  apiVersion: SNAPSHOT_API,
  plural: 'volumesnapshots',
  singular: 'volumesnapshot',
  shortNames: ['vs'],
  namespaced: true,
  categories: [],
  columns: [name, ...SNAPSHOT_COLUMNS, age],
  codec: meta(
    objectOf('VolumeSnapshot', SNAPSHOT_API, snapshotSpec, snapshotStatus),
    'A request for a point-in-time copy of a volume.',
  ),
  rules: ({ spec }: VolumeSnapshot, findings) => {
    checkOneSource(spec!.source, ['volumeSnapshotContentName', 'persistentVolumeClaimName'], findings);
    checkClassName(spec!.volumeSnapshotClassName, findings);
  },
  updateRules: (before: VolumeSnapshot, after: VolumeSnapshot, findings) =>
    checkSameSource(before.spec!.source, after.spec!.source, findings),
};

type Source = Readonly<Record<string, string | undefined>>;

export function checkOneSource(given: Source, names: readonly [string, string], findings: Findings): void {
  if (names.filter((name) => given[name]).length === 1) return;
  findings.invalid('spec.source', given, `exactly one of ${names.join(' and ')} must be set`);
}

export function checkClassName(name: string | undefined, findings: Findings): void {
  const field = 'volumeSnapshotClassName';
  if (name === '') findings.invalid(`spec.${field}`, name, `${field} must not be the empty string when set`);
}

export function checkSameSource(before: Source, after: Source, findings: Findings): void {
  for (const [name, value] of Object.entries(before)) {
    if (!after[name]) findings.invalid('spec.source', after, `${name} is required once set`);
    else if (after[name] !== value) {
      findings.invalid(`spec.source.${name}`, after[name], `${name} is immutable`);
    }
  }
}
