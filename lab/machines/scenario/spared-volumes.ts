// Finds the volumes that a fault of a node's disk reaches. It spares those that are paths on the user's own disk.
import type { Container } from '../../../schemas/pod/container.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { PROVISIONED_BY } from '../../../schemas/volume/local-path.ts';
import { labelOf, type ObjectIndex } from '../../engine/objects.ts';
import { isFinished } from '../../engine/state.ts';

/** One warning for each such volume that a pod on these nodes can write to. */
export function sparedVolumeWarnings(nodes: readonly string[], objects: ObjectIndex): string[] {
  return objects
    .list('Pod')
    .filter((pod) => nodes.includes(pod.spec?.nodeName ?? '') && !isFinished(pod))
    .flatMap((pod) => writableHostPaths(pod, objects).map((name) => `volume ${name} of ${labelOf(pod)}`))
    .map(
      (volume) => `does not affect ${volume}, which is a host path: use a provisioned claim or an emptyDir`,
    );
}

export function writesToNodeDisk(pod: Pod, container: Container, objects: ObjectIndex): boolean {
  return writableVolumes(pod, [container]).some(({ emptyDir, ephemeral, persistentVolumeClaim: claim }) =>
    claim ? !isBoundToPath(pod, claim.claimName, objects) : ephemeral || (emptyDir && !emptyDir.medium),
  );
}

function writableHostPaths(pod: Pod, objects: ObjectIndex): string[] {
  const { containers, initContainers = [] } = pod.spec!;
  return writableVolumes(pod, [...initContainers, ...containers])
    .filter(
      ({ hostPath, persistentVolumeClaim: claim }) =>
        hostPath || (claim && isBoundToPath(pod, claim.claimName, objects)),
    )
    .map(({ name }) => name);
}

function writableVolumes({ spec }: Pod, containers: readonly Container[]) {
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts);
  return (spec?.volumes ?? []).filter(
    ({ name, persistentVolumeClaim: claim }) =>
      !claim?.readOnly && mounts.some((mount) => mount.name === name && !mount.readOnly),
  );
}

function isBoundToPath({ metadata }: Pod, claimName: string, objects: ObjectIndex): boolean {
  const claim = objects.get('PersistentVolumeClaim', `${metadata.namespace}/${claimName}`)?.object;
  const volume = objects.get('PersistentVolume', claim?.spec?.volumeName ?? '')?.object;
  return !!(volume?.spec?.hostPath ?? volume?.spec?.local) && !volume?.metadata.annotations?.[PROVISIONED_BY];
}
