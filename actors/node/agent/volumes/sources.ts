// Which volumes of a pod there are to prepare, of what make each is, where it lies and which objects it takes its
// files from. Pure.

import { allContainersOf } from '../../../../schemas/pod/containers.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume, VolumeProjection } from '../../../../schemas/pod/volume.ts';
import { claimNameOf } from '../../../../schemas/pod/volume-claims.ts';
import type { Reference } from '../../ports/references.ts';
import { IN_MEMORY } from '../../ports/volumes.ts';
import { claimPath } from '../storage/claims.ts';

const FOLDER = 'pods';

/** The sources that this node can provide; the others are refused by name. */
const PROVIDED = [
  'emptyDir',
  'hostPath',
  'configMap',
  'secret',
  'downwardAPI',
  'projected',
  'persistentVolumeClaim',
  'ephemeral',
  'nfs',
  'csi',
] as const;
const PROJECTED = ['configMap', 'secret', 'downwardAPI', 'serviceAccountToken'] as const;

/** Folders below the volumes' directory that hold one pod's. */
export const podFolder = (uid: string) => `${FOLDER}/${uid}`;
export const memoryFolder = (uid: string) => `${IN_MEMORY}/${uid}`;
/** The folders in which each pod has its own. */
export const POD_FOLDERS: readonly string[] = [FOLDER, IN_MEMORY];

/** Volumes that a container uses; the others are never looked at, as in Kubernetes. */
export function mountedVolumes(pod: Pod): readonly Volume[] {
  const used = new Set(
    allContainersOf(pod.spec).flatMap(({ volumeMounts = [], volumeDevices = [] }) =>
      [...volumeMounts, ...volumeDevices].map(({ name }) => name),
    ),
  );
  return (pod.spec?.volumes ?? []).filter(({ name }) => used.has(name));
}

/** The field that asks for what this node cannot provide, or undefined. */
export function unprovided(volume: Volume): string | undefined {
  const source = Object.keys(volume).find((key) => key !== 'name');
  if (source !== undefined && !(PROVIDED as readonly string[]).includes(source)) return source;
  const { emptyDir, projected } = volume;
  if (emptyDir && !['', 'Memory', undefined].includes(emptyDir.medium)) {
    return `emptyDir.medium: ${emptyDir.medium}`;
  }
  for (const [index, one] of (projected?.sources ?? []).entries()) {
    const kind = Object.keys(one).find((key) => !(PROJECTED as readonly string[]).includes(key));
    if (kind !== undefined) return `projected.sources[${index}].${kind}`;
  }
  return undefined;
}

/** True for volumes whose files come from objects; containers can only read them. */
export function isOfFiles({ configMap, secret, downwardAPI, projected }: Volume): boolean {
  return [configMap, secret, downwardAPI, projected].some((source) => source !== undefined);
}

/** True for what lies on the machine's storage, and outlives the pod. */
export function isAttached({ persistentVolumeClaim, ephemeral, nfs, csi }: Volume): boolean {
  return (persistentVolumeClaim ?? ephemeral ?? nfs ?? csi) !== undefined;
}

/** Whatever holds a Secret's value or a token lies in memory. */
export function folderOf(uid: string, volume: Volume): string {
  if (isAttached(volume)) return claimPath(uid, volume);
  const isSecret =
    volume.secret ?? volume.projected?.sources?.some((one) => one.secret ?? one.serviceAccountToken);
  return isSecret ? `${memoryFolder(uid)}/${volume.name}` : `${podFolder(uid)}/volumes/${volume.name}`;
}

/** A volume's sources of files in order, whatever its make. */
export function projectionsOf(volume: Volume): readonly VolumeProjection[] {
  const { configMap, secret, downwardAPI, projected } = volume;
  if (projected) return projected.sources ?? [];
  if (configMap) return [{ configMap }];
  if (secret) return [{ secret: { ...secret, name: secret.secretName } }];
  return downwardAPI ? [{ downwardAPI }] : [];
}

export function referencesOf(pod: Pod, volume: Volume): Reference[] {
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

/** Labels and annotations are all of a pod that its files show and its users may change. */
function showsMetadata({ downwardAPI }: VolumeProjection): boolean {
  return (downwardAPI?.items ?? []).some(({ fieldRef }) =>
    /^metadata\.(labels|annotations)/.test(fieldRef?.fieldPath ?? ''),
  );
}
