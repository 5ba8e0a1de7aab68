// Notices a shared flag whose value a later one replaces. As in kubectl, the last one counts.
import type { Command } from 'commander';

/** Returns the warnings, which are added while the program parses its arguments. */
export function repeatedFlagWarnings(program: Command): ReadonlySet<string> {
  const warnings = new Set<string>();
  for (const option of program.options) {
    const values = new Set<unknown>();
    program.on(`option:${option.name()}`, (value: unknown) => {
      if (values.add(value).size > 1)
        warnings.add(`${option.long} is given more than once. Only its last value is used`);
    });
  }
  return warnings;
}
