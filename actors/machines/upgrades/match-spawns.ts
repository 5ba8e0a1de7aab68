// Finds the logic of a child that `spawnChild` started with inline logic, and that is stored under a position. Pure.

import { UpgradeNeeded } from '../xstate/declarations.ts';
import type { Comparison } from './match.ts';

/** The state or the named action that spawns it. */
const ownerOf = (src: string): string => src.replace(/^xstate\.spawn\.\d+\./, '');

/** Returns the name of the child's logic in this release. Throws `UpgradeNeeded`. */
export function matchSpawn(src: string, { former, outline: { spawns: now } }: Comparison): string {
  const before = former.outline?.spawns ?? {};
  if (!Object.hasOwn(before, src) || before[src] === now[src]) return src;
  const same = Object.keys(now).filter((name) => now[name] === before[src] && now[name] !== before[name]);
  if (same.length === 1) return same[0]!;
  const onlyIn = (own: typeof now, other: typeof now) =>
    Object.keys(own).filter(
      (name) => ownerOf(name) === ownerOf(src) && !Object.values(other).includes(own[name]!),
    );
  const [lost, gained] = [onlyIn(before, now), onlyIn(now, before)];
  if (lost.length === 1 && gained.length === 1) return gained[0]!;
  throw new UpgradeNeeded(
    `it is unclear which logic continues the spawned child of "${src}"; name that logic in setup({ actors }), and ` +
      'append { up(record), down(record) } to `upgrades` that sets it as `src` in `record.actor.machine.actors`',
  );
}
