// Deletes one of a node's nftables tables.

import { runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/**
 * Returns the script that deletes a table. It adds the table first, so that it succeeds if the table does not exist.
 */
export function deleteTableScript(table: string, family = 'ip'): string {
  return `add table ${family} ${table}\ndelete table ${family} ${table}\n`;
}

/** Idempotent. Errors: `SETUP`. */
export async function removeTable(
  table: string,
  run: typeof runProgram = runProgram,
  family = 'ip',
): Promise<void> {
  const { exitCode, stderr } = await run('nft', ['-f', '-'], deleteTableScript(table, family));
  // If nft is not installed or the kernel lacks this family, the table cannot exist.
  if (exitCode !== 0 && exitCode !== 127 && !stderr.includes('not supported')) {
    throw new TroupeError('SETUP', `the table ${table} cannot be removed: ${stderr.trim()}`);
  }
}
