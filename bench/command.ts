// Runs and times the compiled `troupe` command.
import { execFile } from 'node:child_process';
import { programPath } from '../daemon/supervision/roles.ts';

export const MAIN = programPath();
/** Timeout of each command, so that a benchmark cannot hang. */
export const LIMIT_MS = 120_000;

export async function timed(work: () => Promise<unknown>): Promise<number> {
  const since = performance.now();
  await work();
  return performance.now() - since;
}

export function troupe(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = { env: { ...process.env, ...env }, timeout: LIMIT_MS };
    execFile(process.execPath, [MAIN, ...args], options, (error, stdout, stderr) => {
      if (error) reject(new Error(`troupe ${args[0]}: ${stderr}`));
      else resolve(stdout);
    });
  });
}
