// The profiles of the simulation. `kubernetes` turns off what makes Troupe more forgiving than Kubernetes.
import type { AgentLimits } from '../../actors/node/agent/limits.ts';
import type { LivenessLimits } from '../../actors/node/liveness.ts';
import { IGNORE_ATTACHMENTS } from '../../actors/pod/scheduling/volumes.ts';
import type { AdmissionPlugin } from '../../actors/resources/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FALLBACK_CLASS } from '../../schemas/volume/default-class.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { UPDATE_WHEN_READY } from '../../schemas/workload/well-known-keys.ts';
import type { ClusterLayout, ProfileName, Scenario, Step } from '../scenarios/scenario.ts';
import { networkDiskClass } from './network-disks.ts';
import { kubernetesRefusals } from './refusals.ts';

export interface Profile {
  readonly proxyDelayMs: number;
  /** The default StorageClass, and those of unknown provisioners, create network disks. Any CSI volume mounts. */
  readonly hasNetworkDisks: boolean;
  readonly admission?: AdmissionPlugin;
  readonly liveness?: Partial<LivenessLimits>;
  readonly agentLimits?: Partial<AgentLimits>;
}

const PROFILES: Readonly<Record<ProfileName, Profile>> = {
  troupe: { proxyDelayMs: 0, hasNetworkDisks: false },
  kubernetes: {
    // kube-proxy's minSyncPeriod.
    proxyDelayMs: 1_000,
    hasNetworkDisks: true,
    admission: kubernetesRefusals,
    // kube-controller-manager's node-monitor-grace-period and node-monitor-period.
    liveness: { silentMs: 50_000, checkMs: 5_000 },
    // kubelet renews its Lease every 10 s, and sends SIGTERM without waiting for the proxies.
    agentLimits: { heartbeatMs: 10_000, disconnectThresholdMs: 30_000, drainMs: 0 },
  },
};

const DEFAULT_DISK_CLASS = 'troupe-network-disk';

export function profileOf({ profile = 'troupe', proxyDelayMs }: ClusterLayout): Profile {
  return { ...PROFILES[profile], ...(proxyDelayMs !== undefined && { proxyDelayMs }) };
}

/** Adds what the profile needs to the manifests and the steps. The given objects keep their indexes. */
export function withProfile(
  scenario: Scenario,
  objects: readonly KubeObject[],
): { readonly scenario: Scenario; readonly objects: readonly KubeObject[] } {
  if (scenario.cluster.profile !== 'kubernetes') return { scenario, objects };
  const defaultClass = {
    ...networkDiskClass(DEFAULT_DISK_CLASS),
    metadata: { ...FALLBACK_CLASS.metadata, name: DEFAULT_DISK_CLASS },
  };
  return {
    scenario: { ...scenario, steps: scenario.steps.map(stepForKubernetes) },
    objects: [...objects.map(objectForKubernetes), defaultClass],
  };
}

function stepForKubernetes(step: Step): Step {
  if ('steps' in step) return { ...step, steps: step.steps.map(stepForKubernetes) };
  return 'objects' in step ? { ...step, objects: step.objects.map(objectForKubernetes) } : step;
}

function objectForKubernetes(object: KubeObject): KubeObject {
  const csi = object?.kind === 'PersistentVolume' && (object as PersistentVolume).spec?.csi;
  if (csi) {
    const volumeAttributes = { ...csi.volumeAttributes, [IGNORE_ATTACHMENTS]: 'true' };
    return { ...object, spec: { ...object.spec, csi: { ...csi, volumeAttributes } } };
  }
  if (object?.kind !== 'StatefulSet' || object.apiVersion !== 'apps/v1') return object;
  const annotations = { ...object.metadata?.annotations, [UPDATE_WHEN_READY]: 'true' };
  return { ...object, metadata: { ...object.metadata, annotations } };
}
