// What a VolumeSnapshot hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { Waits } from '../claim/events.ts';

/** How one is to be taken, with all that its class says of it. */
export const SnapshotOrder = t.intersection(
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
  'SnapshotOrder',
);
export type SnapshotOrder = t.TypeOf<typeof SnapshotOrder>;

/** What its content says of itself. */
export const Seen = t.partial(
  {
    readyToUse: t.boolean,
    creationTime: meta(t.number, 'Epoch milliseconds.'),
    restoreSize: meta(t.number, 'Bytes.'),
    error: t.type({ message: t.string, time: t.string }),
  },
  'Seen',
);
export type Seen = t.TypeOf<typeof Seen>;

/** Nothing can be done for it now. */
export const SnapshotWaits = t.type({ type: t.literal('snapshot.waits'), waits: Waits }, 'SnapshotWaits');

/** It names no class, and its driver has a default one. */
export const SnapshotClassed = t.type(
  { type: t.literal('snapshot.classed'), name: t.string },
  'SnapshotClassed',
);

/** There is a volume to take it of. */
export const SnapshotTake = t.type(
  { type: t.literal('snapshot.take'), order: SnapshotOrder },
  'SnapshotTake',
);

/** The content that it names is kept for it: ask it. */
export const SnapshotMatch = t.type(
  { type: t.literal('snapshot.match'), content: t.string },
  'SnapshotMatch',
);

/** The content is its own. */
export const SnapshotBound = t.type(
  { type: t.literal('snapshot.bound'), content: t.string },
  'SnapshotBound',
);

/** It has none yet, and nothing is left of the attempt. */
export const SnapshotRefused = t.type(
  { type: t.literal('snapshot.refused'), message: t.string },
  'SnapshotRefused',
);

/** Its content has something new to say. */
export const SnapshotSeen = t.type({ type: t.literal('snapshot.seen'), seen: Seen }, 'SnapshotSeen');

/** Nobody seems to need it: look whether it may go. */
export const SnapshotLook = t.type({ type: t.literal('snapshot.look') }, 'SnapshotLook');

/** Nothing of it is left that has to go with it. */
export const SnapshotFree = t.type({ type: t.literal('snapshot.free') }, 'SnapshotFree');

export const SnapshotEvent = t.union([
  SnapshotWaits,
  SnapshotClassed,
  SnapshotTake,
  SnapshotMatch,
  SnapshotBound,
  SnapshotRefused,
  SnapshotSeen,
  SnapshotLook,
  SnapshotFree,
]);

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type SnapshotEvent = { readonly at: number } & (
  | t.TypeOf<typeof SnapshotEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' }
);
