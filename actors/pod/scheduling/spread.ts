// The PodTopologySpread filter and score: enforces `maxSkew`, and prefers the domains with the fewest matching pods.
// Pure.

import type { TopologySpreadConstraint } from '../../../schemas/pod/affinity.ts';
import { defaultSpread } from './default-spread.ts';
import { isAskedFor } from './node-affinity.ts';
import { type Filter, type Score, stretched } from './plugin.ts';
import { labelValue, type Places } from './pod-affinity.ts';
import { compiled, narrowed, type PodSet, podSet, selects } from './pod-set.ts';
import { wontTake } from './refusals.ts';
import type { Candidate, Labels, Scene } from './scene.ts';
import { untolerated } from './taints.ts';
import type { Wanted } from './wanted.ts';

const UNEVEN = "node(s) didn't match pod topology spread constraints";
const NOWHERE = `${UNEVEN} (missing required label)`;

export interface Constraint {
  readonly topologyKey: string;
  readonly maxSkew: number;
  readonly isRequired: boolean;
  readonly minDomains: number;
  readonly honorsAffinity: boolean;
  readonly honorsTaints: boolean;
  readonly set: PodSet;
}

export function constraintsOf(
  constraints: readonly TopologySpreadConstraint[],
  owner: { readonly namespace: string; readonly labels: Labels },
): readonly Constraint[] {
  return constraints.map((constraint) => ({
    topologyKey: constraint.topologyKey,
    maxSkew: constraint.maxSkew,
    isRequired: constraint.whenUnsatisfiable === 'DoNotSchedule',
    minDomains: constraint.minDomains ?? 1,
    honorsAffinity: constraint.nodeAffinityPolicy !== 'Ignore',
    honorsTaints: constraint.nodeTaintsPolicy === 'Honor',
    set: podSet({
      namespaces: [owner.namespace],
      namespaceSelector: undefined,
      selectors: [narrowed(compiled(constraint.labelSelector), constraint, owner.labels)],
      livingOnly: true,
    }),
  }));
}

/** True when the pods of this node count for the constraint. */
function isCounted(pod: Wanted, { honorsAffinity, honorsTaints }: Constraint, node: Candidate): boolean {
  if (honorsAffinity && !isAskedFor(pod, node)) return false;
  return !honorsTaints || untolerated(pod.tolerations, node.taints) === undefined;
}

/** Counts the matching pods in each domain of the constraint. An eligible domain without any has the count 0. */
function placesOf(pod: Wanted, scene: Scene, constraint: Constraint, all: readonly Constraint[]): Places {
  const counts = scene.count(constraint.set);
  const places: Places = new Map();
  for (const node of scene.nodes) {
    if (!all.every(({ topologyKey }) => labelValue(node, topologyKey) !== undefined)) continue;
    if (!isCounted(pod, constraint, node)) continue;
    const place = labelValue(node, constraint.topologyKey)!;
    places.set(place, (places.get(place) ?? 0) + (counts.get(node.name) ?? 0));
  }
  return places;
}

export const topologySpread: Filter = (pod, scene) => {
  const required = pod.spread.filter(({ isRequired }) => isRequired);
  if (required.length === 0) return undefined;
  const prepared = required.map((constraint) => {
    const places = placesOf(pod, scene, constraint, required);
    const least = places.size < constraint.minDomains ? 0 : Math.min(...places.values());
    const own = selects(constraint.set, pod, (name) => scene.namespaceLabels(name)) ? 1 : 0;
    return { ...constraint, places, least, own };
  });
  return (node) => {
    if (required.some(({ topologyKey }) => labelValue(node, topologyKey) === undefined))
      return wontTake(NOWHERE);
    const isUneven = prepared.some(({ topologyKey, places, least, own, maxSkew }) => {
      const there = places.get(labelValue(node, topologyKey)!) ?? 0;
      return there + own - least > maxSkew;
    });
    return isUneven ? { ...wontTake(UNEVEN), isFull: true } : undefined;
  };
};

/** Prefers nodes whose domains have fewer matching pods. A constraint with few domains weighs less. */
export const preferredSpread: Score = (pod, scene, nodes) => {
  if (pod.spread.length === 0) return defaultSpread(pod, scene, nodes);
  const preferred = pod.spread.filter(({ isRequired }) => !isRequired);
  if (preferred.length === 0) return undefined;
  const prepared = preferred.map((constraint) => {
    const places = placesOf(pod, scene, constraint, preferred);
    return { ...constraint, places, weight: Math.log(places.size + 2) };
  });
  const isSomewhere = (node: Candidate) =>
    preferred.every(({ topologyKey }) => labelValue(node, topologyKey) !== undefined);
  const sums = nodes.map((node) =>
    isSomewhere(node)
      ? prepared.reduce((sum, { topologyKey, places, weight, maxSkew }) => {
          const there = places.get(labelValue(node, topologyKey)!) ?? 0;
          return sum + there * weight + (maxSkew - 1);
        }, 0)
      : undefined,
  );
  const most = Math.max(0, ...sums.map((sum) => sum ?? 0));
  // Nodes without the topology label get the lowest score.
  return stretched(sums.map((sum) => (sum === undefined ? 0 : most - sum)));
};
