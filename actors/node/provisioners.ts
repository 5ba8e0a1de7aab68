// Annotates a Node with its volume provisioners and their topology keys, for claims and users to read. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { PROVISIONERS, TOPOLOGY_KEYS } from '../../schemas/protocols/volume.ts';

export interface ProvisionerReport {
  readonly provisioners?: readonly string[];
  readonly topologyKeys?: Readonly<Record<string, readonly string[]>>;
}

/** Applies the agent's report. Returns the same object if nothing changed. */
export function withProvisioners(
  node: KubeObject,
  { provisioners, topologyKeys }: ProvisionerReport,
): KubeObject {
  const keys = topologyKeys && JSON.stringify(topologyKeys);
  const named = withAnnotation(node, PROVISIONERS, provisioners?.join(','));
  return withAnnotation(named, TOPOLOGY_KEYS, keys === '{}' ? '' : keys);
}

/** An undefined `text` leaves the annotation unchanged, and an empty one removes it. */
function withAnnotation(node: KubeObject, name: string, text: string | undefined): KubeObject {
  const { annotations = {} } = node.metadata ?? {};
  if (text === undefined || (annotations[name] ?? '') === text) return node;
  const { [name]: _before, ...others } = annotations;
  const next = text === '' ? others : { ...others, [name]: text };
  return { ...node, metadata: { ...node.metadata, annotations: next } };
}
