// What leads from one object to another, as a JSON merge patch (RFC 7386). Pure.
import { sameJson } from '../same-json.ts';

type Json = Record<string, unknown>;

/** Empty when they say the same. */
export function difference(before: Json, after: Json): Json {
  // Maps, since a label or a key of a ConfigMap may be called like something that every object has.
  const [old, fresh] = [valuesOf(before), valuesOf(after)];
  const gone = [...old.keys()].filter((key) => !fresh.has(key)).map((key) => [key, null] as const);
  const changed = [...fresh]
    .filter(([key, value]) => !sameJson(old.get(key), value))
    .map(([key, value]) => {
      const former = old.get(key);
      return [key, isPlain(former) && isPlain(value) ? difference(former, value) : value] as const;
    });
  return Object.fromEntries([...gone, ...changed]);
}

function valuesOf(object: Json): Map<string, unknown> {
  return new Map(Object.entries(object).filter(([, value]) => value !== undefined && value !== null));
}

function isPlain(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
