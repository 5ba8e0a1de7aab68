// Serves a driver that was deployed for kubelet. It registers below /var/lib/kubelet and expects its volumes in
// kubelet's layout there. Its sidecars call its controller service, so the agent uses only its node service.
import { basename, dirname, join } from 'node:path';
import type { NodeVolume } from '../../../actors/node/ports/storage.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { KUBELET_ROOT, rebasePath } from '../../volumes/real-kubelet-paths.ts';
import type { CsiDriver, Wire } from './driver.ts';

const PLUGIN = 'plugins/kubernetes.io/csi';
const PATH_FIELDS = ['stagingTargetPath', 'targetPath', 'volumePath'];

export type VolumeLocation = Pick<NodeVolume, 'name' | 'source' | 'isBlock' | 'isOfPod'>;

/** Passes the driver the paths below `root` as it sees them. */
export function withKubeletPaths(driver: CsiDriver, root: string): CsiDriver {
  const translate = (request: Wire): Wire => {
    const paths = PATH_FIELDS.filter((field) => request[field]).map((field) => [
      field,
      rebasePath(request[field], root, KUBELET_ROOT) ?? request[field],
    ]);
    return { ...request, ...Object.fromEntries(paths) };
  };
  return { ...driver, kubeletRoot: root, node: (call, request) => driver.node(call, translate(request)) };
}

export function kubeletStagingPath(root: string, { name, source, isBlock }: VolumeLocation): string {
  if (isBlock) return join(root, PLUGIN, 'volumeDevices/staging', name);
  const { driver, volumeHandle } = source.csi as { driver: string; volumeHandle: string };
  return join(root, PLUGIN, driver, sha256(volumeHandle), 'globalmount');
}

/** `path` ends with the pod's UID and the name of the volume in the pod. */
export function kubeletTargetPath(
  root: string,
  { name, isBlock, isOfPod }: VolumeLocation,
  path: string,
): string {
  const uid = basename(dirname(path));
  if (isBlock) return join(root, PLUGIN, 'volumeDevices/publish', name, uid);
  return join(root, 'pods', uid, 'volumes/kubernetes.io~csi', isOfPod ? basename(path) : name, 'mount');
}
