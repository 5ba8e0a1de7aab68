// Events of the PersistentVolumeClaim actor, in addition to the kernel's. Each codec defines both the wire format and
// the machine event.
import * as t from 'io-ts';
import { meta } from '../../../schemas/meta.ts';
import { ContentSource } from '../../../schemas/protocols/volume.ts';

const quantities = t.record(t.string, t.string);

/** Why a claim is still pending, in the form of an Event. */
export const PendingReason = t.type(
  {
    type: t.union([t.literal('Normal'), t.literal('Warning')]),
    reason: t.string,
    message: t.string,
  },
  'PendingReason',
);
export type PendingReason = t.TypeOf<typeof PendingReason>;

/** A volume to provision, with the settings from its StorageClass. */
export const ProvisionPlan = t.intersection(
  [
    t.type({
      node: meta(t.string, 'The node asked to provision the volume.'),
      storageClass: t.string,
      provisioner: t.string,
      parameters: t.record(t.string, t.string),
      reclaimPolicy: t.string,
    }),
    t.partial({
      mountOptions: t.array(t.string),
      from: meta(ContentSource, 'The source of the initial data.'),
      sourceSecret: meta(
        t.partial({ namespace: t.string, name: t.string }),
        'The Secret for reading `from`.',
      ),
      isPodNode: meta(t.boolean, 'A pod that uses the claim is on that node.'),
      topology: meta(
        t.string,
        'Only nodes in this topology can see the provisioned volume; absent: all that run the provisioner.',
      ),
    }),
  ],
  'ProvisionPlan',
);
export type ProvisionPlan = t.TypeOf<typeof ProvisionPlan>;

/** This volume appears to match, so the claim requests to bind it. */
export const ClaimMatch = t.type({ type: t.literal('claim.match'), volume: t.string }, 'ClaimMatch');

/** No volume matches, so one must be provisioned. */
export const ClaimProvision = t.type(
  { type: t.literal('claim.provision'), provisionPlan: ProvisionPlan },
  'ClaimProvision',
);

/** No volume matches, and only an external provisioner can create one. */
export const ClaimDelegate = t.intersection(
  [
    t.type({ type: t.literal('claim.delegate'), provisioner: t.string }),
    t.partial({ node: meta(t.string, 'The node of the first consumer.') }),
  ],
  'ClaimDelegate',
);

/** The claim can be neither bound nor provisioned now. */
export const ClaimPending = t.type(
  { type: t.literal('claim.waits'), pendingReason: PendingReason },
  'ClaimPending',
);

/** Assigns the default StorageClass to a claim that names none. */
export const ClaimClassAssigned = t.type(
  { type: t.literal('claim.classed'), name: t.string },
  'ClaimClassAssigned',
);

/** The volume is bound to the claim. */
export const ClaimBound = t.intersection(
  [
    t.type({
      type: t.literal('claim.bound'),
      volume: t.string,
      capacity: quantities,
      accessModes: t.array(t.string),
    }),
    t.partial({ attributesClass: t.string }),
  ],
  'ClaimBound',
);

/** The volume refused to bind, for example because another claim has it. */
export const ClaimRefused = t.type(
  { type: t.literal('claim.refused'), volume: t.string, reason: t.string },
  'ClaimRefused',
);

/** A volume was provisioned for the claim. */
export const ClaimProvisioned = t.type(
  { type: t.literal('claim.provisioned'), volume: t.string },
  'ClaimProvisioned',
);

/** Provisioning failed and left nothing behind. */
export const ClaimProvisionFailed = t.type(
  {
    type: t.literal('claim.unprovisioned'),
    message: t.string,
    node: meta(t.string, 'The recipient of the request.'),
  },
  'ClaimProvisionFailed',
);

/**
 * The node no longer runs the provisioner but may have created the volume. Another node with the same driver takes
 * over.
 */
export const ClaimHandedOver = t.type(
  { type: t.literal('claim.passedOn'), from: t.string, node: t.string },
  'ClaimHandedOver',
);

/** The provisioning node's Node was deleted, and no other node can access its volumes. */
export const ClaimNodeMissing = t.type(
  { type: t.literal('claim.unmade'), node: t.string },
  'ClaimNodeMissing',
);

/** The volume was expanded to this size. */
export const ClaimExpanded = t.type(
  { type: t.literal('claim.expanded'), storage: t.string },
  'ClaimExpanded',
);

/** The volume was expanded, but its file system can be resized only after no pod uses it. */
export const ClaimResizePending = t.type({ type: t.literal('claim.expandsLater') }, 'ClaimResizePending');

/** Expansion failed. */
export const ClaimExpandFailed = t.type(
  { type: t.literal('claim.unexpanded'), message: t.string },
  'ClaimExpandFailed',
);

/** The claim has lost its volume. */
export const ClaimLost = t.type({ type: t.literal('claim.lost'), message: t.string }, 'ClaimLost');

/** The view shows no pod using the claim, so the claim checks whether it can be removed. */
export const ClaimCheckUsage = t.type({ type: t.literal('claim.look') }, 'ClaimCheckUsage');

/** The pods that use the volume have changed, so a pending file system resize may now succeed. */
export const ClaimRemounted = t.type(
  { type: t.literal('claim.remounted'), pods: t.string },
  'ClaimRemounted',
);

/** No pod uses the claim. */
export const ClaimUnused = t.type({ type: t.literal('claim.unused') }, 'ClaimUnused');

/** The claim has lost its volume, and is to get a new one from this VolumeSnapshot. */
export const ClaimRestore = t.type({ type: t.literal('claim.restore'), snapshot: t.string }, 'ClaimRestore');

/** A scheduled snapshot is due, or an old one has expired. */
export const ClaimSnapshotsDue = t.type({ type: t.literal('claim.snapshotsDue') }, 'ClaimSnapshotsDue');

export const ClaimEvent = t.union([
  ClaimMatch,
  ClaimProvision,
  ClaimDelegate,
  ClaimPending,
  ClaimClassAssigned,
  ClaimBound,
  ClaimRefused,
  ClaimProvisioned,
  ClaimProvisionFailed,
  ClaimHandedOver,
  ClaimNodeMissing,
  ClaimExpanded,
  ClaimResizePending,
  ClaimExpandFailed,
  ClaimLost,
  ClaimCheckUsage,
  ClaimUnused,
  ClaimRemounted,
  ClaimRestore,
  ClaimSnapshotsDue,
]);

/** The kernel adds `at`, in epoch milliseconds, to every event. */
export type ClaimEvent = { readonly at: number } & (
  | t.TypeOf<typeof ClaimEvent>
  | {
      readonly type:
        | 'object.created'
        | 'object.changed'
        | 'object.statusChanged'
        | 'object.deleted'
        | 'effect.failed';
    }
);
