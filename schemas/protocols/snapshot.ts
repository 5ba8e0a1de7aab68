// The conversation about snapshots between the cluster and its machines, as codecs. A VolumeSnapshotContent asks a node
// that serves its driver on `node.<node>.<verb>`. Each may be asked again at any time: the name says what is done.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

const secrets = meta(t.record(t.string, t.string), 'Credentials for the CSI driver. Never stored.');

/** `snapshot`: take one of a volume, or say how one is that was taken. */
export const TakeSnapshot = t.intersection(
  [
    t.type({
      name: meta(t.string, '`snapshot-` and the uid of the VolumeSnapshot.'),
      driver: t.string,
      source: t.union([
        t.type({ volumeHandle: meta(t.string, 'The source volume.') }),
        t.type({ snapshotHandle: meta(t.string, 'An existing snapshot.') }),
      ]),
      parameters: meta(t.record(t.string, t.string), "The VolumeSnapshotClass'."),
    }),
    t.partial({ secrets }),
  ],
  'TakeSnapshot',
);
export type TakeSnapshot = t.TypeOf<typeof TakeSnapshot>;

/** Not done: under way, ask again. */
export const SnapshotAnswer = t.union(
  [
    t.intersection([
      t.type({
        done: t.literal(true),
        handle: meta(t.string, "The driver's ID for the snapshot."),
        isReady: meta(t.boolean, 'Whether volumes can be restored from it; poll until true.'),
      }),
      t.partial({
        sizeBytes: meta(t.number, 'Minimum size of a restored volume.'),
        takenAt: meta(t.number, 'Epoch milliseconds.'),
      }),
    ]),
    t.type({ done: t.literal(false) }),
  ],
  'SnapshotAnswer',
);
export type SnapshotAnswer = t.TypeOf<typeof SnapshotAnswer>;

/** `unsnapshot`: remove one. What is gone already is done. */
export const RemoveSnapshot = t.intersection(
  [t.type({ name: t.string, driver: t.string, handle: t.string }), t.partial({ secrets })],
  'RemoveSnapshot',
);
export type RemoveSnapshot = t.TypeOf<typeof RemoveSnapshot>;
