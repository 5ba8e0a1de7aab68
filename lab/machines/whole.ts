// Tracks whether a lab is complete. A lab has lost its cluster state if its creation or removal was interrupted, or if
// the system has rebooted. Such a lab can only be removed, and other commands fail with an error that explains this.
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { TroupeError } from '../../schemas/errors.ts';
import { type LabPlan, placesOf, SWITCH } from './plan.ts';
import { powerOf } from './power.ts';

export function markWhole({ directory }: LabPlan): void {
  writeFileSync(placesOf(directory).whole, '', { mode: 0o600 });
}

/** Call it before removing any part of the lab. */
export function unmarkWhole(directory: string): void {
  rmSync(placesOf(directory).whole, { force: true });
}

/** Errors: `SETUP`, with instructions to remove the lab. */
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

/** The hint that tells the user how to remove a lab. */
export function takeDown({ name, directory }: LabPlan): string {
  return `remove it first (troupe lab down --name ${name} --directory ${directory})`;
}
