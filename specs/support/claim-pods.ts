// Pods that use a persistent volume, for specs on real machines.
import type { KubeObject } from '../../schemas/object.ts';
import { busybox } from './real-cluster.ts';

/** A pod that mounts the claim at /data, or attaches it as the device /dev/disk. */
export function podWithClaim(name: string, claimName: string, script: string, isDevice = false): KubeObject {
  const pod: any = busybox(name, ['sh', '-c', script], {
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 1,
    volumes: [{ name: 'data', persistentVolumeClaim: { claimName } }],
  });
  const [container] = pod.spec.containers;
  if (isDevice) container.volumeDevices = [{ name: 'data', devicePath: '/dev/disk' }];
  else container.volumeMounts = [{ name: 'data', mountPath: '/data' }];
  return pod;
}

/** A pod that mounts each claim at /data/<name>, or attaches it as the device /dev/<name>. */
export function podWithClaims(name: string, claims: readonly KubeObject[], script: string): KubeObject {
  const names = claims.map(({ metadata }) => metadata.name);
  const isDevice = (one: string) => claims[names.indexOf(one)]!.spec!.volumeMode === 'Block';
  const pod: any = busybox(name, ['sh', '-c', script], {
    restartPolicy: 'Never',
    volumes: names.map((one) => ({ name: one, persistentVolumeClaim: { claimName: one } })),
  });
  const [container] = pod.spec.containers;
  const files = names.filter((one) => !isDevice(one));
  container.volumeMounts = files.map((one) => ({ name: one, mountPath: `/data/${one}` }));
  container.volumeDevices = names.filter(isDevice).map((one) => ({ name: one, devicePath: `/dev/${one}` }));
  return pod;
}

/** A script that writes the volume's size in KiB and the file's content to the termination log. */
export const REPORT_VOLUME_SCRIPT =
  "echo $(df -k /data | awk 'END { print $2 }') $(cat /data/file) > /dev/termination-log";
