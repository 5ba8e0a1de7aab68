// Finds the entry effect of this release that continues each one of another release. Pure.

import type { Outline } from '../../../schemas/custom/outline.ts';
import type { Ref, StoredMachine } from '../../runtime/index.ts';
import { ROOT } from '../record/stored-machine.ts';
import { stateKey } from '../xstate/actions.ts';
import { withSlots } from '../xstate/slots.ts';

/** The entry effects of one actor in one release. */
export interface EntryEffects {
  readonly slots: readonly string[];
  readonly outline: Outline | undefined;
  readonly machine: StoredMachine | undefined;
}

/** The strongest first. The order decides only between effects that their `params` do not tell apart. */
const EVIDENCE = [
  ['state', 'place', 'params'],
  ['state', 'params'],
  ['params'],
  ['state', 'place'],
  ['state'],
  ['place'],
] as const;

/** Returns the new slot of each effect that continues, by its former slot. */
export function matchEffects(before: EntryEffects, now: EntryEffects): Map<string, string> {
  const [former, free] = [describe(before), describe(now)];
  const moved = new Map<string, string>();
  for (const traits of EVIDENCE)
    for (const from of former.filter(({ slot }) => !moved.has(slot))) {
      const at = free.findIndex(
        (to) =>
          to.type === from.type && traits.every((one) => from[one] !== undefined && from[one] === to[one]),
      );
      if (at >= 0) moved.set(from.slot, free.splice(at, 1)[0]!.slot);
    }
  return moved;
}

function describe({ slots, outline = [], machine: { actors = {} } = {} }: EntryEffects) {
  const indexOf = (ref: Ref): number => {
    const child = actors[ref];
    return child ? (outline[indexOf(child.parent)]?.machines?.[child.src] ?? -1) : 0;
  };
  const effects = [ROOT, ...Object.keys(actors).map(Number)].flatMap((ref) =>
    withSlots(
      (outline[indexOf(ref)]?.effects ?? []).map((one) => ({ ...one, state: stateKey(ref, one.state) })),
    ),
  );
  return slots.map((slot) => {
    const [, state, type, place] = /^([^.]*)\.(.*)\.(\d+)$/s.exec(slot) ?? [];
    return { slot, state, type, place, params: effects.find((one) => one.slot === slot)?.params };
  });
}
