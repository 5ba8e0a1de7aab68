// Computes the JSON merge patch (RFC 7386) that turns one object into another.
import { sameJson } from '../json.ts';

type Json = Record<string, unknown>;

/** Returns an empty patch if the objects are equal. */
export function difference(before: Json, after: Json): Json {
  // Use Maps, since a label or ConfigMap key may have the name of an Object.prototype property.
  const [old, fresh] = [valuesOf(before), valuesOf(after)];
  const removed = [...old.keys()].filter((key) => !fresh.has(key)).map((key) => [key, null] as const);
  const changed = [...fresh]
    .filter(([key, value]) => !sameJson(old.get(key), value))
    .map(([key, value]) => {
      const former = old.get(key);
      return [key, isPlain(former) && isPlain(value) ? difference(former, value) : value] as const;
    });
  return Object.fromEntries([...removed, ...changed]);
}

function valuesOf(object: Json): Map<string, unknown> {
  return new Map(Object.entries(object).filter(([, value]) => value !== undefined && value !== null));
}

function isPlain(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
