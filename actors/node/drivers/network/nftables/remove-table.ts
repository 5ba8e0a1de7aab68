// Takes a table of a node out of the packet filter.
import { TroupeError } from '../../../../../schemas/errors.ts';
import { runProgram } from '../../runtime/programs.ts';
import type { Run } from '../real-routes.ts';

/** In nftables' words. Adding first makes that deleting does not fail when there is none. */
export function noTable(table: string, family = 'ip'): string {
  return `add table ${family} ${table}\ndelete table ${family} ${table}\n`;
}

/** Idempotent. Errors: `SETUP`. */
export async function removeTable(table: string, run: Run = runProgram, family = 'ip'): Promise<void> {
  const { exitCode, stderr } = await run('nft', ['-f', '-'], noTable(table, family));
  // Without nft, or without this family in the kernel, there is no table.
  if (exitCode !== 0 && exitCode !== 127 && !stderr.includes('not supported')) {
    throw new TroupeError('SETUP', `the table ${table} cannot be removed: ${stderr.trim()}`);
  }
}
