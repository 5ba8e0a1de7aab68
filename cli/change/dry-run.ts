// Parses `--dry-run` with kubectl's error message, and marks the output of a dry run.
import { UsageError } from '../errors.ts';

/** Returns true if the server should validate the change without storing it. */
export function parseDryRun(given: string | true | undefined): boolean {
  if (given === undefined || given === 'none') return false;
  if (given === 'server' || given === 'client') return true;
  throw new UsageError(
    `Invalid dry-run value (${given === true ? '' : given}). Must be "none", "server", or "client".`,
  );
}

export function markDryRun(line: string, isDryRun: boolean): string {
  return isDryRun ? `${line} (server dry run)` : line;
}
