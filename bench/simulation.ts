// The CPU cost of the simulation. `BENCH_BASELINE` names a built checkout of 3e8b1fe, which runs the same workloads.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Figure } from './figures.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const KERNEL_SEEDS = 80;
const IDLE_HOURS = 3;
const SAMPLE_SEEDS = 100;

/** Runs `work` in a new process, with the exports of the module as `sim`. Loading is not measured; warm-up is. */
async function cpuSeconds(module: string, work: string): Promise<number> {
  const program = `
    const sim = await import(${JSON.stringify(pathToFileURL(module))});
    const start = process.cpuUsage();
    ${work}
    const { user, system } = process.cpuUsage(start);
    console.log((user + system) / 1e6);`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  return Number(stdout);
}

function kernelWork(seeds: number, swarm: object): string {
  return `for (let seed = 0; seed < ${seeds}; seed += 1) {
    const { broken } = await sim.runSeed({ seed, swarm: ${JSON.stringify(swarm)} });
    if (broken) throw broken;
  }`;
}

/** The seeds of `specs/sim/kernel.spec.ts`, which are the only workload that 3e8b1fe can simulate. */
export async function simKernel(): Promise<Figure[]> {
  const baseline = process.env.BENCH_BASELINE && resolve(process.env.BENCH_BASELINE, 'dist/lab/sim/run.js');
  if (baseline && !existsSync(baseline))
    throw new Error(`BENCH_BASELINE is not a built checkout: ${baseline} is missing`);
  const { build } = await import('esbuild');
  const outfile = resolve(ROOT, 'dist/.kernel-seeds.js');
  const entryPoints = [resolve(ROOT, 'specs/sim/support/run.ts')];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const compare = async (
    name: string,
    unit: string,
    work: string,
    from: (seconds: number) => number,
  ): Promise<Figure> => ({
    name,
    unit,
    value: from(await cpuSeconds(outfile, work)),
    baseline: baseline ? from(await cpuSeconds(baseline, work)) : undefined,
  });
  const quiet = {
    clients: 0,
    twins: false,
    latencyMs: 0,
    rates: {},
    blows: {},
    safetyMs: IDLE_HOURS * 3_600_000,
  };
  const idle = kernelWork(1, { ...quiet, realAgents: true, nodes: 3, hosts: 2, shards: 16 });
  const busy = kernelWork(KERNEL_SEEDS, { realAgents: true });
  return [
    await compare('sim-kernel-seeds', 'seeds/CPU-s', busy, (seconds) => KERNEL_SEEDS / seconds),
    await compare('sim-idle-hour', 'CPU-s', idle, (seconds) => seconds / IDLE_HOURS),
  ];
}

/** Three replicas under the node-loss scenario: the share of one worker when two run 200 seeds. */
export async function simSample(): Promise<Figure[]> {
  const read = (name: string) => readFile(resolve(ROOT, 'examples/simulation', name), 'utf8');
  const options = {
    manifests: await read('spread.yaml'),
    scenario: await read('node-loss.yaml'),
    seeds: SAMPLE_SEEDS,
  };
  const work = `sim.assertPassed(await sim.simulate(${JSON.stringify(options)}));`;
  return [
    { name: 'sim-sample', value: await cpuSeconds(resolve(ROOT, 'dist/lab/index.js'), work), unit: 'CPU-s' },
  ];
}
