// Validation ratcheting: an update is not checked where it leaves the stored value unchanged, so an object that
// predates a stricter schema can still be edited and deleted.
import { isPlainObject, sameJson } from '../json.ts';

/** `old` is the stored value at the same place, if there is one. The root is compared without its metadata. */
export function isUnchanged({ value, old, path }: { value: unknown; old?: unknown; path: string }): boolean {
  if (old === undefined) return false;
  if (path === '' && isPlainObject(value) && isPlainObject(old))
    return sameJson({ ...value, metadata: undefined }, { ...old, metadata: undefined });
  return sameJson(value, old);
}
