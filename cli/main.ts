#!/usr/bin/env node
// The entry point of the `troupe` command: calls run() with the real process and sets the exit code.
// What it imports at its top loads before the compile cache is on.

import { dirname } from 'node:path';
import { useCompileCache } from './compile-cache.ts';

const argv = process.argv.slice(2);
const [command, flag, directory, mode, ...rest] = argv;

// `troupe sim` loads users' modules, which do not belong in the package's cache.
if (!argv.includes('sim')) useCompileCache(dirname(import.meta.dirname));

// The supervisor lives as long as its cluster, so it avoids loading the rest of the CLI.
if (command === 'up' && flag === '--directory' && mode === '--supervise' && rest.length === 0) {
  const { superviseInThisProcess } = await import('./up/supervisor-process.ts');
  process.exitCode = await superviseInThisProcess(directory!);
} else {
  const [{ run }, { processWorld }] = await Promise.all([import('./run.ts'), import('./world.ts')]);
  process.exitCode = await run(argv, processWorld());
  // The explored module may have left a timer or a socket open.
  if (argv.some((word, at) => word === 'sim' && argv[at + 1] === 'explore'))
    process.stdout.write('', () => process.stderr.write('', () => process.exit()));
}
