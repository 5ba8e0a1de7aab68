// Builds a DaemonSet's pod for a node, and decides which nodes should run one, by Kubernetes' rules. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { Toleration } from '../../../schemas/pod/affinity.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { DaemonSet } from '../../../schemas/workload/daemon-set.ts';
import { matchesNodeAffinity } from '../../pod/scheduling/node-affinity.ts';
import { podInfoOf } from '../../pod/scheduling/parse-pod.ts';
import type { PodInfo } from '../../pod/scheduling/pod-info.ts';
import type { Candidate } from '../../pod/scheduling/scheduler-snapshot.ts';
import { untolerated } from '../../pod/scheduling/taints.ts';
import { podFromTemplate } from '../pods.ts';
import type { NodeFit } from '../revisioned-set/events.ts';
import { hashLabel } from '../revisioned-set/hash.ts';

const nodeToleration = (key: string, effect: 'NoSchedule' | 'NoExecute'): Toleration => {
  return { key: `node.kubernetes.io/${key}`, operator: 'Exists', effect };
};

/** Default tolerations, so that node conditions neither block nor evict daemon pods. */
const DEFAULT_TOLERATIONS: readonly Toleration[] = [
  nodeToleration('not-ready', 'NoExecute'),
  nodeToleration('unreachable', 'NoExecute'),
  nodeToleration('disk-pressure', 'NoSchedule'),
  nodeToleration('memory-pressure', 'NoSchedule'),
  nodeToleration('pid-pressure', 'NoSchedule'),
  nodeToleration('unschedulable', 'NoSchedule'),
];
const HOST_NETWORK_TOLERATION = nodeToleration('network-unavailable', 'NoSchedule');

function tolerationsOf({ tolerations = [], hostNetwork }: PodSpec): Toleration[] {
  const all = hostNetwork ? [...DEFAULT_TOLERATIONS, HOST_NETWORK_TOLERATION] : DEFAULT_TOLERATIONS;
  const isNew = ({ key, effect }: Toleration) =>
    !tolerations.some((one) => one.key === key && one.effect === effect && one.operator === 'Exists');
  return [...tolerations, ...all.filter(isNew)];
}

/** Builds the pod with a required affinity for its node. It is then scheduled like any other pod. */
export function buildDaemonPod(set: DaemonSet, name: string, node: string): KubeObject {
  const { template } = set.spec!;
  const { affinity = {} } = template.spec;
  const isThatNode = { key: 'metadata.name', operator: 'In', values: [node] };
  const only = { nodeSelectorTerms: [{ matchFields: [isThatNode] }] };
  const nodeAffinity = { ...affinity.nodeAffinity, requiredDuringSchedulingIgnoredDuringExecution: only };
  const pod = podFromTemplate(set, name, template, hashLabel(set));
  const tolerations = tolerationsOf(template.spec);
  return { ...pod, spec: { ...pod.spec, affinity: { ...affinity, nodeAffinity }, tolerations } };
}

/** Returns the scheduling constraints of the DaemonSet's pod template. */
export function daemonPodInfo({ metadata, spec }: DaemonSet): PodInfo {
  const { spec: pod } = spec!.template;
  const { namespace } = metadata;
  const all = { ...pod, tolerations: tolerationsOf(pod) };
  return podInfoOf({ apiVersion: 'v1', kind: 'Pod', metadata: { name: '', namespace }, spec: all });
}

/**
 * Returns whether the node should run a pod (`runs`), may keep an existing one (`keeps`), or must not have one
 * (`bars`). An untolerated NoSchedule taint blocks new pods but keeps existing ones.
 */
export function daemonNodeFit(podInfo: PodInfo, node: Candidate): NodeFit {
  const { nodeName = node.name, tolerations } = podInfo;
  if (nodeName !== node.name || !matchesNodeAffinity(podInfo, node)) return 'forbidden';
  if (!untolerated(tolerations, node.taints)) return 'required';
  const noExecute = node.taints.filter(({ effect }) => effect === 'NoExecute');
  return untolerated(tolerations, noExecute) ? 'forbidden' : 'tolerated';
}
