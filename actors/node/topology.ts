// Adds the topology labels of a node's CSI drivers to the Node, where volumes' node affinity matches them. Existing
// labels are not overwritten, and labels that the node may not set itself are ignored. Pure.
import { labelValueErrors, qualifiedNameErrors } from '../../schemas/names.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { isAllowedNodeLabel } from '../access/node-authorizer/own-node.ts';

/** Returns the same object if nothing changed. */
export function withTopology(node: KubeObject, topology: Readonly<Record<string, string>> = {}): KubeObject {
  const { labels = {} } = node.metadata ?? {};
  const added = Object.entries(topology).filter(
    ([key, value]) => labels[key] === undefined && isAllowedNodeLabel(key) && isLabel(key, value),
  );
  if (added.length === 0) return node;
  return { ...node, metadata: { ...node.metadata, labels: { ...labels, ...Object.fromEntries(added) } } };
}

const isLabel = (key: string, value: string) =>
  qualifiedNameErrors(key).length + labelValueErrors(value).length === 0;
