// A pod's rules about other pods, compiled: affinity and anti-affinity, required and preferred. Pods that
// were made from one template share them, so they have an id. Pure.
import type { PodAffinityTerm } from '../../../schemas/pod/affinity.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import { type PodSet, setOfTerm } from './pod-set.ts';
import type { Labels } from './scene.ts';

export interface Term {
  readonly topologyKey: string;
  readonly set: PodSet;
}

export interface WeightedTerm extends Term {
  /** Negative for what the pod would rather not be near. */
  readonly weight: number;
}

export interface PodRules {
  readonly id: string;
  /** Each place must have a pod that is in all of these sets… */
  readonly attracts: readonly Term[];
  /** …and none that is in one of these. */
  readonly repels: readonly Term[];
  readonly prefers: readonly WeightedTerm[];
}

type Owner = { readonly namespace: string; readonly labels: Labels };

/** Undefined for a pod that has none. */
export function rulesOf(spec: Pick<PodSpec, 'affinity'>, owner: Owner): PodRules | undefined {
  const { podAffinity: near, podAntiAffinity: far } = spec.affinity ?? {};
  if (!near && !far) return undefined;
  const compile = (term: PodAffinityTerm): Term => ({
    topologyKey: term.topologyKey,
    set: setOfTerm(term, owner),
  });
  const weigh = (
    terms: NonNullable<typeof near>['preferredDuringSchedulingIgnoredDuringExecution'],
    sign: 1 | -1,
  ) =>
    (terms ?? []).map(({ podAffinityTerm, weight }) => ({
      ...compile(podAffinityTerm),
      weight: sign * weight,
    }));
  const attracts = (near?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(compile);
  const repels = (far?.requiredDuringSchedulingIgnoredDuringExecution ?? []).map(compile);
  const prefers = [
    ...weigh(near?.preferredDuringSchedulingIgnoredDuringExecution, 1),
    ...weigh(far?.preferredDuringSchedulingIgnoredDuringExecution, -1),
  ];
  if (attracts.length + repels.length + prefers.length === 0) return undefined;
  const text = (terms: readonly (Term & { weight?: number })[]) =>
    terms.map(({ topologyKey, set, weight }) => [topologyKey, set.id, weight ?? 0]);
  return { id: JSON.stringify([text(attracts), text(repels), text(prefers)]), attracts, repels, prefers };
}
