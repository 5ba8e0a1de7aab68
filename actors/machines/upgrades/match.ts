// Finds the invoke or timer of this release that continues each one of another release, within one machine. Pure.
//
// An upgrade pairs two, or one of the keys in `pairing.ts` does. Other work is lost or new. If new work may be lost
// work in another form, and could repeat it, the match throws `UpgradeNeeded` with the upgrades that decide it. It
// compares whole machines, because the work of a state that the actor has left can move into one that is active.

import type { AnyStateNode } from 'xstate';
import type { Activity, MachineOutline } from '../../../schemas/custom/outline.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import type { Former, FormerMachine } from './former-machine.ts';
import { areAlike, givenId, KEYS, type Noun, pairBy } from './pairing.ts';
import { canEnter, leaves, mayHaveLeft, pathOf } from './state-graph.ts';

export interface Current extends Activity {
  /** Undefined if its state is not active. */
  readonly node?: AnyStateNode;
}

/** One active machine in both releases. */
export interface Comparison {
  readonly former: FormerMachine;
  readonly outline: Required<MachineOutline>;
  readonly nodes: readonly AnyStateNode[];
  /** The name of a child machine. */
  readonly actor?: string;
  /** An operator has changed the state, so nothing has moved. */
  readonly isEdited?: boolean;
}

export type Pairs = Map<Current, Former>;

export interface ContinuedMachine extends Comparison {
  /** The invokes of this release that need no start. */
  readonly invokes: Pairs;
  readonly formerInvokes: readonly Former[];
}

const wasActive = ({ storedId }: Former): boolean => storedId !== undefined;
const isActive = ({ node }: Current): boolean => node !== undefined;
const isPending = ({ leftMs }: Former): boolean => leftMs !== undefined;

export function locate(all: readonly Activity[], nodes: readonly AnyStateNode[]): Current[] {
  const byPath = new Map(nodes.map((node) => [pathOf(node), node]));
  return all.map((one) => ({ ...one, node: byPath.get(one.state!) }));
}

/** Pairs the work that an upgrade or a key says is the same. */
function pairWork(
  noun: Noun,
  former: readonly Former[],
  current: readonly Current[],
  mayPair: (from: Former, to: Current) => boolean,
): Pairs {
  const pairs: Pairs = new Map();
  for (const from of former.filter(({ stated }) => stated)) {
    const named = current.filter((to) => to.id === from.stated!.to && !pairs.has(to));
    if (named.length > 0) pairs.set(named.find(isActive) ?? named[0]!, from);
  }
  const open = former.filter(({ stated }) => !stated);
  const isAllowed = (from: Former, to: Current) =>
    mayPair(from, to) && (!givenId(from) || !givenId(to) || from.id === to.id);
  for (const key of KEYS[noun]) {
    pairBy(key, open.filter(wasActive), current.filter(isActive), pairs, isAllowed);
    pairBy(key, open, current, pairs, isAllowed);
  }
  return pairs;
}

/** For work that no key has paired. */
export interface Leftovers {
  /** True if its place identifies it. */
  keepsPlace(from: Former, to: Current): boolean;
  /** The work that an earlier upgrade has stopped, and that a rollback continues. */
  readonly stopped?: readonly Former[];
}

/** Returns the pairs of the active states. Work that was not active counts as finished. Throws `UpgradeNeeded`. */
export function match(
  noun: Noun,
  all: readonly Former[],
  comparison: Comparison,
  { keepsPlace, stopped = [] }: Leftovers,
): Pairs {
  const { isEdited, outline, nodes } = comparison;
  const list = noun === 'invoke' ? 'invokes' : 'timers';
  const current = locate(outline[list], nodes);
  const isLeft = (one: Former) => isEdited && isInInactiveState(one, current);
  // An operator who moves an actor ends the work of the states that it leaves, unless the same invoke runs on.
  const former = all.filter((one) => !isLeft(one) || one.hasEnded === false);
  // On the way back from an upgrade that has stopped this work, no other work continues as it.
  const isRestored = ({ id }: Current) =>
    comparison.former.matches.some(({ to, isDown }) => isDown && to === id);
  const possible = isEdited ? current.filter(isActive) : current;
  const pairs = pairWork(noun, former, possible, (_, to) => !isRestored(to));
  const lost = () => {
    const paired = new Set(pairs.values());
    return former.filter((one) => !paired.has(one) && !one.stated && !one.isEntered && !isLeft(one));
  };
  // Without an outline, the work of the other states may always have been there.
  const gained = () =>
    current.filter((to) => !pairs.has(to) && (isActive(to) || comparison.former.outline?.[list]));
  const added = () => gained().filter((to) => !isRestored(to));
  for (const [to, from] of pairByPlace(lost(), added(), keepsPlace)) pairs.set(to, from);
  const resumed = pairWork(noun, stopped, gained().filter(isActive), (from, to) => from.code === to.code);
  for (const [to, from] of resumed) pairs.set(to, from);
  for (const from of lost()) checkLost(from, added(), noun, comparison);
  for (const [to, from] of pairs) {
    const isStated = wasActive(from) ? from.stated : from.stated?.state !== undefined;
    if (!isStated && !from.isEntered) checkMove(from, to, noun, comparison);
    if (!isActive(to) || !(wasActive(from) || isStated)) pairs.delete(to);
  }
  return pairs;
}

function isInInactiveState({ storedId }: Former, current: readonly Current[]): boolean {
  const same = current.filter(({ id }) => id === storedId);
  return same.length > 0 && !same.some(isActive);
}

/** Pairs two only if neither has a rival. */
function pairByPlace(
  lost: readonly Former[],
  added: readonly Current[],
  keepsPlace: Leftovers['keepsPlace'],
): Pairs {
  const pairs: Pairs = new Map();
  for (const from of lost) {
    const [to, other] = added.filter((one) => keepsPlace(from, one));
    if (to && !other && lost.filter((one) => keepsPlace(one, to)).length === 1) pairs.set(to, from);
  }
  return pairs;
}

/** Throws if new work may be `from` in another form, and could repeat it. */
function checkLost(from: Former, added: readonly Current[], noun: Noun, comparison: Comparison): void {
  const areActive = (to: Current) => wasActive(from) && isActive(to);
  const isInPlace = (to: Current) => areActive(to) && (from.state ?? to.state) === to.state;
  const candidates = added.filter((to) => isInPlace(to) || areAlike(noun, from, to, areActive(to)));
  const heirs = candidates.filter((to) => areActive(to) && (isPending(from) || !onlyLeaves(to, noun)));
  // Nothing is known of an invoke that `stopChild` has removed from a record without an outline.
  if (heirs.length > 0 && from.src !== '') throw unclear(from, heirs, noun, comparison);
  for (const to of candidates) checkMove(from, to, noun, comparison);
}

/** True for a timer without actions that leaves its state, and so repeats nothing. */
function onlyLeaves({ id, done, node }: Current, noun: Noun): boolean {
  return noun === 'timer' && !done?.actions && (!node || leaves(node, id));
}

/** Throws if `to` could repeat what this actor has done as `from`. */
function checkMove(from: Former, to: Current, noun: Noun, comparison: Comparison): void {
  if (wasActive(from) && isActive(to)) return;
  if (isPending(from) || onlyLeaves(to, noun)) return;
  const { former, outline, nodes } = comparison;
  const { states } = former.outline ?? {};
  const [before, now] = [[...former.paths.keys()], nodes.map(pathOf)];
  if (wasActive(from)) {
    if (noun === 'timer' && !canEnter(outline.states, now, to.state!)) return;
    throw movedAway(from, to, noun, comparison);
  }
  if (!isActive(to)) {
    // A new transition may lead back to work that has stayed where it was.
    if (!canEnter(outline.states, from.state === to.state ? former.revived() : now, to.state!)) return;
    const isKept = outline.states.some(({ path }) => path === from.state);
    // The former machine would also have run it when the actor got there.
    if (
      states ? canEnter(states, before, from.state!) : !isKept || canEnter(outline.states, now, from.state!)
    )
      return;
  }
  if (!states || mayHaveLeft(states, before, from.state!))
    throw (isActive(to) ? movedIn : movedAway)(from, to, noun, comparison);
}

const AGAIN = { invoke: 'run again under another key', timer: 'fire again' };

/** How an upgrade names it. An invoke needs `state` if other actors have another invoke under its stored ID. */
function addressOf(from: Former, noun: Noun, { former }: Comparison): { id: string; state?: string } {
  const { id, storedId, state } = from;
  if (storedId === undefined) return { id, state: former.stateBeside(state!) };
  if (noun === 'timer') return { id };
  const isShared = storedId !== id && former.outline?.invokes.some((one) => one.id === storedId);
  return isShared ? { id, state } : { id: storedId };
}

const idOf = (...args: Parameters<typeof addressOf>): string => JSON.stringify(addressOf(...args).id);

function movedAway(from: Former, to: Current, noun: Noun, comparison: Comparison): UpgradeNeeded {
  return new UpgradeNeeded(
    `the ${noun} ${idOf(from, noun, comparison)} has moved to the state ${JSON.stringify(to.state)}, where it would ` +
      `${AGAIN[noun]}; append a renameStates() that moves its actors there, or ` +
      `${renaming(from, undefined, noun, comparison)}, to \`upgrades\``,
  );
}

function movedIn(from: Former, to: Current, noun: Noun, comparison: Comparison): UpgradeNeeded {
  return new UpgradeNeeded(
    `the ${noun} ${idOf(from, noun, comparison)} may have ended, and would ${AGAIN[noun]} in the state ` +
      `${JSON.stringify(to.state)}, which is now active; append ${renaming(from, to.id, noun, comparison)} ` +
      `to \`upgrades\` to count it as ended, or ${renaming(from, undefined, noun, comparison)} to start it`,
  );
}

function unclear(from: Former, heirs: readonly Current[], noun: Noun, comparison: Comparison): UpgradeNeeded {
  const ids = heirs.map(({ id }) => JSON.stringify(id)).join(' or ');
  const renamings = heirs.map(({ id }) => renaming(from, id, noun, comparison)).join(' or ');
  const advice = noun === 'invoke' && !givenId(from) ? '; an `id` identifies an invoke after any edit' : '';
  const id = idOf(from, noun, comparison);
  const doubt =
    ids === id ? 'continues, since its logic or its source text has changed' : `continues as ${ids}`;
  return new UpgradeNeeded(
    `it is unclear whether the ${noun} ${id} ${doubt}; ` +
      `if it is the same work, append ${renamings} to \`upgrades\`; ` +
      `if it is other work, append ${renaming(from, undefined, noun, comparison)}${advice}`,
  );
}

/** The source text of an upgrade. Without `to`, it names an ID that nothing has. */
export function renaming(from: Former, to: string | undefined, noun: Noun, comparison: Comparison): string {
  const { former, actor } = comparison;
  let unused = 'stopped';
  for (let count = 2; former.matches.some((one) => one.to === unused); count += 1) unused = `stopped${count}`;
  const { state } = addressOf(from, noun, comparison);
  const fields = Object.entries({ actor, state }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}: ${JSON.stringify(value)}`,
  );
  const options = fields.length > 0 ? `, { ${fields.join(', ')} }` : '';
  const name = noun === 'invoke' ? 'renameInvokes' : 'renameTimers';
  return `${name}({ ${idOf(from, noun, comparison)}: ${JSON.stringify(to ?? unused)} }${options})`;
}
