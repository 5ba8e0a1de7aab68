// The kind PersistentVolume, v1: storage that outlives the pods that use it.

import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import { VOLUME_COLUMNS, VOLUME_MODE } from '../columns/volumes.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { nodeSelector } from '../pod/affinity.ts';
import { legacyPersistentSources } from '../pod/legacy-volume.ts';
import { hostPathVolume, nfsVolume } from '../pod/volume.ts';
import { objectReference, quantities, secretReference } from '../references.ts';
import { anyText, choice, flag, text, time } from '../scalars.ts';
import { list, map, struct } from '../shape.ts';
import { checkVolume, checkVolumeUpdate } from './volume-rules.ts';

const csi = struct(
  'CSIPersistentVolumeSource',
  { driver: meta(text, 'The driver.'), volumeHandle: meta(text, "The driver's ID for the volume.") },
  {
    controllerExpandSecretRef: meta(
      secretReference,
      'A Secret that the driver gets when it expands the volume.',
    ),
    controllerPublishSecretRef: meta(
      secretReference,
      'A Secret that the driver gets when it attaches or detaches the volume.',
    ),
    fsType: meta(text, 'The file system, such as ext4. Without it, the driver chooses.'),
    nodeExpandSecretRef: meta(
      secretReference,
      'A Secret that the driver gets when it expands the file system on a node.',
    ),
    nodePublishSecretRef: meta(
      secretReference,
      'A Secret that the driver gets when it mounts the volume for a pod.',
    ),
    nodeStageSecretRef: meta(
      secretReference,
      'A Secret that the driver gets when it prepares the volume on a node.',
    ),
    readOnly: meta(flag, 'If true, containers cannot write to the volume.'),
    volumeAttributes: meta(map(anyText), 'Settings that the driver defines.'),
  },
);

const sources = {
  csi: meta(csi, 'A volume of a CSI driver.'),
  hostPath: meta(hostPathVolume, 'A path of whichever node the pod is on.'),
  local: meta(
    struct(
      'LocalVolumeSource',
      { path: meta(text, 'A directory or device.') },
      { fsType: meta(text, 'The file system, if the path is a block device.') },
    ),
    'Storage of one node, which nodeAffinity has to name.',
  ),
  nfs: meta(nfsVolume, 'An export of an NFS server.'),
  ...legacyPersistentSources,
};

/** The source fields of a volume's spec. Exactly one must be set. */
export const PERSISTENT_SOURCES: readonly string[] = Object.keys(sources);

export const volumeSpec = struct(
  'PersistentVolumeSpec',
  {},
  {
    accessModes: meta(list(text), {
      description: 'Supported access modes: ReadWriteOnce, ReadOnlyMany, ReadWriteMany or ReadWriteOncePod.',
      listType: 'atomic',
    }),
    capacity: meta(quantities, 'Capacity of the volume, as `storage`.'),
    claimRef: meta(
      objectReference,
      'The bound claim or, without uid, the claim that the volume is reserved for.',
    ),
    mountOptions: meta(list(text), { description: 'Mount options.', listType: 'atomic' }),
    nodeAffinity: meta(
      struct(
        'VolumeNodeAffinity',
        {},
        { required: meta(nodeSelector, 'The nodes that can reach the volume.') },
      ),
      'Nodes with access to the volume; all when absent.',
    ),
    persistentVolumeReclaimPolicy: meta(choice('Delete', 'Recycle', 'Retain'), {
      description: 'What happens to the volume when its claim is deleted. Recycle is treated as Retain.',
      default: 'Retain',
    }),
    storageClassName: meta(anyText, 'Only claims of the same class can bind the volume.'),
    volumeAttributesClassName: text,
    volumeMode: meta(choice('Filesystem', 'Block'), {
      description: 'A file system or a raw block device.',
      default: 'Filesystem',
    }),
    ...sources,
  },
);

export const volumeStatus = struct(
  'PersistentVolumeStatus',
  {},
  {
    lastPhaseTransitionTime: time,
    message: meta(text, 'Why the volume is in this phase.'),
    phase: meta(
      choice('Pending', 'Available', 'Bound', 'Released', 'Failed'),
      'Availability of the volume. Released: the claim was deleted and the data remains.',
    ),
    reason: text,
  },
);

export type VolumeSpec = t.TypeOf<typeof volumeSpec>;
export type VolumeStatus = t.TypeOf<typeof volumeStatus>;
export type PersistentVolume = KubeObject<VolumeSpec, VolumeStatus>;

export const volumeKind: Kind<'persistentvolumes', PersistentVolume> = {
  kind: 'PersistentVolume',
  apiVersion: 'v1',
  plural: 'persistentvolumes',
  singular: 'persistentvolume',
  shortNames: ['pv'],
  namespaced: false,
  categories: [],
  columns: [name, ...VOLUME_COLUMNS, age, VOLUME_MODE],
  codec: meta(
    objectOf('PersistentVolume', 'v1', volumeSpec, volumeStatus),
    'Storage that outlives the pods that use it.',
  ),
  defaults: (volume: PersistentVolume) => {
    volume.spec ??= {};
    volume.spec.persistentVolumeReclaimPolicy ||= 'Retain';
    volume.spec.volumeMode ||= 'Filesystem';
    if (volume.spec.hostPath) volume.spec.hostPath.type ??= '';
    return volume;
  },
  rules: (volume: PersistentVolume, findings) => checkVolume(volume, PERSISTENT_SOURCES, findings),
  updateRules: (before: PersistentVolume, after: PersistentVolume, findings) =>
    checkVolumeUpdate(before, after, PERSISTENT_SOURCES, findings),
};
