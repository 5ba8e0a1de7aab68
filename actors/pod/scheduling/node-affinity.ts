// Filters and scores nodes by `nodeName`, `nodeSelector`, and required and preferred node affinity. Pure.
import { matchesNodeSelector, matchesTerm } from '../../../schemas/pod/node-selector.ts';
import type { Filter, Score } from './plugin.ts';
import type { PodInfo } from './pod-info.ts';
import { unresolvable } from './refusals.ts';
import type { Candidate } from './scheduler-snapshot.ts';

export const nodeName: Filter = (pod) => {
  if (!pod.nodeName) return undefined;
  return ({ name }) =>
    name === pod.nodeName ? undefined : unresolvable("node(s) didn't match the requested node name");
};

export const nodeAffinity: Filter = (pod) => {
  if (!hasNodeConstraints(pod)) return undefined;
  return (node) =>
    matchesNodeAffinity(pod, node)
      ? undefined
      : unresolvable("node(s) didn't match Pod's node affinity/selector");
};

function hasNodeConstraints({ nodeSelector, nodeAffinity: affinity }: PodInfo): boolean {
  if (affinity?.requiredDuringSchedulingIgnoredDuringExecution) return true;
  for (const _key in nodeSelector) return true;
  return false;
}

/** True when the node matches the pod's `nodeSelector` and required node affinity. */
export function matchesNodeAffinity(
  { nodeSelector, nodeAffinity: affinity }: PodInfo,
  node: Candidate,
): boolean {
  for (const key in nodeSelector) if (node.labels[key] !== nodeSelector[key]) return false;
  const required = affinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return !required || matchesNodeSelector(required, node);
}

export const preferredNodes: Score = ({ nodeAffinity: affinity }, _snapshot, nodes) => {
  const preferred = affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  if (preferred.length === 0) return undefined;
  const sums = nodes.map((node) =>
    preferred.reduce(
      (sum, { weight, preference }) => (matchesTerm(preference, node) ? sum + weight : sum),
      0,
    ),
  );
  const max = Math.max(...sums);
  return max === 0 ? undefined : sums.map((sum) => (100 * sum) / max);
};
