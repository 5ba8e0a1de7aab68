// Which provisioners of volumes a node serves, and where their volumes can be used, where claims and users read it:
// annotations of its object. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { PROVISIONERS, TOPOLOGY_KEYS } from '../../schemas/protocols/volume.ts';

export interface Serving {
  readonly provisioners?: readonly string[];
  readonly topologyKeys?: Readonly<Record<string, readonly string[]>>;
}

/** The node with what its agent says; the same object when it says nothing new. */
export function withProvisioners(node: KubeObject, { provisioners, topologyKeys }: Serving): KubeObject {
  const keys = topologyKeys && JSON.stringify(topologyKeys);
  const named = annotated(node, PROVISIONERS, provisioners?.join(','));
  return annotated(named, TOPOLOGY_KEYS, keys === '{}' ? '' : keys);
}

/** Undefined: nothing is said. Empty: it is to have none. */
function annotated(node: KubeObject, name: string, text: string | undefined): KubeObject {
  const { annotations = {} } = node.metadata ?? {};
  if (text === undefined || (annotations[name] ?? '') === text) return node;
  const { [name]: _before, ...others } = annotations;
  const next = text === '' ? others : { ...others, [name]: text };
  return { ...node, metadata: { ...node.metadata, annotations: next } };
}
