// Builds a DaemonSet's pod for a node, and decides which nodes should run one, by Kubernetes' rules. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { Toleration } from '../../../schemas/pod/affinity.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { DaemonSet } from '../../../schemas/workload/daemon-set.ts';
import { isAskedFor } from '../../pod/scheduling/node-affinity.ts';
import type { Candidate } from '../../pod/scheduling/scene.ts';
import { untolerated } from '../../pod/scheduling/taints.ts';
import { type Wanted, wantedOf } from '../../pod/scheduling/wanted.ts';
import { podOf } from '../pods.ts';
import type { Fit } from '../revisioned-set/events.ts';
import { hashLabel } from '../revisioned-set/hash.ts';

const borne = (key: string, effect: 'NoSchedule' | 'NoExecute'): Toleration => {
  return { key: `node.kubernetes.io/${key}`, operator: 'Exists', effect };
};

/** Default tolerations, so that node conditions neither block nor evict daemon pods. */
const BORNE: readonly Toleration[] = [
  borne('not-ready', 'NoExecute'),
  borne('unreachable', 'NoExecute'),
  borne('disk-pressure', 'NoSchedule'),
  borne('memory-pressure', 'NoSchedule'),
  borne('pid-pressure', 'NoSchedule'),
  borne('unschedulable', 'NoSchedule'),
];
const BORNE_ON_ITS_NETWORK = borne('network-unavailable', 'NoSchedule');

function tolerationsOf({ tolerations = [], hostNetwork }: PodSpec): Toleration[] {
  const all = hostNetwork ? [...BORNE, BORNE_ON_ITS_NETWORK] : BORNE;
  const isNew = ({ key, effect }: Toleration) =>
    !tolerations.some((one) => one.key === key && one.effect === effect && one.operator === 'Exists');
  return [...tolerations, ...all.filter(isNew)];
}

/** Builds the pod with a required affinity for its node. It is then scheduled like any other pod. */
export function podOn(set: DaemonSet, name: string, node: string): KubeObject {
  const { template } = set.spec!;
  const { affinity = {} } = template.spec;
  const isThatNode = { key: 'metadata.name', operator: 'In', values: [node] };
  const only = { nodeSelectorTerms: [{ matchFields: [isThatNode] }] };
  const nodeAffinity = { ...affinity.nodeAffinity, requiredDuringSchedulingIgnoredDuringExecution: only };
  const pod = podOf(set as KubeObject, name, template, hashLabel(set as KubeObject));
  const tolerations = tolerationsOf(template.spec);
  return { ...pod, spec: { ...pod.spec, affinity: { ...affinity, nodeAffinity }, tolerations } };
}

/** Returns the scheduling constraints of the DaemonSet's pod template. */
export function wantedBy({ metadata, spec }: DaemonSet): Wanted {
  const { spec: pod } = spec!.template;
  const { namespace } = metadata;
  const all = { ...pod, tolerations: tolerationsOf(pod) };
  return wantedOf({ apiVersion: 'v1', kind: 'Pod', metadata: { name: '', namespace }, spec: all });
}

/** An untolerated NoSchedule taint blocks new pods but keeps existing ones. */
export function fitOf(wanted: Wanted, node: Candidate): Fit {
  const { nodeName = node.name, tolerations } = wanted;
  if (nodeName !== node.name || !isAskedFor(wanted, node)) return 'bars';
  if (!untolerated(tolerations, node.taints)) return 'runs';
  const expelling = node.taints.filter(({ effect }) => effect === 'NoExecute');
  return untolerated(tolerations, expelling) ? 'bars' : 'keeps';
}
