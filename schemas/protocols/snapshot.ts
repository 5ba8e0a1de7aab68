// Codecs of the snapshot protocol between hosts and agents. A VolumeSnapshotContent sends requests on
// `node.<node>.<verb>` to a node that runs its driver. Every request is idempotent, keyed by the snapshot's name.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

const secrets = meta(t.record(t.string, t.string), 'Credentials for the driver. Never stored.');

/** `snapshot`: creates a snapshot of a volume, or reports the status of an existing snapshot. */
export const TakeSnapshot = t.intersection(
  [
    t.type({
      name: meta(t.string, '`snapshot-` and the uid of the VolumeSnapshot.'),
      driver: t.string,
      source: t.union([
        t.type({ volumeHandle: meta(t.string, 'The source volume.') }),
        t.type({ snapshotHandle: meta(t.string, 'An existing snapshot.') }),
      ]),
      parameters: meta(t.record(t.string, t.string), 'The parameters of the VolumeSnapshotClass.'),
    }),
    t.partial({
      secrets,
      claim: meta(
        t.type({ namespace: t.string, name: t.string, uid: t.string }),
        'The claim of a local-path volume.',
      ),
    }),
  ],
  'TakeSnapshot',
);
export type TakeSnapshot = t.TypeOf<typeof TakeSnapshot>;

/** `done: false` means that the operation is in progress and the request must be repeated. */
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
        pausedMs: meta(t.number, 'How long the pods that write to the volume were paused.'),
      }),
    ]),
    t.type({ done: t.literal(false) }),
  ],
  'SnapshotAnswer',
);
export type SnapshotAnswer = t.TypeOf<typeof SnapshotAnswer>;

/** `unsnapshot`: deletes a snapshot. Succeeds if the snapshot no longer exists. */
export const RemoveSnapshot = t.intersection(
  [t.type({ name: t.string, driver: t.string, handle: t.string }), t.partial({ secrets })],
  'RemoveSnapshot',
);
export type RemoveSnapshot = t.TypeOf<typeof RemoveSnapshot>;
