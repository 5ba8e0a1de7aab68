// Computes the topology in which a node's provisioned volumes are accessible. Nodes with the same topology can see each
// other's volumes. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { TOPOLOGY_KEYS } from '../../schemas/protocols/volume.ts';

/**
 * Returns the node's topology by provisioner. A provisioner without an entry creates volumes that all nodes can access.
 */
export function provisionerTopologies({ metadata }: KubeObject): Readonly<Record<string, string>> {
  const { name, labels = {}, annotations = {} } = metadata;
  const topologyFor = (keys: readonly string[]) => {
    const isLabelled = keys.every((key) => labels[key] !== undefined);
    return isLabelled ? keys.map((key) => `${key}=${labels[key]}`).join() : name;
  };
  return Object.fromEntries(
    parseTopologyKeys(annotations[TOPOLOGY_KEYS]).map(([name, keys]) => [name, topologyFor(keys)]),
  );
}

/** Users can edit the annotation, so invalid content is ignored. */
function parseTopologyKeys(text = '{}'): [string, readonly string[]][] {
  try {
    const isKeys = (keys: unknown) => Array.isArray(keys) && keys.length > 0;
    return Object.entries(JSON.parse(text) as object).filter(([, keys]) => isKeys(keys));
  } catch {
    return [];
  }
}
