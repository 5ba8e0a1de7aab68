// Classifies a pod's volumes: which need setup, their type and folder, and the objects that their files come from.
// Pure.

import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import {
  type Volume,
  type VolumeProjection,
  volumeProjection,
  volume as volumeShape,
} from '../../../../schemas/pod/volume.ts';
import { claimNameOf } from '../../../../schemas/pod/volume-claims.ts';
import { UNSUPPORTED_FIELDS } from '../../../../schemas/unsupported-fields.ts';
import type { Reference } from '../../ports/references.ts';
import { IN_MEMORY } from '../../ports/volumes.ts';
import { claimPath } from '../storage/claims.ts';

const FOLDER = 'pods';

/** A pod's folders, relative to the volumes directory. */
export const podFolder = (uid: string) => `${FOLDER}/${uid}`;
export const memoryFolder = (uid: string) => `${IN_MEMORY}/${uid}`;
/** The folders that have a subfolder per pod. */
export const POD_FOLDERS: readonly string[] = [FOLDER, IN_MEMORY];

/** The volumes that some container uses. The others are ignored, as in Kubernetes. */
export function mountedVolumes(pod: Pod): readonly Volume[] {
  const used = new Set(
    allContainersOf(pod.spec).flatMap(({ volumeMounts = [], volumeDevices = [] }) =>
      [...volumeMounts, ...volumeDevices].map(({ name }) => name),
    ),
  );
  return (pod.spec?.volumes ?? []).filter(({ name }) => used.has(name));
}

/** The field that requests an unsupported volume source, or undefined. */
export function unsupportedVolumeField(volume: Volume): string | undefined {
  const source = Object.keys(volume).find((key) => key !== 'name');
  if (source !== undefined && !isSupported(volumeShape, source)) return source;
  const { emptyDir, projected } = volume;
  if (emptyDir?.medium && UNSUPPORTED_FIELDS.EmptyDirVolumeSource?.medium?.isUsed(emptyDir.medium)) {
    return `emptyDir.medium: ${emptyDir.medium}`;
  }
  for (const [index, one] of (projected?.sources ?? []).entries()) {
    const kind = Object.keys(one).find((key) => !isSupported(volumeProjection, key));
    if (kind !== undefined) return `projected.sources[${index}].${kind}`;
  }
  return undefined;
}

/** The API keeps unknown fields, so a source must also be one that the schema declares. */
function isSupported({ name, optional }: { name: string; optional: object }, source: string): boolean {
  return Object.hasOwn(optional, source) && !UNSUPPORTED_FIELDS[name]?.[source];
}

/** True for volumes whose files are projected from objects. They are mounted read-only. */
export function isProjectedVolume({ configMap, secret, downwardAPI, projected }: Volume): boolean {
  return [configMap, secret, downwardAPI, projected].some((source) => source !== undefined);
}

/** True for volumes that are attached through the storage driver. */
export function isAttached({ persistentVolumeClaim, ephemeral, nfs, csi }: Volume): boolean {
  return (persistentVolumeClaim ?? ephemeral ?? nfs ?? csi) !== undefined;
}

/** The volume's folder. Volumes with Secrets or tokens are kept in memory. */
export function volumeFolderOf(uid: string, volume: Volume): string {
  if (isAttached(volume)) return claimPath(uid, volume);
  const isSecret =
    volume.secret ?? volume.projected?.sources?.some((one) => one.secret ?? one.serviceAccountToken);
  return isSecret ? `${memoryFolder(uid)}/${volume.name}` : `${podFolder(uid)}/volumes/${volume.name}`;
}

/** Where kubelet would put an emptyDir or a volume with projected files. */
export function kubeletFolderOf(
  uid: string,
  { name, configMap, secret, downwardAPI, projected }: Volume,
): string {
  const plugins = { configmap: configMap, secret, 'downward-api': downwardAPI, projected };
  const [plugin = 'empty-dir'] = Object.entries(plugins).find(([, source]) => source) ?? [];
  return `${podFolder(uid)}/volumes/kubernetes.io~${plugin}/${name}`;
}

/** A volume's file sources in order, as projections. */
export function projectionsOf(volume: Volume): readonly VolumeProjection[] {
  const { configMap, secret, downwardAPI, projected } = volume;
  if (projected) return projected.sources ?? [];
  if (configMap) return [{ configMap }];
  if (secret) return [{ secret: { ...secret, name: secret.secretName } }];
  return downwardAPI ? [{ downwardAPI }] : [];
}

export function volumeReferences(pod: Pod, volume: Volume): Reference[] {
  const { name: podName, namespace = 'default' } = pod.metadata;
  const claim = claimNameOf(pod, volume);
  if (claim !== undefined) return [{ plural: 'persistentvolumeclaims', namespace, name: claim }];
  return projectionsOf(volume).flatMap((projection): Reference[] => {
    const { configMap, secret } = projection;
    if (configMap?.name) return [{ plural: 'configmaps', namespace, name: configMap.name }];
    if (secret?.name) return [{ plural: 'secrets', namespace, name: secret.name }];
    return showsMetadata(projection) ? [{ plural: 'pods', namespace, name: podName }] : [];
  });
}

/** Labels and annotations are the only projected pod fields that users can change. */
function showsMetadata({ downwardAPI }: VolumeProjection): boolean {
  return (downwardAPI?.items ?? []).some(({ fieldRef }) =>
    /^metadata\.(labels|annotations)/.test(fieldRef?.fieldPath ?? ''),
  );
}
