// Finds the invoke that continues each one of another release, and the logic of each spawned child. Pure.

import type { Activity, MachineOutline } from '../../../schemas/custom/outline.ts';
import type { Chart } from '../xstate/charts.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import { isMachine } from '../xstate/internals.ts';
import { ASKING_LOGIC, ATTEMPT, withoutRetry } from '../xstate/invoke-identity.ts';
import type { Former } from './former-machine.ts';
import { type Comparison, type Current, match, type Pairs, renaming } from './match.ts';
import { givenId, inputText, logicName } from './pairing.ts';

/** True for the machine of `withRetry`, which has no work of its own. */
export function isRetryOutline({ invokes }: MachineOutline): boolean {
  return invokes.some(({ id, src }) => id === ATTEMPT && src === ATTEMPT);
}

/** Throws `UpgradeNeeded`. */
export function matchInvokes(
  all: readonly Former[],
  { sources }: Chart,
  comparison: Comparison,
  stopped?: readonly Former[],
): Pairs {
  const { former, outline } = comparison;
  const countBeside = (invokes: readonly Activity[], { state }: Activity) =>
    invokes.filter((one) => one.state === state && !givenId(one)).length;
  const isOpenMachine = ({ src, ref, hasEnded }: Former) => {
    const child = former.release()[former.outline?.machines?.[src] ?? -1];
    return child !== undefined && !isRetryOutline(child) && (ref === undefined || !hasEnded);
  };
  // The place of an invoke counts only where its source text says nothing.
  const keepsPlace = (from: Former, to: Current) => {
    const logic = withoutRetry(sources.get(to.src)!);
    const hasName = from.src === '' || logicName(from) === logicName(to);
    // A child machine has no key, and its own work is matched in turn.
    if (isMachine(logic) && isOpenMachine(from))
      return (
        from.state === to.state && inputText(from) === inputText(to) && (hasName || !sources.has(from.src))
      );
    const hasPosition =
      to.id === (from.storedId ?? from.id) && countBeside(all, from) === countBeside(outline.invokes, to);
    // COMPAT(0.3.0): its records have no `code`.
    if (from.code === undefined) return hasName && hasPosition;
    // The text of `askActor` is that of Troupe.
    return hasName && hasPosition && ASKING_LOGIC.has(logic) && inputText(from) === inputText(to);
  };
  return match('invoke', all, comparison, { keepsPlace, stopped });
}

/**
 * `spawnChild` stores inline logic under a position. Returns the name of a child's logic in this release. Throws
 * `UpgradeNeeded`.
 */
export function matchSpawn(src: string, { sources }: Chart, comparison: Comparison): string {
  const { former, outline } = comparison;
  const [before, now] = [former.outline?.spawns ?? {}, outline.spawns];
  const stated = former.matches.reduce((name, { from, to }) => (from === name ? to : name), src);
  const isStated = former.matches.some(({ from }) => from === src) && sources.has(stated);
  if (isStated) return stated;
  if (!Object.hasOwn(before, src) || before[src] === now[src]) return src;
  const same = Object.keys(now).filter((name) => now[name] === before[src] && now[name] !== before[name]);
  if (same.length === 1) return same[0]!;
  const gained = Object.keys(now).filter((name) => !Object.values(before).includes(now[name]!));
  const child = { id: src, storedId: src, src };
  const fix = renaming(child, gained.length === 1 ? gained[0]! : 'NAME', 'invoke', comparison);
  throw new UpgradeNeeded(
    `the inline logic of a spawned child has changed; if it is the same work, append ${fix} to \`upgrades\`; ` +
      'if it is other work, keep the former logic in setup({ actors }), and give its name in that upgrade',
  );
}
