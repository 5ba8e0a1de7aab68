// Notices an invariant that cannot fail by the kinds that it asks for.
import { messageOf } from '../../actors/machines/index.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { ExploredState } from './options.ts';
import type { Finding } from './result.ts';

export const INVARIANTS: readonly string[] = ['always', 'whenIdle', 'atRest'];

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
