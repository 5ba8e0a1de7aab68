// Finds the volumes that a fault of a node's disk does not reach, because they are paths on the user's own disk.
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

function writableHostPaths({ metadata, spec }: Pod, objects: ObjectIndex): string[] {
  const { containers, initContainers = [], volumes = [] } = spec!;
  const mounts = [...initContainers, ...containers].flatMap(({ volumeMounts = [] }) => volumeMounts);
  const isBoundToPath = (claimName: string): boolean => {
    const claim = objects.get('PersistentVolumeClaim', `${metadata.namespace}/${claimName}`)?.object;
    const volume = objects.get('PersistentVolume', claim?.spec?.volumeName ?? '')?.object;
    return (
      !!(volume?.spec?.hostPath ?? volume?.spec?.local) && !volume?.metadata.annotations?.[PROVISIONED_BY]
    );
  };
  return volumes
    .filter(({ name }) => mounts.some((mount) => mount.name === name && !mount.readOnly))
    .filter(
      ({ hostPath, persistentVolumeClaim: claim }) =>
        hostPath || (claim && !claim.readOnly && isBoundToPath(claim.claimName)),
    )
    .map(({ name }) => name);
}
