// Declares the effects of a machine, whose implementations run after the commit.
import { ANNOUNCE } from '../../runtime/index.ts';

const DECLARED = (): void => {};

/** Declares an effect among the `actions` of `setup()`. Its implementation in `effects` runs after the commit. */
export function effect<Params = undefined>(): (args: unknown, params: Params) => void {
  return DECLARED;
}

export const DELETE_SELF = 'troupe.deleteSelf';

/** The effects that every kind has, besides those whose name starts with `troupe.`. */
const COMMON_EFFECTS: ReadonlySet<string> = new Set([ANNOUNCE, 'note', 'writeObjects']);

/** Only the entry effects of an active state run again after a crash, so a machine may request no others. */
export function losableEffect(name: string, where: string): string {
  return (
    `the effect ${name} is requested ${where}, so a crash could lose it; ` +
    "list it in the `entry` of a state that the effect's result leaves, or give the action a body if it may be lost"
  );
}

/** True if the kernel or the kind's `effects` implement the action. */
export function isEffect(name: string, body: unknown, effects: ReadonlySet<string>): boolean {
  if (effects.has(name)) return true;
  const isKernelEffect = COMMON_EFFECTS.has(name) || name.startsWith('troupe.');
  return isKernelEffect && (body === undefined || body === effect());
}
