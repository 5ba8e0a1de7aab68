// Which nodes a pod asks for: by name, by labels, by required and preferred node affinity. Pure.
import type {
  NodeSelector,
  NodeSelectorRequirement,
  NodeSelectorTerm,
} from '../../../schemas/pod/affinity.ts';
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

/** True when the node has what the pod's selector and required affinity ask for. */
export function isAskedFor({ nodeSelector, nodeAffinity: affinity }: Wanted, node: Candidate): boolean {
  for (const key in nodeSelector) if (node.labels[key] !== nodeSelector[key]) return false;
  const required = affinity?.requiredDuringSchedulingIgnoredDuringExecution;
  return !required || isSelectedBy(required, node);
}

type Located = Pick<Candidate, 'name' | 'labels'>;

/** True when one of the selector's terms holds for the node. */
export function isSelectedBy({ nodeSelectorTerms }: NodeSelector, node: Located): boolean {
  return nodeSelectorTerms.some((term) => matchesTerm(term, node));
}

/** A term that asks for nothing matches no node. */
function matchesTerm({ matchExpressions = [], matchFields = [] }: NodeSelectorTerm, node: Located): boolean {
  if (matchExpressions.length + matchFields.length === 0) return false;
  const fields = { 'metadata.name': node.name };
  return (
    matchExpressions.every((requirement) => holds(requirement, node.labels)) &&
    matchFields.every((requirement) => holds(requirement, fields))
  );
}

const INTEGER = /^[+-]?\d{1,19}$/;

function holds(
  { key, operator, values = [] }: NodeSelectorRequirement,
  labels: Readonly<Record<string, string>>,
): boolean {
  const value = Object.hasOwn(labels, key) ? labels[key] : undefined;
  switch (operator) {
    case 'In':
      return value !== undefined && values.includes(value);
    case 'NotIn':
      return value === undefined || !values.includes(value);
    case 'Exists':
      return value !== undefined;
    case 'DoesNotExist':
      return value === undefined;
    case 'Gt':
    case 'Lt': {
      const [bound = ''] = values;
      if (value === undefined || !INTEGER.test(value) || !INTEGER.test(bound)) return false;
      return operator === 'Gt' ? BigInt(value) > BigInt(bound) : BigInt(value) < BigInt(bound);
    }
    default:
      return false;
  }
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
