// What a VolumeSnapshotContent hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';

/** A VolumeSnapshot asks for the content: the content alone says who has it. */
export const ContentClaimed = t.type(
  {
    type: t.literal('content.claim'),
    snapshot: t.type({ namespace: t.string, name: t.string, uid: t.string }),
  },
  'ContentClaimed',
);

export const ContentClaimAnswer = t.union(
  [t.type({ granted: t.literal(true) }), t.type({ granted: t.literal(false), reason: t.string })],
  'ContentClaimAnswer',
);
export type ContentClaimAnswer = t.TypeOf<typeof ContentClaimAnswer>;

/** What the driver says of the snapshot. */
export const ContentTaken = t.intersection(
  [
    t.type({ type: t.literal('content.taken'), handle: t.string, isReady: t.boolean }),
    t.partial({ sizeBytes: t.number, takenAt: t.number }),
  ],
  'ContentTaken',
);

/** The driver has refused, and nothing is left of the attempt. */
export const ContentRefused = t.type(
  { type: t.literal('content.refused'), message: t.string },
  'ContentRefused',
);

/** Nobody says what has become of it, or it cannot be removed. */
export const ContentStuck = t.type({ type: t.literal('content.stuck'), message: t.string }, 'ContentStuck');

/** Its VolumeSnapshot seems to be gone: look. */
export const ContentLook = t.type({ type: t.literal('content.look') }, 'ContentLook');

/** Its VolumeSnapshot is there. */
export const ContentKept = t.type({ type: t.literal('content.kept') }, 'ContentKept');

/** No VolumeSnapshot has it any more. */
export const ContentFree = t.type({ type: t.literal('content.free') }, 'ContentFree');

/** The driver has removed the snapshot. */
export const ContentRemoved = t.type({ type: t.literal('content.removed') }, 'ContentRemoved');

export const ContentEvent = t.union([
  ContentClaimed,
  ContentTaken,
  ContentRefused,
  ContentStuck,
  ContentLook,
  ContentKept,
  ContentFree,
  ContentRemoved,
]);

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type ContentEvent = { readonly at: number } & (
  | t.TypeOf<typeof ContentEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' }
);
