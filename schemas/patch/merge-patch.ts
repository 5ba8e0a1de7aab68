// JSON merge patch.
import { TroupeError } from '../errors.ts';
import { isPlainObject } from '../json.ts';

/** In a patch, sets a field to null. JSON has no way to say that. */
const SET_NULL = Symbol('null');

/** Marks the null fields of a value, so that a patch that is computed from it sets them instead of removing them. */
export function markNulls(value: unknown): unknown {
  if (!isPlainObject(value)) return value === null ? SET_NULL : value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, markNulls(inner)]));
}

/** RFC 7386: null removes, objects merge, everything else replaces. */
export function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isPlainObject(patch)) return patch === SET_NULL ? null : patch;
  const out: Record<string, unknown> = isPlainObject(target) ? { ...target } : {};
  for (const [key, value] of Object.entries(patch)) {
    if (key === '__proto__') throw new TroupeError('BAD_REQUEST', 'the patch contains the key "__proto__"');
    if (value === null) delete out[key];
    else out[key] = mergePatch(out[key], value);
  }
  return out;
}
