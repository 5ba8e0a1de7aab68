// Checks and compares JSON values.

/** Deep equality of JSON values, ignoring the order of keys. */
export function sameJson(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (typeof left !== 'object' || typeof right !== 'object' || !left || !right) return false;
  if (Array.isArray(left) !== Array.isArray(right)) return false;
  if (Array.isArray(left) && Array.isArray(right))
    return left.length === right.length && left.every((item, index) => sameJson(item, right[index]));
  let fields = 0;
  for (const key of Object.keys(left)) {
    const value = (left as Record<string, unknown>)[key];
    if (value === undefined) continue;
    const other = (right as Record<string, unknown>)[key];
    if (value !== other && !sameJson(value, other)) return false;
    fields += 1;
  }
  for (const other of Object.values(right)) if (other !== undefined) fields -= 1;
  return fields === 0;
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export const MAX_DEPTH = 64;

/** Limits the nesting depth. Codecs keep unknown fields, and a deeper object could not be serialized as JSON again. */
export function isTooDeep(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null) return false;
  if (depth > MAX_DEPTH) return true;
  for (const inner of Array.isArray(value) ? value : Object.values(value))
    if (typeof inner === 'object' && isTooDeep(inner, depth + 1)) return true;
  return false;
}

/** A deeper value, which may be circular, does not count as ordinary. */
const MAX_ORDINARY_DEPTH = 64;

/** True if the value has no bigint, no class instance and no tag, so custom/tagged-values.ts has nothing to convert. */
export function isOrdinary(value: unknown, depth = 0): boolean {
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object' || value === null) return typeof value !== 'bigint';
  if (isInstance(value) || depth > MAX_ORDINARY_DEPTH || '$troupe' in value) return false;
  for (const inner of Object.values(value)) if (!isOrdinary(inner, depth + 1)) return false;
  return true;
}

/** It compares the depth of the prototype chain, since the object may come from another realm. */
export function isInstance(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value);
  return !Array.isArray(value) && prototype !== null && Object.getPrototypeOf(prototype) !== null;
}

/** JSON with sorted keys. */
export function stableText(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(stableText).join()}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  fields.sort(([left], [right]) => (left < right ? -1 : 1));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stableText(field)}`).join()}}`;
}
