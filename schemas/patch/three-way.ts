// The three-way merge of client-side apply. It sets the fields of the manifest, removes those that only the last
// applied manifest had, and keeps the rest of the live object. Without a description, as for custom resources, lists
// are replaced.

import { isPlainObject } from '../json.ts';
import type { Description } from '../meta.ts';
import { orderListItems } from './lists.ts';
import { strategyOf } from './strategy.ts';

export function threeWayMerge(
  live: unknown,
  last: unknown,
  wanted: unknown,
  description: Description | undefined,
): unknown {
  const { merges, word: strategyName } = strategyOf(description);
  const replaced = () => (description ? withoutNulls(wanted) : wanted);
  if (!merges) return replaced();
  if (Array.isArray(wanted)) {
    if (description?.type !== 'array' || !Array.isArray(live)) return replaced();
    return mergeList(live, Array.isArray(last) ? last : [], wanted, description);
  }
  if (!isPlainObject(wanted)) return wanted;
  const [result, former, given] = [entriesOf(live), entriesOf(last), entriesOf(wanted)];
  const removable = strategyName === 'retainKeys' && given.size > 0 ? result : former;
  for (const key of removable.keys()) if (!given.has(key)) result.delete(key);
  for (const [key, value] of given) {
    const field = description?.type === 'map' ? description.items : description?.fields?.[key];
    if (value !== null) result.set(key, threeWayMerge(result.get(key), former.get(key), value, field));
    else if (result.get(key) !== null) result.delete(key);
  }
  return Object.fromEntries(result);
}

/** Removes the null fields at every level. In a manifest that is applied, null means that a field is absent. */
export function withoutNulls<T>(value: T): T {
  if (Array.isArray(value)) return value.map(withoutNulls) as T;
  if (!isPlainObject(value)) return value;
  const entries = Object.entries(value).filter(([, inner]) => inner !== null);
  return Object.fromEntries(entries.map(([key, inner]) => [key, withoutNulls(inner)])) as T;
}

function entriesOf(value: unknown): Map<string, unknown> {
  return new Map(
    isPlainObject(value) ? Object.entries(value).filter(([, inner]) => inner !== undefined) : [],
  );
}

function mergeList(live: unknown[], last: unknown[], wanted: unknown[], description: Description): unknown[] {
  const { items, mergeKey, listMapKeys, patchStrategy } = description;
  const keyOf = (item: unknown, fields: readonly string[] | undefined) =>
    JSON.stringify(
      fields && isPlainObject(item)
        ? fields.map((name) => item[name] || items?.fields?.[name]?.default)
        : item,
    );
  const short = mergeKey === undefined ? listMapKeys : [mergeKey];
  // A port can be listed for both TCP and UDP. kubectl confuses the two, but here the other list keys distinguish them.
  const isAmbiguous = [live, last, wanted].some(
    (list) => new Set(list.map((item) => keyOf(item, short))).size < list.length,
  );
  const indexed = (list: unknown[]) =>
    byKey(list, (item) => keyOf(item, (isAmbiguous && listMapKeys) || short));
  const [result, former, given] = [indexed(live), indexed(last), indexed(wanted)];
  const liveOrder = [...result.keys()];
  const item =
    patchStrategy === 'merge,retainKeys' ? { ...items!, patchStrategy: 'retainKeys' as const } : items;
  for (const key of former.keys()) if (!given.has(key)) result.delete(key);
  for (const [key, value] of given)
    result.set(key, threeWayMerge(result.get(key), former.get(key), value, item));
  return orderListItems([...result.keys()], [...given.keys()], liveOrder, (key) => key).map((key) =>
    result.get(key as string),
  );
}

/** Items with the same key, such as a repeated environment variable, are numbered. */
function byKey(list: unknown[], keyOf: (item: unknown) => string): Map<string, unknown> {
  const counts = new Map<string, number>();
  return new Map(
    list.map((item) => {
      const key = keyOf(item);
      counts.set(key, (counts.get(key) ?? 0) + 1);
      return [`${key} ${counts.get(key)}`, item];
    }),
  );
}
