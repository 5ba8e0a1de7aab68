// The parts of the Kubernetes profile that the simulation and the lab's machines share.
import type { AgentLimits } from '../../actors/node/agent/limits.ts';
import { IGNORE_ATTACHMENTS } from '../../actors/pod/scheduling/volumes.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { UPDATE_WHEN_READY } from '../../schemas/workload/well-known-keys.ts';
import type { Step } from '../scenarios/scenario.ts';

/** kube-proxy's minSyncPeriod. */
export const PROXY_DELAY_MS = 1_000;
/** kube-controller-manager's node-monitor-grace-period. */
export const NODE_GRACE_PERIOD_MS = 50_000;
/** kubelet renews its Lease every 10 s, and sends SIGTERM without waiting for the proxies. */
export const KUBELET_LIMITS: Partial<AgentLimits> = {
  heartbeatMs: 10_000,
  disconnectThresholdMs: 30_000,
  drainMs: 0,
};

export function stepForKubernetes(step: Step): Step {
  if ('steps' in step) return { ...step, steps: step.steps.map(stepForKubernetes) };
  return 'objects' in step ? { ...step, objects: step.objects.map(objectForKubernetes) } : step;
}

export function objectForKubernetes(object: KubeObject): KubeObject {
  const csi = object?.kind === 'PersistentVolume' && (object as PersistentVolume).spec?.csi;
  if (csi) {
    const volumeAttributes = { ...csi.volumeAttributes, [IGNORE_ATTACHMENTS]: 'true' };
    return { ...object, spec: { ...object.spec, csi: { ...csi, volumeAttributes } } };
  }
  if (object?.kind !== 'StatefulSet' || object.apiVersion !== 'apps/v1') return object;
  const annotations = { ...object.metadata?.annotations, [UPDATE_WHEN_READY]: 'true' };
  return { ...object, metadata: { ...object.metadata, annotations } };
}
