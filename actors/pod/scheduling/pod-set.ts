// The set of pods that an affinity term or topology spread constraint selects, compiled once from its namespaces and
// labels. Each set has an ID, so that pods with the same rule can share a cached count. Pure.

import type { PodAffinityTerm } from '../../../schemas/pod/affinity.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import { matches, NOTHING, type Selector, selectorOf } from '../../../schemas/selector.ts';

export type Labels = Readonly<Record<string, string>>;

/** The fields of a pod that affinity and spread rules match on. */
export interface SelectablePod {
  readonly namespace: string;
  readonly labels: Labels;
  readonly isTerminating: boolean;
  /** UID of the controller whose replicas are spread by default. */
  readonly replicaOwner?: string;
  /**
   * `bound`: the binding is not verified yet. `yielding`: the pod is being unbound. `settled`: the binding is verified.
   * See `binding-conflicts.ts`.
   */
  readonly bindingState?: 'bound' | 'yielding' | 'verified';
}

export interface PodSet {
  readonly id: string;
  readonly namespaces: ReadonlySet<string>;
  /** Selects additional namespaces by label. */
  readonly namespaceSelector: Selector | undefined;
  /** A pod must match all of these. */
  readonly selectors: readonly Selector[];
  /** Excludes terminating pods. */
  readonly excludeTerminating: boolean;
  /** Excludes pods whose binding is not verified yet. */
  readonly verifiedOnly: boolean;
}

/** Compiles a label selector. An invalid one selects nothing. */
export function compileLabelSelector(object: LabelSelector | undefined): Selector {
  const selector = selectorOf(object);
  return selector._tag === 'Right' ? selector.right : NOTHING;
}

export function selects(
  set: PodSet,
  pod: SelectablePod,
  namespaceLabels: (namespace: string) => Labels,
): boolean {
  if (set.excludeTerminating && pod.isTerminating) return false;
  if (set.verifiedOnly && pod.bindingState !== 'verified') return false;
  const { namespaces, namespaceSelector } = set;
  const isInNamespace =
    namespaces.has(pod.namespace) ||
    (namespaceSelector !== undefined && matches(namespaceSelector, namespaceLabels(pod.namespace)));
  return isInNamespace && set.selectors.every((selector) => matches(selector, pod.labels));
}

/** Returns the pods that an affinity term selects. `owner` is the pod that has the term. */
export function setOfTerm(term: PodAffinityTerm, owner: { namespace: string; labels: Labels }): PodSet {
  const { namespaceSelector, namespaces = [], labelSelector } = term;
  const usesOwnNamespace = namespaces.length === 0 && namespaceSelector === undefined;
  return podSet({
    namespaces: usesOwnNamespace ? [owner.namespace] : namespaces,
    namespaceSelector: namespaceSelector && compileLabelSelector(namespaceSelector),
    selectors: [withLabelKeys(compileLabelSelector(labelSelector), term, owner.labels)],
    excludeTerminating: false,
  });
}

/** Returns the set of pods that are in all of these sets. */
export function intersection(sets: readonly PodSet[]): PodSet | undefined {
  const [first, ...more] = sets;
  if (!first || more.length === 0) return first;
  const hasSameNamespaces = more.every((set) => namespacesId(set) === namespacesId(first));
  // As in Kubernetes, a single pod must match every term, even if the terms list different namespaces.
  const namespaces = hasSameNamespaces ? [...first.namespaces] : commonNamespaces(sets);
  return podSet({ ...first, namespaces, selectors: sets.flatMap(({ selectors }) => selectors) });
}

function commonNamespaces(sets: readonly PodSet[]): string[] {
  return [...sets[0]!.namespaces].filter((name) => sets.every(({ namespaces }) => namespaces.has(name)));
}

const namespacesId = ({ namespaces, namespaceSelector }: PodSet) =>
  JSON.stringify([[...namespaces].sort(), namespaceSelector ?? null]);

/**
 * Adds the requirements of `matchLabelKeys` and `mismatchLabelKeys` to the selector, using the pod's own label values.
 */
export function withLabelKeys(
  selector: Selector,
  keys: { readonly matchLabelKeys?: readonly string[]; readonly mismatchLabelKeys?: readonly string[] },
  labels: Labels,
): Selector {
  const { matchLabelKeys = [], mismatchLabelKeys = [] } = keys;
  if (selector.nothing || matchLabelKeys.length + mismatchLabelKeys.length === 0) return selector;
  const own = (labelKeys: readonly string[], operator: 'in' | 'notin') =>
    labelKeys
      .filter((key) => Object.hasOwn(labels, key))
      .map((key) => ({ key, operator, values: [labels[key]!] }));
  return {
    requirements: [
      ...selector.requirements,
      ...own(matchLabelKeys, 'in'),
      ...own(mismatchLabelKeys, 'notin'),
    ],
  };
}

/** Restricts a set to pods whose binding has been verified. */
export function onlyVerified(set: PodSet): PodSet {
  return { ...set, id: `${set.id} settled`, verifiedOnly: true };
}

export function podSet(parts: {
  readonly namespaces: Iterable<string>;
  readonly namespaceSelector: Selector | undefined;
  readonly selectors: readonly Selector[];
  readonly excludeTerminating: boolean;
}): PodSet {
  const { namespaceSelector, selectors, excludeTerminating } = parts;
  const namespaces = new Set(parts.namespaces);
  const id = JSON.stringify([
    [...namespaces].sort(),
    namespaceSelector ?? null,
    selectors,
    excludeTerminating,
  ]);
  return { id, namespaces, namespaceSelector, selectors, excludeTerminating, verifiedOnly: false };
}
