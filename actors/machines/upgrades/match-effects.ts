// Finds the entry effect of this release that continues each one of another release. Pure.

import type { Outline } from '../../../schemas/custom/outline.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { ActorRecord, Ref, StoredMachine } from '../../runtime/index.ts';
import { outboxOf, ROOT } from '../record/stored-machine.ts';
import { stateKey } from '../xstate/actions.ts';
import type { Charts } from '../xstate/charts.ts';
import { activeMachines, UpgradeNeeded } from '../xstate/declarations.ts';
import { digestOf, withSlots } from '../xstate/slots.ts';
import type { Step } from '../xstate/step.ts';
import { noteDataUse } from './data-use.ts';
import { outlinesOf } from './outline.ts';
import { type Key, pairBy } from './pairing.ts';
import { renamingsOf, type StatedMatch } from './renamings.ts';

/** The entry effects of one actor in one release. */
export interface EntryEffects {
  readonly slots: readonly string[];
  readonly outline: Outline | undefined;
  readonly machine: StoredMachine | undefined;
}

type Entry = ReturnType<typeof describe>[number];

/** In the order in which they apply. */
const KEYS: readonly Key<Entry>[] = [
  {
    partsOf: ({ type, ref, path, params, values = '' }) => [type, ref, path, params, values],
    allowsTwins: true,
  },
  { partsOf: ({ type, ref, params, values = '' }) => [type, ref, params, values] },
  // The values can differ between the processes of one program.
  { partsOf: ({ type, ref, path, params }) => [type, ref, path, params], allowsTwins: true, isWhole: true },
  { partsOf: ({ type, ref, path }) => [type, ref, path], isWhole: true },
];

/** For a former effect that no outline describes, its ID is all that is known. Its state may have been renamed. */
const KEYS_WITHOUT_OUTLINE: readonly Key<Entry>[] = [
  { partsOf: ({ slot }) => [slot] },
  { partsOf: ({ type, place }) => [type, place], allowsTwins: true },
];

/** `moved` has the new slot of each effect that continues, by its former slot. The `unclear` may continue too. */
export function matchEffects(before: EntryEffects, now: EntryEffects, stated: readonly StatedMatch[] = []) {
  const [former, current] = [describe(before), describe(now)];
  const pairs = new Map<Entry, Entry>();
  const open: Entry[] = [];
  for (const one of former) {
    const id = stated.find(({ ref, from }) => ref === one.ref && from === one.id)?.to;
    const heir = current.find((to) => to.ref === one.ref && to.id === id);
    if (id === undefined) open.push(one);
    else if (heir) pairs.set(heir, one);
  }
  for (const key of KEYS) pairBy(key, open, current, pairs);
  const unknown = open.filter(({ id }) => id === undefined);
  for (const key of KEYS_WITHOUT_OUTLINE) pairBy(key, unknown, current, pairs);
  const moved = new Map([...pairs].map(([to, from]) => [from.slot, to.slot]));
  const isNew = (to: Entry) => !pairs.has(to) && !stated.some((one) => one.isDown && one.to === to.id);
  const unclear = open.flatMap((from) => {
    const candidates = current.filter((to) => to.type === from.type && isNew(to));
    return !moved.has(from.slot) && candidates.length > 0 ? { from, candidates } : [];
  });
  return { moved, unclear };
}

/** Throws `UpgradeNeeded` if an effect has stored calls, and it is not certain which one continues it after `step`. */
export function checkEffects(
  record: ActorRecord,
  former: Outline | undefined,
  step: Step,
  charts: Charts,
): void {
  const outline = outlinesOf(charts);
  const effectsIn = (all: Outline) => all.flatMap(({ effects = [] }) => effects);
  if (!former?.[0]?.effects || sameJson(effectsIn(former), effectsIn(outline))) return;
  const states = activeMachines(charts, step).flatMap(({ ref, nodes }) =>
    nodes.map(({ id }) => stateKey(ref, id)),
  );
  const active = declaredIn(outline, step.machine).filter(({ state }) => states.includes(state));
  // A shape does not show the calls.
  if (active.length > 0) noteDataUse();
  const { slots = {}, calls = {}, messages = [] } = outboxOf(record) ?? {};
  const left = step.effects.flatMap(({ exits }) => (exits === undefined ? [] : digestOf(exits)));
  const kept = Object.keys(slots).filter((slot) => !left.some((state) => slot.startsWith(state)));
  const { machine } = record.actor;
  const { unclear } = matchEffects(
    { slots: kept, outline: former, machine },
    { slots: active.map(({ slot }) => slot), outline, machine: step.machine },
    renamingsOf(record).matches,
  );
  const runs = [...Object.keys(calls), ...messages.map((one) => 'to' in one && one.call?.run)];
  const found = unclear.find(({ from: { id, slot } }) => id && runs.includes(`${slot}@${slots[slot]}`));
  if (!found) return;
  const [id, ...ids] = [found.from, ...found.candidates].map((one) => JSON.stringify(one.id));
  const actor = machine?.actors?.[found.from.ref!]?.src;
  const options = actor === undefined ? '' : `, { actor: ${JSON.stringify(actor)} }`;
  const renaming = (to: string | undefined) => `renameInvokes({ ${id}: ${to} }${options})`;
  throw new UpgradeNeeded(
    `it is unclear whether the entry effect ${id} continues as ${ids.join(' or ')}; ` +
      `if it is the same work, append ${ids.map(renaming).join(' or ')} to \`upgrades\`; ` +
      `if it is other work, append ${renaming('"stopped"')}`,
  );
}

/** The entry effects of all states of an actor's machines. */
function declaredIn(outline: Outline = [], { actors = {} }: StoredMachine = {}) {
  const indexOf = (ref: Ref): number => {
    const child = actors[ref];
    return child ? (outline[indexOf(child.parent)]?.machines?.[child.src] ?? -1) : 0;
  };
  return [ROOT, ...Object.keys(actors).map(Number)].flatMap((ref) => {
    const effects = outline[indexOf(ref)]?.effects ?? [];
    const all = effects.map((one) => ({ ...one, ref, stateId: one.state, state: stateKey(ref, one.state) }));
    return withSlots(all).map(({ slot }, at) => ({ ...all[at]!, slot: slot! }));
  });
}

function describe({ slots, outline, machine }: EntryEffects) {
  const declared = new Map(declaredIn(outline, machine).map((one) => [one.slot, one]));
  const entries = slots.map((slot) => {
    const [, type, place] = /^[^.]*\.(.*)\.(\d+)$/s.exec(slot) ?? [];
    const { ref, stateId, params, values } = declared.get(slot) ?? {};
    const id = stateId && `entry.${type}.${place}.${stateId}`;
    // A state's ID starts with that of the machine, which may have changed.
    return { slot, id, ref, path: stateId?.replace(/^[^.]*\./, ''), type, place, params, values };
  });
  return entries.sort((left, right) => Number(left.place) - Number(right.place));
}
