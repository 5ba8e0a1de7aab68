// Events of the VolumeSnapshot actor, in addition to the kernel's. Each codec defines both the wire format and the
// machine event.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { PendingReason } from '../claim/events.ts';

/** A snapshot to create, with the settings from its VolumeSnapshotClass. */
export const SnapshotPlan = t.intersection(
  [
    t.type({
      driver: t.string,
      volumeHandle: t.string,
      volumeMode: t.string,
      className: t.string,
      deletionPolicy: t.string,
      parameters: t.record(t.string, t.string),
    }),
    t.partial({ node: meta(t.string, 'The only node with access to the volume.') }),
  ],
  'SnapshotPlan',
);
export type SnapshotPlan = t.TypeOf<typeof SnapshotPlan>;

/** The status of the snapshot's content. */
export const ObservedContent = t.partial(
  {
    readyToUse: t.boolean,
    creationTime: meta(t.number, 'Epoch milliseconds.'),
    restoreSize: meta(t.number, 'Bytes.'),
    pausedMs: t.number,
    error: t.type({ message: t.string, time: t.string }),
  },
  'ObservedContent',
);
export type ObservedContent = t.TypeOf<typeof ObservedContent>;

/** The snapshot can be neither created nor bound now. */
export const SnapshotPending = t.type(
  { type: t.literal('snapshot.waits'), pendingReason: PendingReason },
  'SnapshotPending',
);

/** Assigns the driver's default class to a snapshot that names none. */
export const SnapshotClassAssigned = t.type(
  { type: t.literal('snapshot.classed'), name: t.string },
  'SnapshotClassAssigned',
);

/** The source volume is available, so the snapshot can be created. */
export const SnapshotTake = t.type({ type: t.literal('snapshot.take'), plan: SnapshotPlan }, 'SnapshotTake');

/** The named content is reserved for this snapshot, so the snapshot requests to bind it. */
export const SnapshotMatch = t.type(
  { type: t.literal('snapshot.match'), content: t.string },
  'SnapshotMatch',
);

/** The content is bound to the snapshot. */
export const SnapshotBound = t.type(
  { type: t.literal('snapshot.bound'), content: t.string },
  'SnapshotBound',
);

/** Creating or binding the content failed and left nothing behind. */
export const SnapshotRefused = t.type(
  { type: t.literal('snapshot.refused'), message: t.string },
  'SnapshotRefused',
);

/** The content's status changed. */
export const SnapshotContentChanged = t.type(
  { type: t.literal('snapshot.seen'), contentStatus: ObservedContent },
  'SnapshotContentChanged',
);

/** The view shows nothing that needs the snapshot, so it checks whether it can be removed. */
export const SnapshotCheckUsage = t.type({ type: t.literal('snapshot.look') }, 'SnapshotCheckUsage');

/** No content remains that must be deleted with the snapshot. */
export const SnapshotFree = t.type({ type: t.literal('snapshot.free') }, 'SnapshotFree');

export const SnapshotEvent = t.union([
  SnapshotPending,
  SnapshotClassAssigned,
  SnapshotTake,
  SnapshotMatch,
  SnapshotBound,
  SnapshotRefused,
  SnapshotContentChanged,
  SnapshotCheckUsage,
  SnapshotFree,
]);

/** The kernel adds `at`, in epoch milliseconds, to every event. */
export type SnapshotEvent = { readonly at: number } & (
  | t.TypeOf<typeof SnapshotEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' }
);
