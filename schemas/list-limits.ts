// Bounds the lists of a built-in object before defaults, admission and validation run, since their work grows with the
// number of items, and an item can be as small as `{}`. The bounds are far above real use.
import { child, Findings } from './findings.ts';
import { isPlainObject } from './json.ts';

const MAX_ITEMS = 10_000;
const MAX_CONTAINERS = 1_000;
/** Over all lists of one object. */
const MAX_TOTAL_ITEMS = 100_000;
const CONTAINER_LIST = /^(containers|initContainers|ephemeralContainers)$/;

/** Reports the lists that are too long. What is no longer than in `stored` passes, so that it can still be edited. */
export function longLists(object: unknown, stored: unknown): Findings {
  const findings = new Findings();
  if (stored && countItems(object, stored) === 0) return findings;
  const total = countItems(object);
  if (total <= MAX_CONTAINERS) return findings;
  const check = (value: unknown, before: unknown, path: string, field: string): void => {
    if (Array.isArray(value)) {
      const old: unknown[] = Array.isArray(before) ? before : [];
      const limit = CONTAINER_LIST.test(field) ? MAX_CONTAINERS : MAX_ITEMS;
      if (value.length > Math.max(limit, old.length)) findings.tooMany(path, value.length, limit);
      else for (const [at, item] of value.entries()) check(item, old[at], `${path}[${at}]`, '');
    } else if (isPlainObject(value)) {
      for (const key in value) check(value[key], isPlainObject(before) && before[key], child(path, key), key);
    }
  };
  check(object, stored, '', '');
  if (findings.clean && total > MAX_TOTAL_ITEMS && total > countItems(stored))
    findings.forbidden('', `the lists of an object may have ${MAX_TOTAL_ITEMS} items in all, not ${total}`);
  return findings;
}

/** Skips the parts that the value shares with `stored`. */
function countItems(value: unknown, stored?: unknown): number {
  if (typeof value !== 'object' || value === null || value === stored) return 0;
  let count = 0;
  if (Array.isArray(value)) {
    for (const inner of value) count += typeof inner === 'object' ? 1 + countItems(inner) : 1;
    return count;
  }
  for (const key in value) {
    const inner = (value as Record<string, unknown>)[key];
    if (typeof inner === 'object')
      count += countItems(inner, (stored as Record<string, unknown> | undefined)?.[key]);
  }
  return count;
}
