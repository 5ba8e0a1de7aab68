// Runs Jest on specs/kernel in the emulated machine, as a job of the queue. The arguments go to Jest.
import { dirname, join } from 'node:path';
import { exitCodeOf } from '../decide.mjs';
import { INCLUDE_KERNEL_SPECS, jestArguments, specVariables } from '../jest-command.mjs';
import { runJestInside } from './specs.mjs';

const root = join(import.meta.dirname, '../..');
const counts = process.env.TROUPE_SPEC_COUNTS;
const options = [INCLUDE_KERNEL_SPECS];
const args = jestArguments(root, { folders: ['kernel'], options, args: process.argv.slice(2) });
const env = specVariables({ counts, shared: dirname(counts) });
process.exitCode = exitCodeOf(await runJestInside(process.execPath, args, { cwd: root, env }));
