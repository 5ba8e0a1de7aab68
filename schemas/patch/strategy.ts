// How a value changes under a strategic merge patch, by what stands beside its codec.
import type { Kind } from '../kind.ts';
import { type Description, describe } from '../meta.ts';

export interface Strategy {
  /** In Kubernetes' words, as `x-kubernetes-patch-strategy` has them; absent for what simply follows its type. */
  readonly word?: string;
  /** Otherwise the new value takes the place of the old one. */
  readonly merges: boolean;
  /** The field by which the items of a list are known; single values have none. */
  readonly mergeKey?: string;
}

/** Objects merge and lists do not, unless more is said. */
export function strategyOf(field: Description | undefined): Strategy {
  const { type = 'any', listType, mergeKey, patchStrategy } = field ?? {};
  if (type !== 'array') {
    return { merges: patchStrategy !== 'replace', ...(patchStrategy && { word: patchStrategy }) };
  }
  const word = patchStrategy ?? (listType === 'map' || listType === 'set' ? 'merge' : undefined);
  if (!word?.startsWith('merge')) return { merges: false, ...(word && { word }) };
  return { word, merges: true, ...(mergeKey && { mergeKey }) };
}

const descriptions = new WeakMap<Kind, Description>();

/** Cached, because walking a codec takes longer than most merges. */
export function descriptionOf(kind: Kind): Description {
  if (!descriptions.has(kind)) descriptions.set(kind, describe(kind.codec));
  return descriptions.get(kind)!;
}
