// Recognizes the entries of `upgrades` that the check of a release prints. Pure.

import { TroupeError } from '../../../schemas/errors.ts';

/** Stands for a name or a value that only the user knows. */
export const PLACEHOLDER = 'TODO_VALUE';

/** Reads the source text, since no stored actor may reach the placeholder yet. Errors: `INVALID`. */
export function checkPlaceholders(upgrade: { up: unknown; down: unknown }, where: string): void {
  for (const name of ['up', 'down'] as const)
    if (new RegExp(`\\b${PLACEHOLDER}\\b`).test(String(upgrade[name])))
      throw new TroupeError(
        'INVALID',
        `${where}: ${name} still has the placeholder ${PLACEHOLDER}; replace it by the name or the value`,
      );
}
