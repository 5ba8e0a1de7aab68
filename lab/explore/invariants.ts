// Notices an invariant that cannot fail: by what it returns, or by the kinds that it asks for.
import { isNativeError, isPromise } from 'node:util/types';
import { messageOf } from '../../actors/machines/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { ExploredState } from './options.ts';
import type { Finding } from './result.ts';

export const INVARIANTS: readonly string[] = ['always', 'whenIdle', 'atRest'];

/**
 * Describes a result that looks like a verdict and is none, such as the offenders that `filter` or `find` returns.
 * Instances of classes are left alone, since some assertions return one.
 */
export function ignoredResult(result: unknown): string | undefined {
  if (typeof result === 'function') return 'a function';
  if (typeof result === 'number') return result ? 'a number' : undefined;
  if (typeof result !== 'object' || result === null) return undefined;
  if (isNativeError(result)) return 'an error';
  if (Array.isArray(result)) return result.some(mayFail) ? 'an array' : undefined;
  // Under Jest, an object can come from another realm.
  return Object.getPrototypeOf(Object.getPrototypeOf(result) ?? result) === null ? 'an object' : undefined;
}

const mayFail = (item: unknown): boolean =>
  item === false || typeof item === 'string' || isPromise(item) || ignoredResult(item) !== undefined;

/** An invariant that throws does not hold, unless it has asked for a kind or a state that does not exist. */
export function thrownBy(check: Finding['check'], cause: unknown): Finding {
  const text = messageOf(cause);
  return hasCode(cause, 'BAD_REQUEST') && /^(actors\(kind\)|matches\(state\)):/.test(text)
    ? { check: 'untested', subject: check, cause, message: `${check} cannot be checked: ${text}` }
    : { check, cause, message: `${check} does not hold: ${text}` };
}

/** Adds each kind whose actors are read to `kinds`. */
export function noting(state: ExploredState, kinds: Set<string>): ExploredState {
  const noted = (kind: string): string => {
    kinds.add(kind);
    return kind;
  };
  return {
    ...state,
    actors: (kind) => state.actors(noted(kind)),
    deleted: (kind) => state.deleted(noted(kind)),
  };
}
