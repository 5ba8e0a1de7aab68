// Resolves a pod's claims and inline volumes to volumes that the computer can mount, with kubelet's error messages.
// Pure. `isOfPod` marks an inline volume, and `isGroupKept` stands for `fsGroupChangePolicy: OnRootMismatch`.
import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { claimNameOf } from '../../../../schemas/pod/volume-claims.ts';
import type { VolumeClaim } from '../../../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../../../schemas/volume/persistent-volume.ts';
import { deferredExpansionBytes } from '../../../volume/persistent-volume/object.ts';
import type { NodeVolume, VolumeUse } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';

/** Each pod has its own subfolder. */
const FOLDER = 'claims';

/** The path from which the pod's containers mount the volume. */
export function claimPath(uid: string, { name }: Volume): string {
  return `${FOLDER}/${uid}/${name}`;
}

/** The name of the PersistentVolume that the claim is bound to. Errors: VolumeProblem. */
export function boundVolume(pod: Pod, volume: Volume, claim: VolumeClaim | undefined): string {
  const name = claimNameOf(pod, volume)!;
  if (!claim) throw new VolumeProblem(`persistentvolumeclaim "${name}" not found`);
  const { namespace = 'default', uid } = pod.metadata;
  const isOwned = claim.metadata.ownerReferences?.some((owner) => owner.uid === uid);
  if (volume.ephemeral && !isOwned) {
    const owned = `pod is not owner`;
    throw new VolumeProblem(
      `PVC ${namespace}/${name} was not created for pod ${namespace}/${pod.metadata.name} (${owned})`,
    );
  }
  if (claim.metadata.deletionTimestamp) throw new VolumeProblem('PVC is being deleted');
  const { volumeName } = claim.spec ?? {};
  const isBound = claim.status?.phase === 'Bound';
  if (isBound && volumeName) return volumeName;
  throw new VolumeProblem(`PVC ${namespace}/${name} is not bound`);
}

/** Converts a PersistentVolume to the form that the storage driver needs. Errors: VolumeProblem. */
export function nodeVolumeOf(name: string, object: PersistentVolume | undefined): NodeVolume {
  if (!object) throw new VolumeProblem(`persistentvolume "${name}" not found`);
  const { local, hostPath, nfs, csi, ...spec } = object.spec ?? {};
  const source = JSON.parse(JSON.stringify({ local, hostPath, nfs, csi }));
  return {
    name,
    source,
    ...(spec.claimRef && { claim: `${spec.claimRef.namespace}/${spec.claimRef.name}` }),
    isBlock: spec.volumeMode === 'Block',
    mountOptions: spec.mountOptions ?? [],
    accessModes: spec.accessModes ?? [],
    nodeExpansionBytes: deferredExpansionBytes(object),
  };
}

/** Converts an inline NFS or CSI volume. Returns undefined for other volumes. */
export function inlineVolumeOf(pod: Pod, { name, nfs, csi }: Volume): NodeVolume | undefined {
  if (!nfs && !csi) return undefined;
  const { metadata } = pod;
  const own = { isBlock: false, mountOptions: [], isOfPod: true, name: `${metadata.uid}-${name}` };
  if (!csi) return { ...own, accessModes: ['ReadWriteMany'], source: { nfs: { ...nfs } } };
  const { namespace = 'default' } = metadata;
  const { nodePublishSecretRef: secret, volumeAttributes, ...source } = csi;
  const csiSource = {
    ...source,
    volumeHandle: own.name,
    volumeAttributes: { ...volumeAttributes },
    ...(secret && { nodePublishSecretRef: { ...secret, namespace } }),
  };
  return { ...own, accessModes: ['ReadWriteOnce'], source: { csi: csiSource } };
}

/**
 * Checks that a block volume is used in `volumeDevices` and a filesystem volume in `volumeMounts`. Errors:
 * VolumeProblem.
 */
export function checkVolumeMode({ spec }: Pod, { name }: Volume, { isBlock }: NodeVolume): void {
  const containers = allContainersOf(spec);
  const isMounted = containers.some(({ volumeMounts = [] }) => volumeMounts.some((one) => one.name === name));
  const isDevice = containers.some(({ volumeDevices = [] }) =>
    volumeDevices.some((one) => one.name === name),
  );
  if (isBlock && isMounted) {
    throw new VolumeProblem(`volume ${name} has volumeMode Block, but is specified in volumeMounts`);
  }
  if (!isBlock && isDevice) {
    throw new VolumeProblem(`volume ${name} has volumeMode Filesystem, but is specified in volumeDevices`);
  }
}

export function volumeUseOf({ spec }: Pod, { persistentVolumeClaim, nfs, csi }: Volume): VolumeUse {
  const { fsGroup, fsGroupChangePolicy } = spec?.securityContext ?? {};
  return {
    isReadOnly: [persistentVolumeClaim, nfs, csi].some((source) => source?.readOnly === true),
    group: fsGroup,
    isGroupKept: fsGroupChangePolicy === 'OnRootMismatch',
  };
}
