// The InterPodAffinity filter and score: the pod's own affinity and anti-affinity, and that of existing pods. Existing
// pods are evaluated in groups that share the same rules, not one by one. Pure.
import { type Filter, type Score, stretched } from './plugin.ts';
import { intersection, selects, settledOf } from './pod-set.ts';
import { wontTake } from './refusals.ts';
import type { Term, WeightedTerm } from './rules.ts';
import type { Candidate, Scene } from './scene.ts';
import type { Wanted } from './wanted.ts';

const NOT_NEAR = "node(s) didn't match pod affinity rules";
const TOO_NEAR = "node(s) didn't match pod anti-affinity rules";
const UNWELCOME = "node(s) didn't satisfy existing pods anti-affinity rules";

/** Pod counts by topology domain, such as a zone or a host. Nodes without the topology label belong to no domain. */
export type Places = Map<string, number>;

export function labelValue({ labels }: Candidate, key: string): string | undefined {
  return Object.hasOwn(labels, key) ? labels[key] : undefined;
}

/** Sums pod counts per node into counts per topology domain. */
function placesOf(scene: Scene, topologyKey: string, counts: ReadonlyMap<string, number>): Places {
  const places: Places = new Map();
  if (counts.size === 0) return places;
  for (const node of scene.nodes) {
    const count = counts.get(node.name);
    const place = count ? labelValue(node, topologyKey) : undefined;
    if (place !== undefined) places.set(place, (places.get(place) ?? 0) + count!);
  }
  return places;
}

const has = (places: Places, place: string | undefined) =>
  place !== undefined && (places.get(place) ?? 0) > 0;

export const interPodAffinity: Filter = (pod, scene) => {
  const checks = [attraction(pod, scene), repulsion(pod, scene), welcome(pod, scene)].filter(
    (check) => check !== undefined,
  );
  if (checks.length === 0) return undefined;
  return (node) => {
    for (const check of checks) {
      const refusal = check(node);
      if (refusal) return refusal;
    }
    return undefined;
  };
};

/** Required affinity. If no pod matches yet and the pod matches its own terms, any domain is allowed. */
const attraction: Filter = ({ rules, ...pod }, scene) => {
  if (!rules || rules.attracts.length === 0) return undefined;
  const set = intersection(rules.attracts.map((term) => term.set))!;
  // Pods whose binding is not verified yet count only if no verified pod matches.
  const settled = scene.count(settledOf(set));
  const counts = settled.size > 0 ? settled : scene.count(set);
  const places = rules.attracts.map(({ topologyKey }) => placesOf(scene, topologyKey, counts));
  const isAlone = places.every((place) => ![...place.values()].some((count) => count > 0));
  const mayBegin = isAlone && selects(set, pod, (name) => scene.namespaceLabels(name));
  return (node) => {
    const isNear = rules.attracts.every(({ topologyKey }, index) => {
      const place = labelValue(node, topologyKey);
      return place !== undefined && (mayBegin || has(places[index]!, place));
    });
    return isNear ? undefined : wontTake(NOT_NEAR);
  };
};

const repulsion: Filter = ({ rules }, scene) => {
  if (!rules || rules.repels.length === 0) return undefined;
  const taken = rules.repels.map(({ topologyKey, set }) => ({
    topologyKey,
    places: placesOf(scene, topologyKey, scene.count(set)),
  }));
  if (taken.every(({ places }) => places.size === 0)) return undefined;
  return (node) =>
    taken.some(({ topologyKey, places }) => has(places, labelValue(node, topologyKey)))
      ? { ...wontTake(TOO_NEAR), isFull: true }
      : undefined;
};

/** Required anti-affinity of existing pods that selects this pod. */
const welcome: Filter = (pod, scene) => {
  const taken: { topologyKey: string; places: Places }[] = [];
  for (const ruled of scene.ruled()) {
    for (const { topologyKey } of aboutPod(ruled.rules.repels, pod, scene)) {
      const places = placesOf(scene, topologyKey, ruled.nodes);
      if (places.size > 0) taken.push({ topologyKey, places });
    }
  }
  if (taken.length === 0) return undefined;
  return (node) =>
    taken.some(({ topologyKey, places }) => has(places, labelValue(node, topologyKey)))
      ? { ...wontTake(UNWELCOME), isFull: true }
      : undefined;
};

function aboutPod<T extends Term>(terms: readonly T[], pod: Wanted, scene: Scene): readonly T[] {
  if (terms.length === 0) return terms;
  return terms.filter(({ set }) => selects(set, pod, (name) => scene.namespaceLabels(name)));
}

/**
 * Scores the pod's preferred terms, and the preferred terms of existing pods that select it. An existing pod's required
 * affinity for this pod counts with weight 1.
 */
export const preferredPods: Score = (pod, scene, nodes) => {
  const wishes: { topologyKey: string; places: Places; weight: number }[] = [];
  const wish = ({ topologyKey, weight }: Omit<WeightedTerm, 'set'>, counts: ReadonlyMap<string, number>) => {
    const places = placesOf(scene, topologyKey, counts);
    if (places.size > 0) wishes.push({ topologyKey, places, weight });
  };
  for (const term of pod.rules?.prefers ?? []) wish(term, scene.count(term.set));
  for (const { rules, nodes: where } of scene.ruled()) {
    for (const term of aboutPod(rules.prefers, pod, scene)) wish(term, where);
    for (const { topologyKey } of aboutPod(rules.attracts, pod, scene))
      wish({ topologyKey, weight: 1 }, where);
  }
  if (wishes.length === 0) return undefined;
  return stretchedSums(nodes, wishes);
};

function stretchedSums(
  nodes: readonly Candidate[],
  wishes: readonly { topologyKey: string; places: Places; weight: number }[],
): readonly number[] | undefined {
  return stretched(
    nodes.map((node) =>
      wishes.reduce((sum, { topologyKey, places, weight }) => {
        const place = labelValue(node, topologyKey);
        return place === undefined ? sum : sum + weight * (places.get(place) ?? 0);
      }, 0),
    ),
  );
}
