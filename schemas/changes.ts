// Describes the differences between two values of the same shape, for the errors of update validation.
import { quote } from './findings.ts';
import { isPlainObject, sameJson } from './json.ts';

const MAX_SHOWN = 10;

/** `path: old -> new` for every value that differs. Absent, null and empty values are equal. */
export function describeChanges(before: unknown, after: unknown, path: string): string[] {
  return sameJson(before, after) ? [] : differences(before, after, path);
}

function differences(before: unknown, after: unknown, path: string): string[] {
  if (before === after || (isEmpty(before) && isEmpty(after))) return [];
  if (Array.isArray(before) && Array.isArray(after)) {
    return Array.from({ length: Math.max(before.length, after.length) }, (_, i) =>
      differences(before[i], after[i], `${path}[${i}]`),
    ).flat();
  }
  if (isPlainObject(before) && isPlainObject(after)) {
    const keys = new Set([...Object.keys(before), ...Object.keys(after)]);
    return [...keys].flatMap((key) => differences(before[key], after[key], `${path}.${key}`));
  }
  return [`${path}: ${quote(before)} -> ${quote(after)}`];
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null) return true;
  return typeof value === 'object' && Object.keys(value).length === 0;
}

/** Formats a message followed by the first few changes, one per line. */
export function withChangeList(sentence: string, changes: readonly string[]): string {
  const shown = changes.slice(0, MAX_SHOWN);
  if (changes.length > MAX_SHOWN) shown.push(`and ${changes.length - MAX_SHOWN} more`);
  return [sentence, ...shown].join('\n  ');
}
