// Checks that a lab has the requested profile. Its machines get their profile when it is created.
import { TroupeError } from '../../schemas/errors.ts';
import type { ProfileName } from '../scenarios/scenario.ts';
import { labRemovalHint } from './completeness.ts';
import { type LabPlan, membersOf } from './plan.ts';

/** Errors: `SETUP`. */
export function checkProfile(plan: LabPlan, profile: ProfileName = 'kubernetes'): void {
  const actual = plan.profile ?? 'troupe';
  if (actual === profile) return;
  const found = `lab "${plan.name}" has the profile ${actual} and not ${profile}`;
  const remedy =
    membersOf(plan).length > 0
      ? 'choose another --name, since members have no other profile'
      : `${labRemovalHint(plan)} and create it with --profile ${profile}`;
  throw new TroupeError('SETUP', `${found}: pass --profile ${actual}, or ${remedy}`);
}
