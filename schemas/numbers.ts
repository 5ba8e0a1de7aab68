// Finds the numbers of a request that would be stored with another value.
import { TroupeError } from './errors.ts';

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
const INTEGER = /^-?\d{16,}$/;
/** Clients send the limits of int64 and uint64 for "no limit", and so do Kubernetes' conformance tests. */
const LIMITS = [-(2 ** 63), 2 ** 63, 2 ** 64];

/** The keys and indexes that lead to a value. */
export type FieldPath = (string | number)[];

/** Why the integer with these digits cannot be stored in this field. Undefined if it can. */
export function integerProblem(digits: string, path: FieldPath): string | undefined {
  return LIMITS.includes(Number(digits)) || mayBeRounded(path) ? undefined : roundingOf(digits, path);
}

function roundingOf(digits: string, path: FieldPath): string | undefined {
  if (String(Number(digits)) === digits) return undefined;
  const field = path
    .map((at, index) => (typeof at === 'number' ? `[${at}]` : index ? `.${at}` : at))
    .join('');
  return `${field || 'the value'} is an integer above 2^53 that would be rounded; write it as a string`;
}

/** The bounds in a definition's schema are floats in Kubernetes too. A snapshot's time is in nanoseconds. */
function mayBeRounded(path: FieldPath): boolean {
  const name = path.at(-1);
  if (name === 'creationTime') return path.at(-2) === 'status';
  return (name === 'minimum' || name === 'maximum') && path.includes('openAPIV3Schema');
}

/**
 * Checks the result of `JSON.parse`, which rounds integers and reads 1e999 as Infinity. Reads its text only if it has
 * a number above 2^53. Errors: `BAD_REQUEST`.
 */
export function checkNumbers(value: unknown, json: string | Uint8Array, problemOf = integerProblem): void {
  if (!hasLargeNumber(value)) return;
  const text = typeof json === 'string' ? json : new TextDecoder().decode(json);
  const exact = text.replace(STRING_OR_NUMBER, (token) => (INTEGER.test(token) ? `"${token}"` : token));
  compare(value, JSON.parse(exact), [], problemOf);
}

/** As {@link checkNumbers}, for the data of a user's actor, in which no integer may be rounded. */
export function checkExactNumbers(value: unknown, json: string | Uint8Array): void {
  checkNumbers(value, json, roundingOf);
}

export function hasLargeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return false;
  return (Array.isArray(value) ? value : Object.values(value)).some(hasLargeNumber);
}

/** `exact` is `value` with the digits of each long integer in its place. */
function compare(value: unknown, exact: unknown, path: FieldPath, problemOf: typeof integerProblem): void {
  if (typeof value === 'number') {
    const problem = Number.isFinite(value)
      ? typeof exact === 'string' && problemOf(exact, path)
      : 'the body has a number that is too large';
    if (problem) throw new TroupeError('BAD_REQUEST', problem);
  } else if (typeof value === 'object' && value !== null) {
    for (const [key, inner] of Object.entries(value)) {
      path.push(Array.isArray(value) ? Number(key) : key);
      compare(inner, (exact as Record<string, unknown>)[key], path, problemOf);
      path.pop();
    }
  }
}
