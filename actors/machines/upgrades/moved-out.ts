// Finds work that has moved between a machine and a child machine, where it would get another key. Pure.

import type { Activity, MachineOutline } from '../../../schemas/custom/outline.ts';
import type { StoredChild } from '../../runtime/index.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import { ATTEMPT, isInline } from '../xstate/invoke-identity.ts';
import type { Former } from './former-machine.ts';
import { type Comparison, renaming } from './match.ts';

/** The outlines of the other machines of the kind, in both releases. */
interface Others {
  readonly before: readonly MachineOutline[];
  readonly now: readonly MachineOutline[];
}

/**
 * `from` is an invoke that the upgrade stops or replaces, and `descendants` are those of its child. Throws
 * `UpgradeNeeded` if another machine has gained its work, or if its own machine has gained theirs.
 */
export function checkMovedOut(
  from: Former,
  descendants: readonly StoredChild[],
  { before, now }: Others,
  comparison: Comparison,
): void {
  const { former, outline } = comparison;
  if (from.stated || !former.outline?.states) return;
  const [had, has] = [[former.outline], [outline]];
  const moved =
    count(from, has) < count(from, had) && count(from, now) > count(from, before)
      ? from
      : descendants.find((one) => count(one, has) > count(one, had));
  if (!moved) return;
  throw new UpgradeNeeded(
    `the invoke ${JSON.stringify(moved.id)} has moved to another machine, where it would run again under another ` +
      'key; keep its former state until its actors have left it, or append ' +
      `${renaming(from, undefined, 'invoke', comparison)} to \`upgrades\` to start again`,
  );
}

function count({ src, code }: Pick<Activity, 'src' | 'code'>, machines: readonly MachineOutline[]): number {
  const isSame = (one: Activity) =>
    one.src !== ATTEMPT && (isInline(src) ? one.code === code : one.src === src);
  return machines.flatMap(({ invokes }) => invokes).filter(isSame).length;
}
