// Finds the invoke of this release that continues each one of another release, within one machine. Pure.

import { groupBy } from '../../../schemas/group-by.ts';
import type { Chart } from '../xstate/charts.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import { HASH_LENGTH, type InvokeIdentity, invokesOf, isInline } from '../xstate/invoke-identity.ts';

/** The `code` of a child that `renameInvokes` has renamed. Only its ID counts. */
export const RENAMED = '=';

type Evidence = (invoke: InvokeIdentity) => (string | undefined)[];

const nameOf = ({ src }: InvokeIdentity) => (src === '' || isInline(src) ? undefined : src);

const isGenerated = (id: string) => /^\d+\./.test(id);

/** The strongest first. Invokes with equal evidence are paired in order, if both releases have the same number. */
const EVIDENCE: readonly Evidence[] = [
  ({ id }) => [isGenerated(id) ? undefined : id],
  (one) => [nameOf(one), one.code, one.state],
  (one) => [nameOf(one), one.state],
  ({ code, state }) => [code, state],
  (one) => [nameOf(one), one.code],
  (one) => [nameOf(one)],
  ({ code }) => [code],
  ({ code, state }) => [code?.slice(0, HASH_LENGTH), state],
];

/** Pairs the invokes for which there is evidence. The lists have the order of declaration. */
export function matchByEvidence<Former extends InvokeIdentity, Current extends InvokeIdentity>(
  former: readonly Former[],
  current: readonly Current[],
): Map<Current, Former> {
  const pairs = new Map<Current, Former>();
  const open = new Set(former.filter(({ code }) => code !== RENAMED));
  for (const one of former.filter(({ code }) => code === RENAMED)) {
    const found = current.find(({ id }) => id === one.id);
    if (found) pairs.set(found, one);
  }
  for (const evidence of EVIDENCE) {
    const candidates = byEvidence(
      current.filter((one) => !pairs.has(one)),
      evidence,
    );
    for (const [key, group] of byEvidence([...open], evidence)) {
      if (candidates.get(key)?.length !== group.length) continue;
      for (const [index, one] of group.entries()) {
        pairs.set(candidates.get(key)![index]!, one);
        open.delete(one);
      }
    }
  }
  return pairs;
}

interface MatchOptions {
  /** True for a name that this release still has. */
  hasLogic(src: string): boolean;
  /** The name of a child machine. */
  readonly actor?: string;
  /** The invokes of the states that are not active. */
  readonly inactive?: readonly InvokeIdentity[];
}

/**
 * Also pairs an invoke that a state has lost with the one that it has gained. Throws `UpgradeNeeded` if there is more
 * than one way, or if an invoke has moved to a state that would start it again.
 */
export function matchInvokes<Former extends InvokeIdentity, Current extends InvokeIdentity>(
  former: readonly Former[],
  current: readonly Current[],
  { hasLogic, actor, inactive = [] }: MatchOptions,
): Map<Current, Former> {
  const pairs = matchByEvidence(former, current);
  const paired = new Set(pairs.values());
  const lost = former.filter((one) => one.code !== RENAMED && !paired.has(one));
  const gained = current.filter((one) => !pairs.has(one));
  const mayContinue = (from: Former, to: Current) =>
    (from.state === undefined || from.state === to.state) &&
    (nameOf(from) === undefined || !hasLogic(from.src) || from.src === to.src || from.id === to.id);
  for (const one of lost) {
    const moved = inactive.find(
      (to) =>
        nameOf(to) === nameOf(one) && (to.code === one.code || (to.id === one.id && !isGenerated(one.id))),
    );
    if (moved) throw movedAway(one, moved, actor);
    const candidates = gained.filter((to) => mayContinue(one, to));
    if (candidates.length === 0) continue;
    const rivals = lost.filter((from) => candidates.some((to) => mayContinue(from, to)));
    // Inline logic has only its position.
    const hasOrder = rivals.length === 1 || rivals.every((from) => nameOf(from) === undefined);
    if (rivals.length === candidates.length && hasOrder) pairs.set(candidates[rivals.indexOf(one)]!, one);
    else if (one.src !== '') throw ambiguous(one, candidates, actor);
  }
  return pairs;
}

/** The errors that an actor would get in any state of another release. */
export function ambiguousInvokes(former: readonly InvokeIdentity[], chart: Chart): string[] {
  const current = invokesOf(chart);
  return [...new Set(former.map(({ state }) => state))].flatMap((state) => {
    const isActive = (one: InvokeIdentity) => one.state === '' || `${state}.`.startsWith(`${one.state}.`);
    try {
      matchInvokes(former.filter(isActive), current.filter(isActive), {
        hasLogic: (src) => chart.sources.has(src),
        // A state inside it may be active.
        inactive: current.filter(
          (one) => !isActive(one) && state !== '' && !one.state?.startsWith(`${state}.`),
        ),
      });
      return [];
    } catch (error) {
      return (error as UpgradeNeeded).message;
    }
  });
}

function movedAway(from: InvokeIdentity, to: InvokeIdentity, actor?: string): UpgradeNeeded {
  const [id, state] = [JSON.stringify(from.id), JSON.stringify(to.state)];
  return new UpgradeNeeded(
    `the invoke ${id} has moved to the state ${state}, where it would run again under another key; append a ` +
      `renameStates() that moves its actors there, or ${renaming(from.id, 'stopped', actor)}, to \`upgrades\``,
  );
}

function ambiguous({ id }: InvokeIdentity, candidates: InvokeIdentity[], actor?: string): UpgradeNeeded {
  const ids = candidates.map((one) => JSON.stringify(one.id)).join(' or ');
  return new UpgradeNeeded(
    `it is unclear whether the invoke ${JSON.stringify(id)} continues as ${ids}, so it could run again under ` +
      `another key; append ${renaming(id, 'NEW', actor)} to \`upgrades\`, with its new ID, or an unused one to stop it`,
  );
}

/** The source text of an upgrade. */
export function renaming(id: string, to: string, actor?: string): string {
  const options = actor === undefined ? '' : `, { actor: ${JSON.stringify(actor)} }`;
  return `renameInvokes({ ${JSON.stringify(id)}: "${to}" }${options})`;
}

function byEvidence<T extends InvokeIdentity>(invokes: readonly T[], evidence: Evidence): Map<string, T[]> {
  const known = invokes.filter((one) => !evidence(one).includes(undefined));
  return groupBy(known, (one) => JSON.stringify(evidence(one)));
}
