// Filters and scores nodes by `nodeName`, `nodeSelector`, and required and preferred node affinity. Pure.
import { isSelectedBy, matchesTerm } from '../../../schemas/pod/node-selector.ts';
import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { Filter, Score } from './plugin.ts';
import { wontTake } from './refusals.ts';
import type { Candidate } from './scene.ts';
import type { Wanted } from './wanted.ts';

export type NodeAffinity = NonNullable<NonNullable<PodSpec['affinity']>['nodeAffinity']>;

export const nodeName: Filter = (pod) => {
  if (!pod.nodeName) return undefined;
  return ({ name }) =>
    name === pod.nodeName ? undefined : wontTake("node(s) didn't match the requested node name");
};

export const nodeAffinity: Filter = (pod) => {
  if (!asksForNodes(pod)) return undefined;
  return (node) =>
    isAskedFor(pod, node) ? undefined : wontTake("node(s) didn't match Pod's node affinity/selector");
};

function asksForNodes({ nodeSelector, nodeAffinity: affinity }: Wanted): boolean {
  if (affinity?.requiredDuringSchedulingIgnoredDuringExecution) return true;
  for (const _key in nodeSelector) return true;
  return false;
}

/** True when the node matches the pod's `nodeSelector` and required node affinity. */
export function isAskedFor({ nodeSelector, nodeAffinity: affinity }: Wanted, node: Candidate): boolean {
  for (const key in nodeSelector) if (node.labels[key] !== nodeSelector[key]) return false;
  const required = affinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return !required || isSelectedBy(required, node);
}

export const preferredNodes: Score = ({ nodeAffinity: affinity }, _scene, nodes) => {
  const preferred = affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  if (preferred.length === 0) return undefined;
  const sums = nodes.map((node) =>
    preferred.reduce(
      (sum, { weight, preference }) => (matchesTerm(preference, node) ? sum + weight : sum),
      0,
    ),
  );
  const most = Math.max(...sums);
  return most === 0 ? undefined : sums.map((sum) => (100 * sum) / most);
};
