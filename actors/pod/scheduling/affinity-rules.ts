// Compiles a pod's required and preferred inter-pod affinity and anti-affinity. The result has an ID, so that pods from
// the same template can share it. Pure.
import type { PodAffinityTerm } from '../../../schemas/pod/affinity.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import { type Labels, type PodSet, setOfTerm } from './pod-set.ts';

export interface Term {
  readonly topologyKey: string;
  readonly set: PodSet;
}

export interface WeightedTerm extends Term {
  /** Negative for anti-affinity. */
  readonly weight: number;
}

export interface AffinityRules {
  readonly id: string;
  /** Required affinity: the node's domains must contain a pod that matches all of these terms. */
  readonly requiredTerms: readonly Term[];
  /** Required anti-affinity: the node's domains must contain no pod that matches any of these terms. */
  readonly requiredAntiTerms: readonly Term[];
  readonly preferredTerms: readonly WeightedTerm[];
}

type Owner = { readonly namespace: string; readonly labels: Labels };

/** Returns undefined for a pod without inter-pod affinity or anti-affinity. */
export function compileAffinityRules(
  spec: Pick<PodSpec, 'affinity'>,
  owner: Owner,
): AffinityRules | undefined {
  const { podAffinity: affinity, podAntiAffinity: antiAffinity } = spec.affinity ?? {};
  if (!affinity && !antiAffinity) return undefined;
  const compile = (term: PodAffinityTerm): Term => ({
    topologyKey: term.topologyKey,
    set: setOfTerm(term, owner),
  });
  const weigh = (
    terms: NonNullable<typeof affinity>['preferredDuringSchedulingIgnoredDuringExecution'],
    sign: 1 | -1,
  ) =>
    (terms ?? []).map(({ podAffinityTerm, weight }) => ({
      ...compile(podAffinityTerm),
      weight: sign * weight,
    }));
  const requiredTerms = (affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(compile);
  const requiredAntiTerms = (antiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(compile);
  const preferredTerms = [
    ...weigh(affinity?.preferredDuringSchedulingIgnoredDuringExecution, 1),
    ...weigh(antiAffinity?.preferredDuringSchedulingIgnoredDuringExecution, -1),
  ];
  if (requiredTerms.length + requiredAntiTerms.length + preferredTerms.length === 0) return undefined;
  const text = (terms: readonly (Term & { weight?: number })[]) =>
    terms.map(({ topologyKey, set, weight }) => [topologyKey, set.id, weight ?? 0]);
  return {
    id: JSON.stringify([text(requiredTerms), text(requiredAntiTerms), text(preferredTerms)]),
    requiredTerms,
    requiredAntiTerms,
    preferredTerms,
  };
}
