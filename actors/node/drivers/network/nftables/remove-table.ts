// Takes a table of a node out of the packet filter.
import { TroupeError } from '../../../../../schemas/errors.ts';
import { runProgram } from '../../runtime/programs.ts';
import type { Run } from '../real-routes.ts';

/** In nftables' words. Adding first makes that deleting does not fail when there is none. */
export function noTable(table: string): string {
  return `add table ip ${table}\ndelete table ip ${table}\n`;
}

/** Idempotent. Errors: `SETUP`. */
export async function removeTable(table: string, run: Run = runProgram): Promise<void> {
  const { exitCode, stderr } = await run('nft', ['-f', '-'], noTable(table));
  if (exitCode !== 0 && exitCode !== 127) {
    throw new TroupeError('SETUP', `the table ${table} cannot be removed: ${stderr.trim()}`);
  }
}
