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
      tags: meta(t.array(t.string), 'More tags for the snapshot of a local-path volume.'),
      verifies: meta(t.boolean, 'Whether a new snapshot of a local-path volume must be read back.'),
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
        isVerified: meta(t.boolean, 'Whether the snapshot was read back.'),
        copyPercent: meta(t.number, 'How much of the room for it the temporary copy took.'),
        listing: meta(t.string, 'For a handle that lists a repository, a page of its snapshots as JSON.'),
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

/** `checkrepository`: runs `restic check`. It fails if the repository cannot be opened. */
export const CheckRepository = t.intersection(
  [
    t.type({
      name: meta(t.string, 'The same for every request of one check.'),
      repository: t.string,
      prunes: meta(t.boolean, 'Whether to repeat a failed prune if the check passes.'),
    }),
    t.partial({ secrets }),
  ],
  'CheckRepository',
);
export type CheckRepository = t.TypeOf<typeof CheckRepository>;

export const CheckAnswer = t.intersection(
  [t.type({ done: t.boolean }), t.partial({ damage: meta(t.string, 'What restic has found.') })],
  'CheckAnswer',
);
export type CheckAnswer = t.TypeOf<typeof CheckAnswer>;
