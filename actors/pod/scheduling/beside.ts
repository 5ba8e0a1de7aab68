// Pods side by side on one node: whom a pod repels there, in a form that travels with its offer, so that the
// node, which alone knows what it has promised, never promises to both of two pods of which one repels the
// other. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { RepelledPods } from '../../../schemas/protocols/node.ts';
import { matches, type Requirement } from '../../../schemas/selector.ts';
import { type PodRules, rulesOf } from './rules.ts';
import type { Labels } from './scene.ts';

export const TOO_NEAR = "node(s) didn't match pod anti-affinity rules";

/** A pod as its neighbours see it. */
export interface Beside {
  readonly namespace: string;
  readonly labels: Labels;
  readonly repels: readonly RepelledPods[];
}

/** True when one repels the other. */
export function standsAgainst(one: Beside, other: Beside): boolean {
  return isAmong(one.repels, other) || isAmong(other.repels, one);
}

function isAmong(repelled: readonly RepelledPods[], { namespace, labels }: Beside): boolean {
  return repelled.some(
    ({ namespaces, requirements }) =>
      namespaces.includes(namespace) &&
      matches({ requirements: requirements as readonly Requirement[] }, labels),
  );
}

/**
 * Whom the pod repels on a node with these labels: all that it repels in any place the node is in.
 * `namespacesOf` finds the namespaces that a term names by their labels.
 */
export function repelledOn(
  rules: PodRules | undefined,
  labels: Labels,
  namespacesOf: (term: PodRules['repels'][number]) => readonly string[],
): RepelledPods[] {
  if (!rules) return [];
  return rules.repels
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

/** As far as the pod itself tells: namespaces that a rule names by their labels are known to hosts alone. */
export function besideOf({ metadata, spec }: KubeObject): Beside {
  const { namespace = '', labels = {} } = metadata;
  const rules = rulesOf((spec ?? {}) as PodSpec, { namespace, labels });
  return { namespace, labels, repels: repelledOn(rules, { [HOSTNAME]: '' }, () => []) };
}
