// What a PersistentVolume hears, beside the kernel's own events. Wire codec and machine event in one.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { VolumeAttach, VolumeDetach } from '../../../schemas/protocols/volume.ts';

/** A claim asks for the volume: the volume alone says who has it. */
export const VolumeClaimed = t.type(
  {
    type: t.literal('volume.claim'),
    claim: t.type({ namespace: t.string, name: t.string, uid: t.string }),
    spec: meta(t.UnknownRecord, "The claim's request."),
  },
  'VolumeClaimed',
);

export const VolumeClaimAnswer = t.union(
  [
    t.type({
      granted: t.literal(true),
      capacity: t.record(t.string, t.string),
      accessModes: t.array(t.string),
    }),
    t.type({ granted: t.literal(false), reason: t.string }),
  ],
  'VolumeClaimAnswer',
);
export type VolumeClaimAnswer = t.TypeOf<typeof VolumeClaimAnswer>;

/** Its claim seems to be gone: look. */
export const VolumeLook = t.type({ type: t.literal('volume.look') }, 'VolumeLook');

/** Its claim is there after all. */
export const VolumeKept = t.type({ type: t.literal('volume.kept') }, 'VolumeKept');

/** Its claim has another volume, or went without one: a late question has reached this one. */
export const VolumeUnwanted = t.type({ type: t.literal('volume.unwanted') }, 'VolumeUnwanted');

/** Its claim is gone. */
export const VolumeReleased = t.type({ type: t.literal('volume.released') }, 'VolumeReleased');

/** What it stood for is removed. */
export const VolumeRemoved = t.type({ type: t.literal('volume.removed') }, 'VolumeRemoved');

/** It could not be removed. */
export const VolumeStuck = t.type({ type: t.literal('volume.stuck'), message: t.string }, 'VolumeStuck');

/** It holds more. */
export const VolumeGrown = t.intersection(
  [
    t.type({ type: t.literal('volume.grown'), sizeBytes: t.number }),
    t.partial({ isNodeExpansionDeferred: t.boolean }),
  ],
  'VolumeGrown',
);

/** These Nodes were deleted. Their machines may live, and write, until they give the volume back. */
export const VolumeNodesDeleted = t.type(
  { type: t.literal('volume.nodesDeleted'), nodes: t.array(t.string) },
  'VolumeNodesDeleted',
);

/** So may the machine that was this Node before another one took its name. */
export const VolumeNodeReplaced = t.type(
  {
    type: t.literal('volume.nodeReplaced'),
    node: t.string,
    pods: meta(t.array(t.string), 'UIDs of deleted pods to which the volume is still attached.'),
  },
  'VolumeNodeReplaced',
);

/** The Node of these pods was made again, and they are on it still. */
export const VolumeNodesBack = t.type(
  { type: t.literal('volume.nodesBack'), pods: meta(t.array(t.string), 'Their uids.') },
  'VolumeNodesBack',
);

/** These nodes are declared out of service: nobody writes there any more. */
export const VolumeNodesGone = t.type(
  { type: t.literal('volume.nodesGone'), nodes: t.array(t.string) },
  'VolumeNodesGone',
);

export const VolumeEvent = t.union([
  VolumeClaimed,
  VolumeAttach,
  VolumeDetach,
  VolumeLook,
  VolumeKept,
  VolumeUnwanted,
  VolumeReleased,
  VolumeRemoved,
  VolumeStuck,
  VolumeGrown,
  VolumeNodesDeleted,
  VolumeNodeReplaced,
  VolumeNodesBack,
  VolumeNodesGone,
]);

/** Every event also carries `at`, epoch milliseconds, given by the kernel. */
export type VolumeEvent = { readonly at: number } & (
  | t.TypeOf<typeof VolumeEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' | 'detach.due' }
);
