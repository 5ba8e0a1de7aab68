// Parses the fields that scheduling uses from a pod's object, so that no plugin parses them again. Pure.
import { type Pod, podSpecOf } from '../../../schemas/pod/kind.ts';
import { claimKey, podClaimsOf } from '../../volume/pod-claims.ts';
import { podRequestsOf } from '../requests.ts';
import { compileAffinityRules } from './affinity-rules.ts';
import { replicaOwnerOf } from './default-spread.ts';
import { fullImageName } from './images.ts';
import type { PodInfo } from './pod-info.ts';
import { compileSpreadConstraints } from './spread.ts';

export function podInfoOf(pod: Pod): PodInfo {
  const spec = podSpecOf(pod);
  const { uid = '', generation, namespace = '', labels = {}, deletionTimestamp } = pod.metadata;
  const owner = { namespace, labels };
  const { containers = [], initContainers = [], affinity, topologySpreadConstraints } = spec;
  const images = [...containers, ...initContainers].map(({ image }) => fullImageName(image ?? ''));
  const { nominatedNodeName } = pod.status ?? {};
  return {
    namespace,
    labels,
    uid,
    generation,
    replicaOwner: replicaOwnerOf(pod.metadata),
    isTerminating: deletionTimestamp !== undefined,
    priority: spec.priority ?? 0,
    nodeName: spec.nodeName,
    nodeSelector: spec.nodeSelector ?? {},
    nodeAffinity: affinity?.nodeAffinity,
    tolerations: spec.tolerations ?? [],
    requests: podRequestsOf(pod),
    affinityRules: affinity && compileAffinityRules(spec, owner),
    spreadConstraints: topologySpreadConstraints
      ? compileSpreadConstraints(topologySpreadConstraints, owner)
      : [],
    claims: podClaimsOf(pod).map(({ claim, template }) => ({
      key: claimKey(namespace, claim),
      name: claim,
      isEphemeral: template !== undefined,
    })),
    images,
    nominated: nominatedNodeName,
  };
}
