// Implements the checks' probe on the real computer.
import { readdir, readFile, stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { findProgram } from '../../actors/node/drivers/runtime/processes.ts';
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';
import type { ComputerProbe } from './check.ts';

export function realProbe(): ComputerProbe {
  return {
    read: (path) => readFile(path, 'utf8').catch(() => undefined),
    list: (path) => readdir(path).catch(() => []),
    program: findProgram,
    run: runProgram,
    mode: (path) =>
      stat(path).then(
        ({ mode }) => mode & 0o777,
        () => undefined,
      ),
    freeBytes,
  };
}

/** Uses the nearest ancestor directory that exists. */
async function freeBytes(path: string): Promise<number | undefined> {
  // Not retry(): each step tries another path.
  for (let at = path; ; at = dirname(at)) {
    try {
      const { bavail, bsize } = await statfs(at);
      return bavail * bsize;
    } catch {
      if (at === dirname(at)) return undefined;
    }
  }
}
