// The PodTopologySpread filter and score: enforces `maxSkew`, and prefers the domains with the fewest matching pods.
// Pure.

import type { TopologySpreadConstraint } from '../../../schemas/pod/affinity.ts';
import { defaultSpread } from './default-spread.ts';
import { matchesNodeAffinity } from './node-affinity.ts';
import { type Filter, normalizeScores, type Score } from './plugin.ts';
import { type DomainCounts, labelValue } from './pod-affinity.ts';
import type { PodInfo, SpreadConstraint } from './pod-info.ts';
import { compileLabelSelector, type Labels, podSet, selects, withLabelKeys } from './pod-set.ts';
import { unresolvable } from './refusals.ts';
import type { Candidate, SchedulerSnapshot } from './scheduler-snapshot.ts';
import { untolerated } from './taints.ts';

const SPREAD_MISMATCH = "node(s) didn't match pod topology spread constraints";
const MISSING_LABEL = `${SPREAD_MISMATCH} (missing required label)`;

export function compileSpreadConstraints(
  constraints: readonly TopologySpreadConstraint[],
  owner: { readonly namespace: string; readonly labels: Labels },
): readonly SpreadConstraint[] {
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
      selectors: [withLabelKeys(compileLabelSelector(constraint.labelSelector), constraint, owner.labels)],
      excludeTerminating: true,
    }),
  }));
}

/** True when the pods of this node count for the constraint. */
function isCounted(
  pod: PodInfo,
  { honorsAffinity, honorsTaints }: SpreadConstraint,
  node: Candidate,
): boolean {
  if (honorsAffinity && !matchesNodeAffinity(pod, node)) return false;
  return !honorsTaints || untolerated(pod.tolerations, node.taints) === undefined;
}

/** Counts the matching pods in each domain of the constraint. An eligible domain without any has the count 0. */
function countByDomain(
  pod: PodInfo,
  snapshot: SchedulerSnapshot,
  constraint: SpreadConstraint,
  all: readonly SpreadConstraint[],
): DomainCounts {
  const counts = snapshot.count(constraint.set);
  const domains: DomainCounts = new Map();
  for (const node of snapshot.nodes) {
    if (!all.every(({ topologyKey }) => labelValue(node, topologyKey) !== undefined)) continue;
    if (!isCounted(pod, constraint, node)) continue;
    const domain = labelValue(node, constraint.topologyKey)!;
    domains.set(domain, (domains.get(domain) ?? 0) + (counts.get(node.name) ?? 0));
  }
  return domains;
}

export const topologySpread: Filter = (pod, snapshot) => {
  const required = pod.spreadConstraints.filter(({ isRequired }) => isRequired);
  if (required.length === 0) return undefined;
  const prepared = required.map((constraint) => {
    const domains = countByDomain(pod, snapshot, constraint, required);
    const minCount = domains.size < constraint.minDomains ? 0 : Math.min(...domains.values());
    const selfCount = selects(constraint.set, pod, (name) => snapshot.namespaceLabels(name)) ? 1 : 0;
    return { ...constraint, domains, minCount, selfCount };
  });
  return (node) => {
    if (required.some(({ topologyKey }) => labelValue(node, topologyKey) === undefined))
      return unresolvable(MISSING_LABEL);
    const exceedsMaxSkew = prepared.some(({ topologyKey, domains, minCount, selfCount, maxSkew }) => {
      const count = domains.get(labelValue(node, topologyKey)!) ?? 0;
      return count + selfCount - minCount > maxSkew;
    });
    return exceedsMaxSkew ? { ...unresolvable(SPREAD_MISMATCH), isResolvable: true } : undefined;
  };
};

/** Prefers nodes whose domains have fewer matching pods. A constraint with few domains weighs less. */
export const preferredSpread: Score = (pod, snapshot, nodes) => {
  if (pod.spreadConstraints.length === 0) return defaultSpread(pod, snapshot, nodes);
  const preferred = pod.spreadConstraints.filter(({ isRequired }) => !isRequired);
  if (preferred.length === 0) return undefined;
  const prepared = preferred.map((constraint) => {
    const domains = countByDomain(pod, snapshot, constraint, preferred);
    return { ...constraint, domains, weight: Math.log(domains.size + 2) };
  });
  const hasTopologyLabels = (node: Candidate) =>
    preferred.every(({ topologyKey }) => labelValue(node, topologyKey) !== undefined);
  const sums = nodes.map((node) =>
    hasTopologyLabels(node)
      ? prepared.reduce((sum, { topologyKey, domains, weight, maxSkew }) => {
          const count = domains.get(labelValue(node, topologyKey)!) ?? 0;
          return sum + count * weight + (maxSkew - 1);
        }, 0)
      : undefined,
  );
  const max = Math.max(0, ...sums.map((sum) => sum ?? 0));
  // Nodes without the topology label get the lowest score.
  return normalizeScores(sums.map((sum) => (sum === undefined ? 0 : max - sum)));
};
