// Keeps the spec fields that admission filled in when an update omits them.

import { isPlainObject } from './json.ts';
import type { KubeObject } from './object.ts';

/** Returns a `prepareUpdate` for a kind. */
export function keepOmitted(fields: readonly string[]) {
  return (before: KubeObject, wanted: KubeObject): KubeObject => {
    const [stored, spec] = [before.spec, wanted.spec] as unknown[];
    if (!isPlainObject(stored) || !isPlainObject(spec)) return wanted;
    const omitted = fields.filter((field) => spec[field] === undefined && stored[field] !== undefined);
    if (omitted.length === 0) return wanted;
    return {
      ...wanted,
      spec: { ...spec, ...Object.fromEntries(omitted.map((field) => [field, stored[field]])) },
    };
  };
}
