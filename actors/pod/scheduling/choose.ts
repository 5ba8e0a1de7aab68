// Filters and ranks nodes for a pod, as a pure function of the pod and this host's snapshot. The ranking is only a
// proposal: the node accepts or refuses the pod, since only the node knows its reservations. The filters and scores,
// their order and weights, and the failure messages follow kube-scheduler.
import { hashOf } from '../../../messaging/identity.ts';
import { imageLocality } from './images.ts';
import { nodeAffinity, nodeName, preferredNodes } from './node-affinity.ts';
import { aheadOf, hasRulesWithNominated, withNominated } from './nominated.ts';
import type { Filter, Score } from './plugin.ts';
import { interPodAffinity, preferredPods } from './pod-affinity.ts';
import type { Refusal } from './refusals.ts';
import { balancedAllocation, leastAllocated, nodePorts, nodeResources } from './resources.ts';
import type { Candidate, Scene } from './scene.ts';
import { preferredSpread, topologySpread } from './spread.ts';
import { nodeUnschedulable, softTaints, taintToleration } from './taints.ts';
import { volumePlaces } from './volumes.ts';
import type { Wanted } from './wanted.ts';

/** Filters run in this order. The first one that rejects a node gives the reason. */
export const FILTERS: Readonly<Record<string, Filter>> = {
  NodeUnschedulable: nodeUnschedulable,
  TaintToleration: taintToleration,
  NodeAffinity: nodeAffinity,
  NodePorts: nodePorts,
  NodeResourcesFit: nodeResources,
  VolumeBinding: volumePlaces,
  PodTopologySpread: topologySpread,
  InterPodAffinity: interPodAffinity,
};

export const SCORES: Readonly<Record<string, { readonly weight: number; readonly score: Score }>> = {
  TaintToleration: { weight: 3, score: softTaints },
  NodeAffinity: { weight: 2, score: preferredNodes },
  NodeResourcesFit: { weight: 1, score: leastAllocated },
  PodTopologySpread: { weight: 2, score: preferredSpread },
  InterPodAffinity: { weight: 2, score: preferredPods },
  NodeResourcesBalancedAllocation: { weight: 1, score: balancedAllocation },
  ImageLocality: { weight: 1, score: imageLocality },
};

const SAMPLE_NODES = 100;
const ALL_FILTERS = Object.values(FILTERS);
const RULE_FILTERS = [volumePlaces, topologySpread, interPodAffinity];
const ALL_SCORES = Object.values(SCORES);

/** A feasible node and its score. */
export interface Fitting {
  readonly node: Candidate;
  readonly score: number;
}

export interface Choice {
  /** The highest-scoring feasible nodes, best first. */
  readonly ranked: readonly Fitting[];
  /** All feasible nodes, unordered. */
  readonly fitting: readonly Candidate[];
  /** By node name: why each other node was filtered out. */
  readonly refused: ReadonlyMap<string, Refusal>;
}

/** `limit` is the maximum number of ranked nodes to return. */
export function choose(pod: Wanted, scene: Scene, most = Number.POSITIVE_INFINITY): Choice {
  const refusalOf = refuser(pod, scene);
  const fitting: Candidate[] = [];
  const refused = new Map<string, Refusal>();
  for (const node of scene.nodes) {
    const refusal = refusalOf(node);
    if (refusal === undefined) fitting.push(node);
    else refused.set(node.name, refusal);
  }
  const scored = most < SAMPLE_NODES ? sampleOf(pod, fitting) : fitting;
  return { ranked: bestOf(pod, scene, scored, most), fitting, refused };
}

/**
 * Like kube-scheduler, scores only a sample of a large cluster. All nodes are scored for a pod with node preferences.
 */
function sampleOf(pod: Wanted, nodes: readonly Candidate[]): readonly Candidate[] {
  const hasPreferences = pod.nodeAffinity || pod.rules || pod.nominated || pod.spread.length > 0;
  if (hasPreferences || nodes.length <= 2 * SAMPLE_NODES) return nodes;
  const lot = hashOf(pod.uid);
  const below = (2 ** 32 * SAMPLE_NODES) / nodes.length;
  const sample = nodes.filter((node) => tieOf(lot, node) < below);
  return sample.length < SAMPLE_NODES / 2 ? nodes : sample;
}

type Check = (node: Candidate) => Refusal | undefined;

/**
 * Returns a check that reports why the pod cannot be bound to a node now. As in kube-scheduler, the pod must fit both
 * with and without the nominated pods ahead of it. A pod that sets `nodeName` is checked only against that name.
 */
export function refuser(pod: Wanted, scene: Scene): Check {
  const named = nodeName(pod, scene);
  if (named) return named;
  const now = checkOf(ALL_FILTERS, pod, scene);
  if (!hasRulesWithNominated(pod, scene)) return now;
  const [own, other] = [pod.nominated, undefined].map((node) =>
    checkOf(RULE_FILTERS, pod, laterScene(pod, scene, node)),
  );
  return (node) => now(node) ?? (node.name === pod.nominated ? own : other)!(node);
}

/**
 * Returns a check that reports why the pod will not fit on its nominated node once the nominated pods ahead of it are
 * bound.
 */
export function nominationRefuser(pod: Wanted, scene: Scene): Check {
  const later = hasRulesWithNominated(pod, scene) ? laterScene(pod, scene, pod.nominated) : scene;
  return checkOf(ALL_FILTERS, pod, later);
}

function laterScene(pod: Wanted, scene: Scene, node: string | undefined): Scene {
  return withNominated(scene, aheadOf(pod, scene, node, scene.allNominated()));
}

function checkOf(filters: readonly Filter[], pod: Wanted, scene: Scene): Check {
  const checks = filters.map((filter) => filter(pod, scene)).filter((check) => check !== undefined);
  return (node) => {
    for (let index = 0; index < checks.length; index += 1) {
      const refusal = checks[index]!(node);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  };
}

/** Selects the top nodes in one pass instead of sorting all of them. */
function bestOf(pod: Wanted, scene: Scene, nodes: readonly Candidate[], most: number): readonly Fitting[] {
  const totals = totalsOf(pod, scene, nodes);
  const lot = hashOf(pod.uid);
  const isBetter = (left: number, right: number) => {
    if (totals[left] !== totals[right]) return totals[left]! > totals[right]!;
    return tieOf(lot, nodes[left]!) < tieOf(lot, nodes[right]!);
  };
  const picked: number[] = [];
  for (let index = 0; index < nodes.length; index += 1) {
    let rank = picked.length;
    while (rank > 0 && isBetter(index, picked[rank - 1]!)) rank -= 1;
    if (rank >= most) continue;
    picked.splice(rank, 0, index);
    if (picked.length > most) picked.pop();
  }
  const best = picked.map((index): Fitting => ({ node: nodes[index]!, score: totals[index]! }));
  if (pod.nominated === undefined) return best;
  const nominated = nodes.findIndex(({ name }) => name === pod.nominated);
  if (nominated < 0) return best;
  const first = { node: nodes[nominated]!, score: totals[nominated]! };
  return [first, ...best.filter(({ node }) => node !== first.node)].slice(0, most);
}

const tieOf = (lot: number, node: Candidate) => Math.imul(lot ^ node.lot, 0x9e3779b1) >>> 0;

function totalsOf(pod: Wanted, scene: Scene, nodes: readonly Candidate[]): Float64Array {
  const totals = new Float64Array(nodes.length);
  if (nodes.length === 0) return totals;
  for (const { weight, score } of ALL_SCORES) {
    const scores = score(pod, scene, nodes);
    if (scores === undefined) continue;
    for (let index = 0; index < totals.length; index += 1) totals[index]! += weight * scores[index]!;
  }
  return totals;
}

/** Returns the weighted score of each plugin for each node, for display. */
export function scoreParts(
  pod: Wanted,
  scene: Scene,
  nodes: readonly Candidate[],
): ReadonlyMap<string, Readonly<Record<string, number>>> {
  const parts = new Map<string, Record<string, number>>(nodes.map(({ name }) => [name, {}]));
  for (const [name, { weight, score }] of Object.entries(SCORES)) {
    const scores = score(pod, scene, nodes);
    if (scores)
      for (const [index, node] of nodes.entries()) parts.get(node.name)![name] = weight * scores[index]!;
  }
  return parts;
}
