// The slot of an entry effect names its state and its place there, and is the same when the effect is resumed. Pure.

import { sha256 } from '../../../messaging/system/digest.ts';
import type { Effect } from './step.ts';

export function digestOf(text: string): string {
  return sha256(text).slice(0, 12);
}

/** Gives a slot to each entry effect whose state is still active after these effects. */
export function withSlots(effects: readonly Effect[]): Effect[] {
  const counts = new Map<string, number>();
  return effects.map((effect, index) => {
    const { state, type } = effect;
    if (state === undefined || effects.slice(index).some(({ exits }) => exits === state)) return effect;
    const name = `${state} ${type}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    return { ...effect, slot: `${digestOf(state)}.${type}.${counts.get(name)}` };
  });
}
