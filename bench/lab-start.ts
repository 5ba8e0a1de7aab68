// The time that a test waits for its machines.

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { programPath } from '../daemon/supervision/roles.ts';
import { timed } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';

const ROUNDS = 5;

const START_LAB = `
require(process.argv[1]).startLab({ nodes: 3, accept: ['no-fault', 'no-check'] }).then((lab) => {
  console.log(performance.now());
  return lab.stop();
});`;

/** `lab-start`: from process start to three Ready nodes; baseline: `troupe up --detach`, which waits for one. */
export async function labStart(): Promise<Figure[]> {
  const library = join(programPath(), '../../lib/lab.cjs');
  const labs: number[] = [];
  const plain: number[] = [];
  for (let round = 0; round < scaled(ROUNDS); round += 1) {
    plain.push(await plainUpMs());
    labs.push(Number(await node('--eval', START_LAB, library)));
  }
  return [{ name: 'lab-start', value: quantile(labs, 0.5), unit: 'ms', baseline: quantile(plain, 0.5) }];
}

async function node(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args)).stdout;
}

async function plainUpMs(): Promise<number> {
  const directory = await mkdtemp(join(tmpdir(), 'troupe-bench-'));
  const troupe = (...args: string[]) =>
    node(programPath(), ...args, '--cluster', 'bench', '--directory', directory);
  try {
    return await timed(() => troupe('up', '--detach'));
  } finally {
    await troupe('down', '--yes', '--volumes');
    await rm(directory, { recursive: true, force: true });
  }
}
