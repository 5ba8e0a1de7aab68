// Notices a user's rule that cannot fail, by what it returns. It serves scenarios, `explore` and `startLab`.
import { isMap, isNativeError, isPromise, isSet } from 'node:util/types';

/**
 * Describes a result that looks like a verdict and is none, such as a count, or the offenders that `filter` or `find`
 * returns. Instances of other classes are left alone, since some assertions return one.
 */
export function ignoredResult(result: unknown): string | undefined {
  if (result === null) return 'null';
  if (typeof result === 'function') return 'a function';
  if (typeof result === 'number' || typeof result === 'bigint') return 'a number';
  if (typeof result !== 'object') return undefined;
  if (isNativeError(result)) return 'an error';
  if (isSet(result) || isMap(result)) return 'a collection';
  if (Array.isArray(result)) return result.length === 0 || result.some(mayFail) ? 'an array' : undefined;
  // Under Jest, an object can come from another realm.
  return Object.getPrototypeOf(Object.getPrototypeOf(result) ?? result) === null ? 'an object' : undefined;
}

const mayFail = (item: unknown): boolean =>
  item === false ||
  typeof item === 'string' ||
  isPromise(item) ||
  (item !== null && !isEmptyArray(item) && ignoredResult(item) !== undefined);

const isEmptyArray = (value: unknown): boolean => Array.isArray(value) && value.length === 0;

/** Assertions over no objects can return these too, as in `list.map(check)` or `list.length && check(list)`. */
export const isEmptyResult = (result: unknown): boolean =>
  result === null || result === 0 || isEmptyArray(result);

export const ignoredResultText = (rule: string, ignored: string): string =>
  `${rule} returned ${ignored}, which cannot fail it: return a boolean, a text or nothing`;
