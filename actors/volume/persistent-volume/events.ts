// Events of the PersistentVolume actor, in addition to the kernel's. Each codec defines both the wire format and the
// machine event.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { VolumeAttach, VolumeDetach } from '../../../schemas/protocols/volume.ts';

/** A claim requests to bind the volume. Only the volume decides the binding. */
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

/** The view shows the claim as deleted, so the volume verifies that in the store. */
export const VolumeVerifyClaim = t.type({ type: t.literal('volume.look') }, 'VolumeVerifyClaim');

/** The claim still exists. */
export const VolumeClaimExists = t.type({ type: t.literal('volume.kept') }, 'VolumeClaimExists');

/** The volume was bound by a late request: its claim has another volume, or was deleted while still unbound. */
export const VolumeUnwanted = t.type({ type: t.literal('volume.unwanted') }, 'VolumeUnwanted');

/** The claim was deleted. */
export const VolumeReleased = t.type({ type: t.literal('volume.released') }, 'VolumeReleased');

/** The backing storage was deleted. */
export const VolumeRemoved = t.type({ type: t.literal('volume.removed') }, 'VolumeRemoved');

/** The backing storage could not be deleted. */
export const VolumeDeleteFailed = t.type(
  { type: t.literal('volume.stuck'), message: t.string },
  'VolumeDeleteFailed',
);

/** The volume was expanded. */
export const VolumeExpanded = t.intersection(
  [
    t.type({ type: t.literal('volume.grown'), sizeBytes: t.number }),
    t.partial({ isNodeExpansionDeferred: t.boolean }),
  ],
  'VolumeExpanded',
);

/** These Nodes were deleted. Their computers may still be running and writing until they detach the volume. */
export const VolumeNodesDeleted = t.type(
  { type: t.literal('volume.nodesDeleted'), nodes: t.array(t.string) },
  'VolumeNodesDeleted',
);

/** Another computer took over this Node's name. The previous computer may still be writing. */
export const VolumeNodeReplaced = t.type(
  {
    type: t.literal('volume.nodeReplaced'),
    node: t.string,
    pods: meta(t.array(t.string), 'UIDs of deleted pods to which the volume is still attached.'),
  },
  'VolumeNodeReplaced',
);

/** The Node of these pods was recreated, and the pods still run on it. */
export const VolumeNodesRecreated = t.type(
  { type: t.literal('volume.nodesBack'), pods: meta(t.array(t.string), 'Their uids.') },
  'VolumeNodesRecreated',
);

/** These nodes are marked out of service, so they no longer write to the volume. */
export const VolumeNodesOutOfService = t.type(
  { type: t.literal('volume.nodesGone'), nodes: t.array(t.string) },
  'VolumeNodesOutOfService',
);

const AttacherStates = t.record(
  t.string,
  t.intersection([
    t.type({ uid: t.string, isDeleted: t.boolean }),
    t.partial({
      publishContext: meta(t.record(t.string, t.string), 'Present once the volume is attached.'),
      error: t.string,
      isDetaching: meta(t.boolean, 'The volume has decided to delete the object.'),
    }),
  ]),
);
export type AttacherStates = t.TypeOf<typeof AttacherStates>;

/** The volume's VolumeAttachments, by node. */
export const VolumeAttachmentsObserved = t.type(
  { type: t.literal('volume.attachmentsObserved'), observed: AttacherStates },
  'VolumeAttachmentsObserved',
);

/** An external provisioner deletes the backing storage, and then the PersistentVolume. */
export const VolumeDelegated = t.type({ type: t.literal('volume.delegated') }, 'VolumeDelegated');

export const VolumeEvent = t.union([
  VolumeAttachmentsObserved,
  VolumeDelegated,
  VolumeClaimed,
  VolumeAttach,
  VolumeDetach,
  VolumeVerifyClaim,
  VolumeClaimExists,
  VolumeUnwanted,
  VolumeReleased,
  VolumeRemoved,
  VolumeDeleteFailed,
  VolumeExpanded,
  VolumeNodesDeleted,
  VolumeNodeReplaced,
  VolumeNodesRecreated,
  VolumeNodesOutOfService,
]);

/** The kernel adds `at`, in epoch milliseconds, to every event. */
export type VolumeEvent = { readonly at: number } & (
  | t.TypeOf<typeof VolumeEvent>
  | { readonly type: 'object.created' | 'object.changed' | 'object.deleted' | 'effect.failed' | 'detach.due' }
);
