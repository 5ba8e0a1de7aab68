#!/usr/bin/env node
// The `troupe` command: hands this process to run() and leaves with its exit code.
import { VERSION } from '../schemas/version.ts';

const argv = process.argv.slice(2);
const [command, flag, directory, mode, ...rest] = argv;

// The supervisor runs as long as its cluster, so it does not load the rest of the command.
if (command === 'up' && flag === '--directory' && mode === '--supervise' && rest.length === 0) {
  const { superviseInThisProcess } = await import('./up/supervisor-process.ts');
  process.exitCode = await superviseInThisProcess(directory!);
} else {
  const [{ run }, { processWorld }] = await Promise.all([import('./run.ts'), import('./world.ts')]);
  process.exitCode = await run(argv, processWorld(VERSION));
}
