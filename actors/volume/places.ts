// Where the volumes can be used that a node makes: nodes whose labels say the same of it know of each other's. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import { TOPOLOGY_KEYS } from '../../schemas/protocols/volume.ts';

/** By provisioner; one that is not here makes volumes for all nodes. */
export function placesOf({ metadata }: KubeObject): Readonly<Record<string, string>> {
  const { name, labels = {}, annotations = {} } = metadata;
  const placeBy = (keys: readonly string[]) => {
    const isLabelled = keys.every((key) => labels[key] !== undefined);
    return isLabelled ? keys.map((key) => `${key}=${labels[key]}`).join() : name;
  };
  return Object.fromEntries(keysIn(annotations[TOPOLOGY_KEYS]).map(([name, keys]) => [name, placeBy(keys)]));
}

/** Users may write there what they like. */
function keysIn(text = '{}'): [string, readonly string[]][] {
  try {
    const isKeys = (keys: unknown) => Array.isArray(keys) && keys.length > 0;
    return Object.entries(JSON.parse(text) as object).filter(([, keys]) => isKeys(keys));
  } catch {
    return [];
  }
}
