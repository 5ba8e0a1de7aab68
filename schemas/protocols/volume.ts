// Codecs of the storage protocol between hosts and agents. Actors send requests to `node.<node>.<verb>` to provision,
// expand or delete a volume's backing storage. An agent sends an attach request to the PersistentVolume's mailbox
// before it mounts the volume for a pod. Every request is idempotent, keyed by the volume's name.
import * as t from 'io-ts';
import { meta } from '../meta.ts';

/** The backing storage of a volume: exactly one source field of a PersistentVolume's spec. */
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

/** A snapshot or another volume, identified by its driver's handle. */
export const ContentSource = t.union(
  [t.type({ snapshotHandle: t.string }), t.type({ volumeHandle: t.string })],
  'ContentSource',
);
export type ContentSource = t.TypeOf<typeof ContentSource>;

/** `provision`: creates a volume with this name. A rejection is a Status whose message goes into the claim's Event. */
export const Provision = t.intersection(
  [
    t.type({
      name: meta(t.string, '`pvc-` and the uid of the claim.'),
      provisioner: t.string,
      parameters: meta(t.record(t.string, t.string), 'The parameters of the StorageClass.'),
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

/** `done: false` means that the operation is in progress and the request must be repeated. */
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

/** `unprovision`: deletes the volume and its data. Succeeds if the volume no longer exists. */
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

/** `expand`: expands the volume to this size, even while pods use it. */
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

/** `done: false` means that the operation is in progress and the request must be repeated. */
export const ExpandAnswer = t.intersection(
  [
    t.type({ done: t.boolean }),
    t.partial({
      capacityBytes: meta(t.number, 'The current capacity; absent or 0: the requested size.'),
      isInUse: meta(t.boolean, 'Not expanded, because the file system cannot be resized online here.'),
      isNodeExpansionDeferred: meta(t.boolean, 'The node must expand the volume when it next mounts it.'),
      isExpandedOnNode: meta(t.boolean, 'This node has expanded it, as every node that mounts it must.'),
    }),
  ],
  'ExpandAnswer',
);
export type ExpandAnswer = t.TypeOf<typeof ExpandAnswer>;

/** `measure`: reports the usage of a volume that a pod on this node has mounted. */
export const Measure = t.intersection(
  [
    t.type({ name: t.string }),
    t.partial({
      localPath: meta(t.string, 'The directory of a local-path volume of this node.'),
    }),
  ],
  'Measure',
);
export type Measure = t.TypeOf<typeof Measure>;

/** `usedBytes` is absent when the usage is unknown. */
export const MeasureAnswer = t.partial(
  {
    usedBytes: t.number,
    isMissing: meta(t.boolean, 'The node no longer has the data of its local-path volume.'),
  },
  'MeasureAnswer',
);
export type MeasureAnswer = t.TypeOf<typeof MeasureAnswer>;

/** Sent by an agent before it stages the volume for a pod, and again when it finds the volume after a restart. */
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
      needsAttacher: meta(t.boolean, 'The volume must be attached through a VolumeAttachment.'),
      takenFrom: meta(t.array(t.string), 'Lost machines from which the volume has been detached.'),
    }),
  ],
  'VolumeAttach',
);
export type VolumeAttach = t.TypeOf<typeof VolumeAttach>;

export const AttachAnswer = t.union(
  [
    t.intersection(
      [
        t.type({ granted: t.literal(true) }),
        t.partial({
          lostMachines,
          pending: meta(t.string, 'Why the attacher has not attached the volume yet. Repeat the request.'),
          publishContext: meta(t.record(t.string, t.string), "The attacher's result."),
        }),
      ],
      'AttachGranted',
    ),
    t.type({ granted: t.literal(false), reason: t.string }),
  ],
  'AttachAnswer',
);
export type AttachAnswer = t.TypeOf<typeof AttachAnswer>;

/** Sent by an agent after it has released the volume for the pod, and repeated until it gets a reply. */
export const VolumeDetach = t.type(
  { type: t.literal('volume.detach'), node: t.string, uid: meta(t.string, "The pod's.") },
  'VolumeDetach',
);
export type VolumeDetach = t.TypeOf<typeof VolumeDetach>;

/** The Node annotation that lists the node's provisioners, separated by commas. */
export const PROVISIONERS = 'troupe.dev/provisioners';

/** The Node annotation that holds each provisioner's topology keys as JSON, like a CSINode. */
export const TOPOLOGY_KEYS = 'troupe.dev/topology-keys';

/** The entry in a Node's `status.allocatable` that holds a CSI driver's `max_volumes_per_node`. */
export const volumeLimitKey = (driver: string): string => `attachable-volumes-csi-${driver}`;
