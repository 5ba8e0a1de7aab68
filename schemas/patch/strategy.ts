// Derives the strategic merge behavior of a field from the annotations of its codec.
import type { Kind } from '../kind.ts';
import { type Description, describe } from '../meta.ts';

export interface Strategy {
  /** The value of `x-kubernetes-patch-strategy`. Absent if the field has the default strategy of its type. */
  readonly word?: string;
  /** If false, the new value replaces the old one. */
  readonly merges: boolean;
  /** The field that identifies the items of a list. Absent for a list of primitives. */
  readonly mergeKey?: string;
}

/** By default, objects merge and lists are replaced. */
export function strategyOf(field: Description | undefined): Strategy {
  const { type = 'any', listType, mergeKey, patchStrategy } = field ?? {};
  if (type !== 'array') {
    return { merges: patchStrategy !== 'replace', ...(patchStrategy && { word: patchStrategy }) };
  }
  const strategyName = patchStrategy ?? (listType === 'map' || listType === 'set' ? 'merge' : undefined);
  if (!strategyName?.startsWith('merge'))
    return { merges: false, ...(strategyName && { word: strategyName }) };
  return { word: strategyName, merges: true, ...(mergeKey && { mergeKey }) };
}

const descriptions = new WeakMap<Kind, Description>();

/** Cached, because walking a codec takes longer than most merges. */
export function descriptionOf(kind: Kind): Description {
  if (!descriptions.has(kind)) descriptions.set(kind, describe(kind.codec));
  return descriptions.get(kind)!;
}
