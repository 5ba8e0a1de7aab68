// The evidence by which an invoke is recognised in another release. Pure.

import { sha256 } from '../../../messaging/system/digest.ts';
import type { Activity } from '../../../schemas/custom/outline.ts';
import type { Chart } from '../xstate/charts.ts';
import { HASH_LENGTH, isInline } from '../xstate/invoke-identity.ts';
import type { Former } from './former-machine.ts';
import {
  type Comparison,
  type Current,
  type Evidence,
  match,
  movedAway,
  type Pairs,
  type Rules,
} from './match.ts';

const NO_INPUT = sha256('').slice(0, HASH_LENGTH);

type Trait = (invoke: Activity) => string | undefined;

const givenId: Trait = ({ id }) => (/^\d+\./.test(id) ? undefined : id);
const name: Trait = ({ src }) => (src === '' || isInline(src) ? undefined : src);
const state: Trait = (one) => one.state;
const code: Trait = (one) => one.code;
const logic: Trait = (one) => one.code?.slice(0, HASH_LENGTH);
const input: Trait = (one) => (one.code?.endsWith(NO_INPUT) ? undefined : one.code?.slice(HASH_LENGTH));
const transitions: Trait = ({ done, error }) => done && JSON.stringify([done, error]);
const actions: Trait = ({ done }) => done?.actions;
const targets: Trait = ({ done }) => done?.targets;

const EVIDENCE: readonly Evidence[] = [
  [givenId, state],
  [givenId],
  [name, code, transitions, state],
  [name, code, state],
  [code, transitions, state],
  [name, code, transitions],
  [name, code],
  [code, state],
  [code, transitions],
  [code],
  [name, input, state],
  [name, transitions, state],
  [name, state],
  [name],
  [logic, state],
  [input, state],
  [actions, state],
].map((traits) => (one) => traits.map((trait) => trait(one)));

const share = (from: Activity, to: Activity, traits: readonly Trait[]): boolean =>
  traits.some((trait) => trait(from) !== undefined && trait(from) === trait(to));

/** False if one has only taken the place of the other, so that its result may mean something else. */
export function isSameWork(from: Former, to: Current): boolean {
  return (
    from.stated !== undefined ||
    share({ ...from, code: from.storedCode ?? from.code }, to, [givenId, name, logic])
  );
}

export function invokeRules({ sources }: Chart, { outline }: Comparison): Rules {
  const isAnonymous = (from: Former) => name(from) === undefined || !sources.has(from.src);
  // Logic from one factory has one source text, so the name of logic that the state still invokes outweighs that.
  const isStillInvoked = (from: Former) =>
    outline.invokes.some((one) => share(from, one, [name]) && one.state === from.state);
  return {
    noun: 'invoke',
    evidence: EVIDENCE,
    mayMatch: (from, to) =>
      share(from, to, [givenId, name]) ||
      isAnonymous(from) ||
      (share(from, to, [logic]) && !isStillInvoked(from) && (!name(to) || share(from, to, [state]))),
    resembles: (from, to) =>
      share(from, to, [givenId, name, code]) ||
      (isAnonymous(from) && share(from, to, [logic, input, actions, targets])) ||
      (from.storedId !== undefined && to.node !== undefined && isInline(from.src) && isInline(to.src)),
    mayMerge: (from, to) => from.storedId !== undefined && share(from, to, [givenId, name, code]),
    mayReplace: (from, to) => isAnonymous(from) || from.storedId === to.id,
    areReplaced: (lost, gained) => lost.length === 1 && gained.length === 1,
  };
}

/** Throws `UpgradeNeeded`. */
export function matchInvokes(
  given: Former[],
  current: Current[],
  chart: Chart,
  comparison: Comparison,
): Pairs {
  const rules = invokeRules(chart, comparison);
  const former = withCurrentCode(given, current).map((one, _, all) =>
    isUnchanged(one, all, current) ? { ...one, stated: { to: one.storedId! } } : one,
  );
  if (comparison.former.outline) return match(former, current, rules, comparison);
  // Without an outline, the invokes of the other states may always have been there.
  const active = current.filter(({ node }) => node);
  const isMoved = (from: Former, to: Current) => name(from) === name(to) && share(from, to, [code, givenId]);
  if (comparison.isEdited) {
    const isLeft = (from: Former) =>
      current.some(({ id }) => id === from.storedId) &&
      !active.some((to) => to.id === from.storedId || (!from.hasEnded && share(from, to, [name, code])));
    return match(
      former.filter((one) => !isLeft(one)),
      active,
      rules,
      comparison,
    );
  }
  for (const from of former) {
    const isKept = from.stated || active.some((to) => share(from, to, [givenId, name, logic]));
    const moved = !isKept && current.find((to) => isMoved(from, to));
    if (moved) throw movedAway(from, moved, 'invoke', comparison);
  }
  return match(former, active, rules, comparison);
}

/**
 * A bundler can change the source text of all invokes at once. If each has kept its ID, state, name and targets, and no
 * former text is found in another place, only their texts have changed.
 */
function withCurrentCode(former: Former[], current: readonly Current[]): Former[] {
  const isAlike = (from: Former, to: Current) =>
    (from.state ?? to.state) === to.state &&
    name(from) === name(to) &&
    (!from.done || (targets(from) === targets(to) && from.error?.targets === to.error?.targets));
  const heirOf = (from: Former) =>
    current.find((to) => to.id === (from.storedId ?? from.id) && isAlike(from, to));
  const heirs = former.map(heirOf);
  const isCertain = (from: Former, heir: Current | undefined) => {
    if (!heir || from.stated || from.isEntered) return false;
    const changed = [logic, input, actions].filter((trait) => trait(from) !== trait(heir));
    if (current.some((to) => share(from, to, changed))) return false;
    if (from.code === heir.code || givenId(from)) return true;
    const alike = current.filter((to) => isAlike(from, to) && !givenId(to));
    // COMPAT(0.4.0): it publishes no transitions, and an unchanged program must start, so the order counts.
    return from.done ? alike.length === 1 : alike.every((to) => heirs.includes(to));
  };
  if (!former.every((from, at) => isCertain(from, heirs[at]))) return former;
  return former.map((from, at) => ({ ...from, code: heirs[at]!.code, storedCode: from.code }));
}

// COMPAT(0.4.0): it publishes no transitions, and 0.3.0 stores no `code`, so two invokes of a state can look the same.
/** True if all that is known of the invokes of its state is the same in this release. */
function isUnchanged(one: Former, former: readonly Former[], current: readonly Current[]): boolean {
  if (one.done || one.stated || one.storedId === undefined || one.state === undefined) return false;
  const isSibling = (other: Activity) => other.state === one.state && !givenId(other);
  const [before, now] = [former.filter(isSibling), current.filter(isSibling)];
  const isSame = (from: Former, to: Current) =>
    from.storedId === to.id &&
    (from.src === '' || name(from) === name(to)) &&
    (from.code ?? to.code) === to.code;
  return (
    before.includes(one) &&
    before.length === now.length &&
    before.every((from) => now.some((to) => isSame(from, to)))
  );
}
