// Describes the differences between two values of the same shape, for the errors of update validation.
import { quote } from './findings.ts';
import { isPlainObject } from './shape.ts';

const MAX_SHOWN = 10;

/** `path: old -> new` for every value that differs. Absent, null and empty values are equal. */
export function changesOf(was: unknown, is: unknown, path: string): string[] {
  if (was === is || (isEmpty(was) && isEmpty(is))) return [];
  if (Array.isArray(was) && Array.isArray(is)) {
    return Array.from({ length: Math.max(was.length, is.length) }, (_, i) =>
      changesOf(was[i], is[i], `${path}[${i}]`),
    ).flat();
  }
  if (isPlainObject(was) && isPlainObject(is)) {
    const keys = new Set([...Object.keys(was), ...Object.keys(is)]);
    return [...keys].flatMap((key) => changesOf(was[key], is[key], `${path}.${key}`));
  }
  return [`${path}: ${quote(was)} -> ${quote(is)}`];
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null) return true;
  return typeof value === 'object' && Object.keys(value).length === 0;
}

/** Formats a message followed by the first few changes, one per line. */
export function listed(sentence: string, changes: readonly string[]): string {
  const shown = changes.slice(0, MAX_SHOWN);
  if (changes.length > MAX_SHOWN) shown.push(`and ${changes.length - MAX_SHOWN} more`);
  return [sentence, ...shown].join('\n  ');
}
