// Declares the effects of a machine, whose implementations run after the commit.
import { ANNOUNCE } from '../../runtime/index.ts';

const DECLARED = (): void => {};

/** Declares an effect among the `actions` of `setup()`. Its implementation in `effects` runs after the commit. */
export function effect<Params = undefined>(): (args: unknown, params: Params) => void {
  return DECLARED;
}

export const DELETE_SELF = 'troupe.deleteSelf';

/** The effects that every kind has, besides those whose name starts with `troupe.`. */
export const COMMON_EFFECTS: ReadonlySet<string> = new Set([ANNOUNCE, 'note', 'writeObjects']);
