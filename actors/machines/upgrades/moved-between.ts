// Finds the invokes and timers that have moved between the machines of a kind. A key, a result and a deadline belong to
// one machine, so such work cannot continue. Each active machine compares its own with that of each child. Pure.

import type { Activity, MachineOutline, Outline } from '../../../schemas/custom/outline.ts';
import type { Ref, StoredChild } from '../../runtime/index.ts';
import { UpgradeNeeded } from '../xstate/declarations.ts';
import { isInline } from '../xstate/invoke-identity.ts';
import type { Former } from './former-machine.ts';
import { type ContinuedMachine, renaming } from './match.ts';
import { isRetryOutline } from './match-invokes.ts';
import { areAlike, KEYS, type Noun, pairBy } from './pairing.ts';
import { canEnter, mayHaveLeft, pathOf } from './state-graph.ts';

/** The machines of one actor. */
interface Family {
  readonly machines: ReadonlyMap<Ref, ContinuedMachine>;
  /** As the former release stored them. */
  readonly actors: Readonly<Record<Ref, StoredChild>>;
  /** That of this release. */
  readonly outline: Outline;
}

interface Work {
  readonly noun: Noun;
  readonly activity: Former;
  /** The name in this release of the child machine that has it, itself or in a descendant. */
  readonly child?: string;
}

interface FormerWork extends Work {
  /** Returns the upgrade that lets it start again. Undefined if it has not started, or if `upgrades` has that entry. */
  fix(to: Activity): string | undefined;
}

interface CurrentWork extends Work {
  mayStart(): boolean;
}

const AGAIN = { invoke: 'run again under another key', timer: 'lose its start or fire again' };

/** Throws `UpgradeNeeded` if one machine has lost work that may have started, and another would start it. */
export function checkMovedBetween(family: Family): void {
  for (const [ref, { former, outline }] of family.machines) {
    const children = Object.keys({ ...former.outline?.machines, ...outline.machines });
    if (!former.outline?.states || children.length === 0) continue;
    const [before, now] = [formerWork(ref, family), currentWork(ref, family)];
    for (const [from, to] of [...moves('invoke', before, now), ...moves('timer', before, now)]) {
      const { noun, activity } = from;
      const isTimerOfActiveState = noun === 'timer' && activity.storedId !== undefined;
      const fix = (isTimerOfActiveState || to.mayStart()) && from.fix(to.activity);
      if (!fix) continue;
      throw new UpgradeNeeded(
        `the ${noun} ${JSON.stringify(activity.id)} has moved to another machine, where it would ${AGAIN[noun]}; ` +
          `keep its former state for the actors that have reached it, or append ${fix} to \`upgrades\` to start again`,
      );
    }
  }
}

/** The work that one machine has lost, with the work like it that another has gained. */
function* moves(noun: Noun, before: readonly FormerWork[], now: readonly CurrentWork[]) {
  const former = before.filter((one) => one.noun === noun);
  const current = now.filter((one) => one.noun === noun);
  const stayed = new Map<CurrentWork, FormerWork>();
  for (const key of KEYS[noun]) {
    const partsOf = ({ child = '-', activity }: Work) => [child, ...key.partsOf(activity)];
    pairBy({ partsOf, allowsTwins: true }, former, current, stayed);
  }
  const kept = new Set(stayed.values());
  const gained = current.filter((one) => !stayed.has(one));
  for (const from of former.filter((one) => !kept.has(one)))
    for (const to of gained)
      if (from.child !== to.child && areAlike(noun, from.activity, to.activity, noun === 'timer'))
        yield [from, to] as const;
}

function formerWork(ref: Ref, family: Family): FormerWork[] {
  const machine = family.machines.get(ref)!;
  const { former, formerInvokes, invokes } = machine;
  const own = former.outline!;
  const mayHaveStarted = ({ storedId, state }: Former) =>
    storedId !== undefined || mayHaveLeft(own.states!, [...former.paths.keys()], state!);
  const direct = workOf({ invokes: formerInvokes, timers: former.timers(new Map()) }).map((work) => {
    const { noun, activity } = work;
    // An upgrade cannot name the work of another machine.
    const isStated = ({ id }: Activity) => activity.stated !== undefined && activity.stated.to !== id;
    const fix = (to: Activity) =>
      mayHaveStarted(activity) && !isStated(to) ? renaming(activity, undefined, noun, machine) : undefined;
    return { ...work, fix };
  });
  const inChild = (holder: Former, hasStarted: boolean): FormerWork[] => {
    const [heir] =
      [...invokes].find(([, from]) => from.id === holder.id && from.state === holder.state) ?? [];
    const running = family.machines.get(holder.ref ?? -1);
    const child = running?.actor ?? heir?.src ?? currentName(holder, machine);
    if (running?.former.outline?.states)
      return formerWork(holder.ref!, family).map((one) => ({ ...one, child }));
    const fix = () =>
      hasStarted && !holder.stated ? renaming(holder, heir?.id, 'invoke', machine) : undefined;
    return workBelow(former.release(), own, holder.src).map((one) => ({ ...one, child, fix }));
  };
  const spawned = spawnable(own).flatMap((src) => {
    const holder = { id: src, storedId: src, src, stated: former.matches.find(({ from }) => from === src) };
    const refs = childrenOf(ref, family).filter((one) => family.actors[one]!.src === src);
    const running = refs.filter((one) => family.machines.has(one));
    return [
      ...running.flatMap((one) => inChild({ ...holder, ref: one }, true)),
      ...inChild(holder, running.length < refs.length),
    ];
  });
  const invoked = formerInvokes.filter(({ src }) => own.machines?.[src] !== undefined);
  return [...direct, ...invoked.flatMap((one) => inChild(one, mayHaveStarted(one))), ...spawned];
}

/** The name in this release of a child machine that does not continue. */
function currentName({ id, src, code, state, hasEnded }: Former, { outline }: ContinuedMachine): string {
  if (!isInline(src) && src in outline.machines) return src;
  if (hasEnded === false) return '';
  const all = outline.invokes.filter((one) => one.src in outline.machines);
  const alike = all.filter((one) => one.code === code);
  const isInPlace = (one: Activity) => one.id === id || one.state === state;
  return (alike.find(isInPlace) ?? alike[0] ?? all.find(isInPlace))?.src ?? src;
}

function currentWork(ref: Ref, family: Family): CurrentWork[] {
  const { outline, nodes, invokes } = family.machines.get(ref)!;
  const active = nodes.map(pathOf);
  const isAhead = ({ state }: Activity) => canEnter(outline.states, active, state!);
  const isReached = (one: Activity) => active.includes(one.state!) || isAhead(one);
  const inChild = (child: string, its: Ref | undefined, mayStart: () => boolean): CurrentWork[] =>
    family.machines.has(its ?? -1)
      ? currentWork(its!, family).map((one) => ({ ...one, child }))
      : workBelow(family.outline, outline, child).map((one) => ({ ...one, child, mayStart }));
  const invoked = outline.invokes.flatMap((one) => {
    const its = [...invokes].find(([to]) => to.id === one.id && to.state === one.state)?.[1].ref;
    return inChild(one.src, its, () => (its === undefined ? isReached(one) : isAhead(one)));
  });
  const spawned = spawnable(outline).flatMap((src) => {
    const running = childrenOf(ref, family).filter((one) => family.machines.get(one)?.actor === src);
    return [...running, undefined].flatMap((its) => inChild(src, its, () => true));
  });
  const direct = workOf(outline).map((one) => ({ ...one, mayStart: () => isReached(one.activity) }));
  return [...direct, ...invoked, ...spawned];
}

function childrenOf(parent: Ref, { actors }: Family): Ref[] {
  return Object.entries(actors).flatMap(([ref, child]) => (child.parent === parent ? Number(ref) : []));
}

/** The child machines that no state invokes. */
function spawnable({ machines = {}, invokes }: MachineOutline): string[] {
  return Object.keys(machines).filter((name) => !invokes.some(({ src }) => src === name));
}

function workOf({ invokes, timers = [] }: MachineOutline): Work[] {
  if (isRetryOutline({ invokes })) return [];
  return [
    ...invokes.map((activity): Work => ({ noun: 'invoke', activity })),
    ...timers.map((activity): Work => ({ noun: 'timer', activity })),
  ];
}

/** The work of a child machine and its descendants. */
function workBelow(all: Outline, parent: MachineOutline, src: string, seen = [parent]): Work[] {
  const child = all[parent.machines?.[src] ?? -1];
  if (!child || seen.includes(child)) return [];
  const names = [...child.invokes.map((one) => one.src), ...spawnable(child)];
  return [...workOf(child), ...names.flatMap((name) => workBelow(all, child, name, [...seen, child]))];
}
