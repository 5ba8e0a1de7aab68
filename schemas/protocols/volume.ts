// The conversation about volumes between the cluster and its machines, as codecs. A claim's actor asks a node on
// `node.<node>.<verb>` to make, grow or remove what a volume stands for; an agent asks a PersistentVolume's mailbox
// before it gives the volume to a pod. Each may be asked again at any time: the name says whether it is done already.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

/** What a volume stands for: exactly one member of a PersistentVolume's spec. */
export const VolumeSource = t.partial(
  { local: t.UnknownRecord, hostPath: t.UnknownRecord, nfs: t.UnknownRecord, csi: t.UnknownRecord },
  'VolumeSource',
);
export type VolumeSource = t.TypeOf<typeof VolumeSource>;

const volumeMode = t.union([t.literal('Filesystem'), t.literal('Block')]);

const secrets = meta(t.record(t.string, t.string), 'Credentials for the CSI driver. Never stored.');

const lostMachines = meta(
  t.array(t.string),
  'CSI node IDs of lost machines from which the volume must be detached first.',
);

/** A snapshot or another volume, by its driver's own name for it. */
export const ContentSource = t.union(
  [t.type({ snapshotHandle: t.string }), t.type({ volumeHandle: t.string })],
  'ContentSource',
);
export type ContentSource = t.TypeOf<typeof ContentSource>;

/** `provision`: make a volume of this name. Refused with a Status whose message is for the claim's Event. */
export const Provision = t.intersection(
  [
    t.type({
      name: meta(t.string, '`pvc-` and the uid of the claim.'),
      provisioner: t.string,
      parameters: meta(t.record(t.string, t.string), "The StorageClass'."),
      sizeBytes: t.number,
      accessModes: t.array(t.string),
      volumeMode,
    }),
    t.partial({
      claim: meta(t.type({ name: t.string, namespace: t.string }), 'The claim that requests the volume.'),
      mountOptions: t.array(t.string),
      from: meta(ContentSource, 'The source of the initial data; empty when absent.'),
      secrets,
    }),
  ],
  'Provision',
);
export type Provision = t.TypeOf<typeof Provision>;

/** Not done: under way, ask again. */
export const ProvisionAnswer = t.union(
  [
    t.intersection([
      t.type({
        done: t.literal(true),
        capacityBytes: t.number,
        source: VolumeSource,
        isOnNode: meta(t.boolean, 'Only this node can use it.'),
      }),
      t.partial({
        fsType: t.string,
        topology: meta(
          t.array(t.record(t.string, t.string)),
          'Accessible topologies: a node must match the labels of one entry.',
        ),
      }),
    ]),
    t.type({ done: t.literal(false) }),
  ],
  'ProvisionAnswer',
);
export type ProvisionAnswer = t.TypeOf<typeof ProvisionAnswer>;
export type Provisioned = Extract<ProvisionAnswer, { done: true }>;

/** `unprovision`: remove the volume and what is in it. What is gone already is done. */
export const Unprovision = t.intersection(
  [
    t.type({ name: t.string, provisioner: t.string, source: VolumeSource }),
    t.partial({
      secrets,
      lostMachines,
      attachSecrets: meta(t.record(t.string, t.string), 'The same, for detaching the volume.'),
    }),
  ],
  'Unprovision',
);
export type Unprovision = t.TypeOf<typeof Unprovision>;

export const UnprovisionAnswer = t.type({ done: t.boolean }, 'UnprovisionAnswer');
export type UnprovisionAnswer = t.TypeOf<typeof UnprovisionAnswer>;

/** `expand`: the volume is to hold this much, also while pods use it. */
export const Expand = t.intersection(
  [
    t.type({ name: t.string, provisioner: t.string, source: VolumeSource, sizeBytes: t.number }),
    t.partial({
      secrets,
      volumeMode,
      accessModes: t.array(t.string),
      mountOptions: t.array(t.string),
      isAttached: meta(t.boolean, 'A pod on some node uses the volume.'),
      deferredBytes: meta(t.number, 'Up to this size, only the expansion on the node remains.'),
    }),
  ],
  'Expand',
);
export type Expand = t.TypeOf<typeof Expand>;

/** Not done: under way, ask again. */
export const ExpandAnswer = t.intersection(
  [
    t.type({ done: t.boolean }),
    t.partial({
      capacityBytes: meta(t.number, 'The current capacity; absent or 0: the requested size.'),
      isInUse: meta(t.boolean, 'Not expanded, because the file system cannot be resized online here.'),
      isNodeExpansionDeferred: meta(t.boolean, 'The node must expand the volume when it next mounts it.'),
    }),
  ],
  'ExpandAnswer',
);
export type ExpandAnswer = t.TypeOf<typeof ExpandAnswer>;

/** `measure`: how much the volume holds, for a pod of this node that has it. */
export const Measure = t.type({ name: t.string }, 'Measure');
export type Measure = t.TypeOf<typeof Measure>;

/** Without `usedBytes`: nobody can say. */
export const MeasureAnswer = t.partial({ usedBytes: t.number }, 'MeasureAnswer');
export type MeasureAnswer = t.TypeOf<typeof MeasureAnswer>;

/** Asked by an agent before it stages the volume for a pod, and again when it finds the volume after a restart. */
export const VolumeAttach = t.intersection(
  [
    t.type({
      type: t.literal('volume.attach'),
      node: t.string,
      pod: t.type({ uid: t.string, namespace: t.string, name: t.string }),
      isReadOnly: t.boolean,
    }),
    t.partial({
      machine: meta(t.string, 'The CSI node ID, if the driver attaches volumes.'),
      takenFrom: meta(t.array(t.string), 'Lost machines from which the volume has been detached.'),
    }),
  ],
  'VolumeAttach',
);
export type VolumeAttach = t.TypeOf<typeof VolumeAttach>;

export const AttachAnswer = t.union(
  [
    t.intersection([t.type({ granted: t.literal(true) }), t.partial({ lostMachines })], 'AttachGranted'),
    t.type({ granted: t.literal(false), reason: t.string }),
  ],
  'AttachAnswer',
);
export type AttachAnswer = t.TypeOf<typeof AttachAnswer>;

/** Told by an agent when the pod has nothing of the volume any more, until it is answered. */
export const VolumeDetach = t.type(
  { type: t.literal('volume.detach'), node: t.string, uid: meta(t.string, "The pod's.") },
  'VolumeDetach',
);
export type VolumeDetach = t.TypeOf<typeof VolumeDetach>;

/** The annotation of a Node that names, with commas between them, the provisioners it serves. */
export const PROVISIONERS = 'troupe.dev/provisioners';

/** The one that says, as JSON, by which of its labels the volumes of each ask for nodes, as a CSINode does it. */
export const TOPOLOGY_KEYS = 'troupe.dev/topology-keys';

/** The entry in a Node's `status.allocatable` that holds a CSI driver's `max_volumes_per_node`. */
export const volumeLimitKey = (driver: string): string => `attachable-volumes-csi-${driver}`;
