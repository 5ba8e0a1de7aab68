// Runs the emulated machine manually. With `--run`, it runs any program, which sees the files of this machine. With
// `--systemd`, it runs specs/machine, which boot their own machines.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TOOLS } from '../build.mjs';
import { ensurePackages } from '../debian.mjs';
import { exitCodeOf } from '../decide.mjs';
import { ensureNewerPrograms } from '../newer-programs.mjs';
import { print } from '../progress.mjs';
import { passSignals, run, SetupProblem, Stopped } from '../run.mjs';
import { ensureKernel } from './kernel.mjs';
import { runInside } from './machine.mjs';

const TIMEOUT_MS = 10 * 60_000;
const root = join(import.meta.dirname, '../..');

async function runProgram([program, ...args]) {
  await ensurePackages(import.meta.dirname);
  const kernel = await ensureKernel(root);
  const shared = mkdtempSync(join(tmpdir(), 'troupe-shared-'));
  try {
    return (await runInside(program, args, { kernel, shared, cwd: process.cwd(), boundMs: TIMEOUT_MS })).code;
  } finally {
    rmSync(shared, { recursive: true, force: true });
  }
}

async function runMachineSpecs(args) {
  for (const table of ['debian.json', 'debian-specs.json']) await ensurePackages(join(root, 'setup'), table);
  for (const table of ['debian.json', 'debian-systemd.json'])
    await ensurePackages(import.meta.dirname, table);
  const problem = await ensureNewerPrograms(root);
  if (problem !== undefined) throw new SetupProblem(problem);
  await ensureKernel(root);
  const options = [
    '--roots=specs/machine',
    '--testPathIgnorePatterns=/node_modules/',
    '--runInBand',
    '--verbose',
  ];
  return exitCodeOf(await run(process.execPath, [TOOLS.jest, ...options, ...args], { cwd: root }));
}

passSignals();
const [first, ...rest] = process.argv.slice(2);
try {
  const mode = { '--run': runProgram, '--systemd': runMachineSpecs }[first];
  if (!mode)
    throw new SetupProblem(
      'use --run PROGRAM or --systemd; "npm run test:system -- specs/kernel" runs the specs',
    );
  process.exitCode = await mode(rest);
} catch (error) {
  print(error instanceof SetupProblem || error instanceof Stopped ? error.message : error.stack);
  process.exitCode = error instanceof Stopped ? exitCodeOf({ signal: error.signal }) : 1;
}
