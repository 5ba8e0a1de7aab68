// Parses `--dry-run` with kubectl's error message, and marks the output of a dry run.
import { UsageError } from '../errors.ts';

export type DryRunMode = 'none' | 'client' | 'server';

/** As in kubectl, the flag alone means `client`. It arrives here as `true`. */
export function parseDryRunMode(given: string | true | undefined = 'none'): DryRunMode {
  if (String(given) === 'true') return 'client';
  if (given === 'none' || given === 'client' || given === 'server') return given;
  throw new UsageError(`Invalid dry-run value (${given}). Must be "none", "server", or "client".`);
}

/** For a change that only the server can validate. Returns true if it must not be stored. */
export function parseDryRun(given: string | true | undefined): boolean {
  return parseDryRunMode(given) !== 'none';
}

export function markDryRun(line: string, isDryRun: boolean): string {
  return isDryRun ? `${line} (server dry run)` : line;
}
