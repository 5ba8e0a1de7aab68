// The evidence by which a timer of `after` is recognised in another release. Pure.

import type { Activity } from '../../../schemas/custom/outline.ts';
import type { Former } from './former-machine.ts';
import { type Comparison, type Current, match, type Pairs, type Rules, unclear } from './match.ts';
import { leaves } from './state-graph.ts';

const isNumeric = ({ src }: Activity): boolean => !Number.isNaN(Number(src));
const nameOf = (one: Activity) => (isNumeric(one) ? undefined : one.src);
const transitionsOf = ({ done }: Activity) => done && JSON.stringify(done);
const isPending = ({ leftMs }: Former): boolean => leftMs !== undefined;

const RULES: Rules = {
  noun: 'timer',
  evidence: [
    (one) => [nameOf(one), one.state],
    (one) => [one.src, transitionsOf(one), one.state],
    (one) => [transitionsOf(one), one.state],
    ({ src, done, state }) => [src, done?.actions, state],
    ({ done, state }) => [done?.actions, state],
    ({ src, done }) => [src, done?.actions],
    ({ done }) => [done?.actions],
    ({ src, state }) => [src, state],
    ({ done, state }) => [done?.targets, state],
    (one) => [nameOf(one)],
    ({ src, done }) => [src, done?.targets],
  ],
  resembles: (from, to) =>
    (from.done?.actions !== undefined && from.done.actions === to.done?.actions) ||
    (from.storedId !== undefined &&
      !isPending(from) &&
      to.node !== undefined &&
      (!from.done || from.src === to.src)),
  mayMerge: (from, to) =>
    isPending(from) || (from.storedId !== undefined && transitionsOf(from) === transitionsOf(to)),
  mayReplace: () => true,
  // The timers of a state start together, so it only matters which of them have fired.
  areReplaced: (lost, gained) =>
    (lost.length === 1 && gained.length === 1) ||
    (lost.length >= gained.length &&
      lost.every(
        (one) => isNumeric(one) && one.state === lost[0]!.state && isPending(one) === isPending(lost[0]!),
      )),
  isHarmless: (from, to) => isPending(from) || (!to.done?.actions && (!to.node || leaves(to.node, to.id))),
};

/** Without an outline, a timer that has moved to another active state is known only by its delay. */
const RULES_WITHOUT_OUTLINE: Rules = {
  ...RULES,
  evidence: [({ src, state }) => [src, state], ({ src }) => [src]],
};

/** Throws `UpgradeNeeded`. */
export function matchTimers(given: Former[], current: Current[], comparison: Comparison): Pairs {
  const active = current.filter(({ node }) => node);
  const isLeft = ({ storedId }: Former) => current.some(({ id, node }) => id === storedId && !node);
  const former = comparison.isEdited ? given.filter((one) => !isLeft(one)) : given;
  const pairs = comparison.former.outline?.timers
    ? match(former, current, RULES, comparison)
    : match(former, active, RULES_WITHOUT_OUTLINE, comparison);
  for (const [to, from] of pairs) {
    if (from.stated || isPending(from) || (from.src === to.src && from.state === to.state)) continue;
    const actions = to.done?.actions;
    const exits = leaves(to.node!, to.id);
    const isCertain = from.done ? from.done.actions === actions : !exits && !overtakes(from, to, pairs);
    // The actor has not taken this transition, and it has no action that could run twice.
    if (exits && !actions) pairs.delete(to);
    else if (!isCertain) throw unclear(from, [to], 'timer', comparison);
  }
  return pairs;
}

/** True if a fired and a pending timer of one state have changed their order, so that either may be the fired one. */
function overtakes(from: Former, to: Current, pairs: Pairs): boolean {
  return [...pairs].some(
    ([other, its]) =>
      other.state === to.state &&
      its.state === from.state &&
      isPending(its) &&
      (Number(from.src) - Number(its.src)) * (Number(to.src) - Number(other.src)) < 0,
  );
}
