// Anti-affinity between pods on one node, in a form that is sent with an offer. Only the node knows its reservations,
// so it uses this to avoid accepting two pods that conflict. Pure.

import { type Pod, podSpecOf } from '../../../schemas/pod/kind.ts';
import type { RepelledPods } from '../../../schemas/protocols/node.ts';
import { matches, type Requirement } from '../../../schemas/selector.ts';
import { type AffinityRules, compileAffinityRules } from './affinity-rules.ts';
import type { Labels } from './pod-set.ts';

export const ANTI_AFFINITY_MISMATCH = "node(s) didn't match pod anti-affinity rules";

/** The fields of a pod that the node's anti-affinity check needs. `repels` holds its required anti-affinity terms. */
export interface ColocatedPod {
  readonly namespace: string;
  readonly labels: Labels;
  readonly repels: readonly RepelledPods[];
}

/** True when the anti-affinity of either pod selects the other. */
export function hasAntiAffinityConflict(one: ColocatedPod, other: ColocatedPod): boolean {
  return isSelectedBy(one.repels, other) || isSelectedBy(other.repels, one);
}

function isSelectedBy(terms: readonly RepelledPods[], { namespace, labels }: ColocatedPod): boolean {
  return terms.some(
    ({ namespaces, requirements }) =>
      namespaces.includes(namespace) &&
      matches({ requirements: requirements as readonly Requirement[] }, labels),
  );
}

/**
 * Returns the pod's anti-affinity terms that apply on a node with these labels: those whose topology key the node has.
 * `namespacesOf` resolves a term's namespace selector.
 */
export function antiAffinityOnNode(
  affinityRules: AffinityRules | undefined,
  labels: Labels,
  namespacesOf: (term: AffinityRules['requiredAntiTerms'][number]) => readonly string[],
): RepelledPods[] {
  if (!affinityRules) return [];
  return affinityRules.requiredAntiTerms
    .filter(({ topologyKey }) => Object.hasOwn(labels, topologyKey))
    .flatMap((term) => {
      const namespaces = [...new Set([...term.set.namespaces, ...namespacesOf(term)])];
      return term.set.selectors
        .filter(({ nothing }) => nothing !== true)
        .map(({ requirements }) => ({
          namespaces,
          requirements: requirements.map((requirement) => ({
            ...requirement,
            values: [...requirement.values],
          })),
        }));
    });
}

const HOSTNAME = 'kubernetes.io/hostname';

/** Uses only the pod's own spec. Namespace selectors are ignored, since only hosts can resolve them. */
export function toColocatedPod(pod: Pod): ColocatedPod {
  const { namespace = '', labels = {} } = pod.metadata;
  const affinityRules = compileAffinityRules(podSpecOf(pod), { namespace, labels });
  return { namespace, labels, repels: antiAffinityOnNode(affinityRules, { [HOSTNAME]: '' }, () => []) };
}
