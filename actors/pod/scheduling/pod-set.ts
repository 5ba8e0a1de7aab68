// Which pods a rule is about: namespaces and labels, compiled once from a term of affinity or a constraint on
// spreading. A set has an id, so that whoever counts pods can keep the count for all that have the same rule.
// Pure.

import type { PodAffinityTerm } from '../../../schemas/pod/affinity.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import { matches, NOTHING, type Selector, selectorOf } from '../../../schemas/selector.ts';
import type { Labels } from './scene.ts';

/** A pod as rules about pods see it. */
export interface Located {
  readonly namespace: string;
  readonly labels: Labels;
  readonly isEnding: boolean;
  /** UID of the controller whose replicas are spread by default. */
  readonly replicaOwner?: string;
  /** Whether a pod that is bound will stay: see `bound-first.ts`. */
  readonly standing?: 'bound' | 'yielding' | 'settled';
}

export interface PodSet {
  readonly id: string;
  readonly namespaces: ReadonlySet<string>;
  /** More namespaces, by their labels. */
  readonly namespaceSelector: Selector | undefined;
  /** All must hold. */
  readonly selectors: readonly Selector[];
  /** Pods that are being deleted do not count. */
  readonly livingOnly: boolean;
  /** Pods that may yet leave again do not count. */
  readonly settledOnly: boolean;
}

/** Compiles what a selector object means; one that cannot be read selects nothing. */
export function compiled(object: LabelSelector | undefined): Selector {
  const selector = selectorOf(object);
  return selector._tag === 'Right' ? selector.right : NOTHING;
}

export function selects(set: PodSet, pod: Located, namespaceLabels: (namespace: string) => Labels): boolean {
  if (set.livingOnly && pod.isEnding) return false;
  if (set.settledOnly && pod.standing !== 'settled') return false;
  const { namespaces, namespaceSelector } = set;
  const isInside =
    namespaces.has(pod.namespace) ||
    (namespaceSelector !== undefined && matches(namespaceSelector, namespaceLabels(pod.namespace)));
  return isInside && set.selectors.every((selector) => matches(selector, pod.labels));
}

/** The pods a term of affinity is about, for the pod that has the term. */
export function setOfTerm(term: PodAffinityTerm, owner: { namespace: string; labels: Labels }): PodSet {
  const { namespaceSelector, namespaces = [], labelSelector } = term;
  const isOwn = namespaces.length === 0 && namespaceSelector === undefined;
  return podSet({
    namespaces: isOwn ? [owner.namespace] : namespaces,
    namespaceSelector: namespaceSelector && compiled(namespaceSelector),
    selectors: [narrowed(compiled(labelSelector), term, owner.labels)],
    livingOnly: false,
  });
}

/** Those that are in all of these sets. */
export function intersection(sets: readonly PodSet[]): PodSet | undefined {
  const [first, ...more] = sets;
  if (!first || more.length === 0) return first;
  const isAlike = more.every((set) => placeId(set) === placeId(first));
  // Kubernetes, too, asks one pod to match every term, whatever their namespaces.
  const namespaces = isAlike ? [...first.namespaces] : common(sets);
  return podSet({ ...first, namespaces, selectors: sets.flatMap(({ selectors }) => selectors) });
}

function common(sets: readonly PodSet[]): string[] {
  return [...sets[0]!.namespaces].filter((name) => sets.every(({ namespaces }) => namespaces.has(name)));
}

const placeId = ({ namespaces, namespaceSelector }: PodSet) =>
  JSON.stringify([[...namespaces].sort(), namespaceSelector ?? null]);

/** The selector, with the pod's own values of some labels asked for, or ruled out. */
export function narrowed(
  selector: Selector,
  keys: { readonly matchLabelKeys?: readonly string[]; readonly mismatchLabelKeys?: readonly string[] },
  labels: Labels,
): Selector {
  const { matchLabelKeys = [], mismatchLabelKeys = [] } = keys;
  if (selector.nothing || matchLabelKeys.length + mismatchLabelKeys.length === 0) return selector;
  const own = (wanted: readonly string[], operator: 'in' | 'notin') =>
    wanted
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

/** Those of them that will stay. */
export function settledOf(set: PodSet): PodSet {
  return { ...set, id: `${set.id} settled`, settledOnly: true };
}

export function podSet(parts: {
  readonly namespaces: Iterable<string>;
  readonly namespaceSelector: Selector | undefined;
  readonly selectors: readonly Selector[];
  readonly livingOnly: boolean;
}): PodSet {
  const { namespaceSelector, selectors, livingOnly } = parts;
  const namespaces = new Set(parts.namespaces);
  const id = JSON.stringify([[...namespaces].sort(), namespaceSelector ?? null, selectors, livingOnly]);
  return { id, namespaces, namespaceSelector, selectors, livingOnly, settledOnly: false };
}
