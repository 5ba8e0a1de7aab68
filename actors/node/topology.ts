// Where a node is, in the words of its CSI drivers: labels of its object, by which the drivers' volumes ask for nodes.
// A label that is there already stands, and what a node may not say of itself no driver says for it. Pure.
import { labelValueErrors, qualifiedNameErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { mayLabel } from '../access/node-authorizer/own-node.ts';

/** The same object when that is nothing new. */
export function withTopology(node: KubeObject, topology: Readonly<Record<string, string>> = {}): KubeObject {
  const { labels = {} } = node.metadata ?? {};
  const added = Object.entries(topology).filter(
    ([key, value]) => labels[key] === undefined && mayLabel(key) && isLabel(key, value),
  );
  if (added.length === 0) return node;
  return { ...node, metadata: { ...node.metadata, labels: { ...labels, ...Object.fromEntries(added) } } };
}

const isLabel = (key: string, value: string) =>
  qualifiedNameErrors(key).length + labelValueErrors(value).length === 0;
