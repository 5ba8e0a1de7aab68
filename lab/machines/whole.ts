// Whether a lab is whole. One that was interrupted while it was made or taken down, or whose box has started again
// since, has lost what its cluster knew: it is only good for being taken down, and whoever wants more of it is told
// so.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { TroupeError } from '../../schemas/errors.ts';
import { type LabPlan, placesOf, SWITCH } from './plan.ts';
import { powerOf } from './power.ts';

export function markWhole({ directory }: LabPlan): void {
  writeFileSync(placesOf(directory).whole, '', { mode: 0o600 });
}

/** Before any of it is taken away. */
export function unmarkWhole(directory: string): void {
  rmSync(placesOf(directory).whole, { force: true });
}

/** Errors: `SETUP` with the cure. */
export function needsWhole(plan: LabPlan): void {
  const places = placesOf(plan.directory);
  const lab = `lab "${plan.name}"`;
  if (!existsSync(places.whole)) {
    throw new TroupeError('SETUP', `${lab} is incomplete or still being created: ${takeDown(plan)}`);
  }
  if (powerOf(places.machine(SWITCH)) === 'off') {
    throw new TroupeError(
      'SETUP',
      `the network switch of ${lab} is down, possibly after a reboot: ${takeDown(plan)}`,
    );
  }
}

/** What to do about a lab that is not as it is wanted. */
export function takeDown({ name, directory }: LabPlan): string {
  return `remove it first (troupe lab down --name ${name} --directory ${directory})`;
}
