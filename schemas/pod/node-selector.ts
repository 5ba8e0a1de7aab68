// Matches a NodeSelector against a node. Pods and PersistentVolumes both use it for node affinity.
import type { NodeSelector, NodeSelectorRequirement, NodeSelectorTerm } from './affinity.ts';

interface LabeledNode {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** True when the node matches any of the selector's terms. */
export function matchesNodeSelector({ nodeSelectorTerms }: NodeSelector, node: LabeledNode): boolean {
  return nodeSelectorTerms.some((term) => matchesTerm(term, node));
}

/** An empty term matches no node. */
export function matchesTerm(
  { matchExpressions = [], matchFields = [] }: NodeSelectorTerm,
  node: LabeledNode,
): boolean {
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
