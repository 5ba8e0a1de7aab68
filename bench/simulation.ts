// The CPU cost of the simulation. `BENCH_BASELINE` names a built checkout of 3e8b1fe, which runs the same workloads.
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseObjects } from '../client/inputs.ts';
import { runScenario } from '../lab/engine/run.ts';
import { assertPassed, parseScenario, simulate } from '../lab/index.ts';
import { SimWorld } from '../lab/sim/world.ts';
import type { Figure } from './figures.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const KERNEL_SEEDS = 50;
const IDLE_HOURS = 4;
const SAMPLE_SEEDS = 100;

interface KernelSeeds {
  /** `swarm` holds the settings of the run. `broken` is the error of a failed run. */
  runSeed(options: { seed: number; swarm: object }): Promise<{ broken?: Error }>;
}

export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/**
 * CPU seconds per seed, including warm-up, of this version and then the baseline. They alternate, so that they see the
 * same load on the computer.
 */
async function costs(versions: readonly KernelSeeds[], seeds: number, swarm: object): Promise<number[]> {
  const means = versions.map(() => 0);
  for (let seed = 0; seed < seeds; seed += 1) {
    for (const [index, version] of versions.entries()) {
      const start = cpuSeconds();
      const { broken } = await version.runSeed({ seed, swarm });
      if (broken) throw broken;
      means[index]! += (cpuSeconds() - start) / seeds;
    }
  }
  return means;
}

/** The seeds of `specs/sim/kernel.long.spec.ts`, since 3e8b1fe cannot run scenarios. */
export async function simKernel(): Promise<Figure[]> {
  const baseline = process.env.BENCH_BASELINE && resolve(process.env.BENCH_BASELINE, 'dist/lab/sim/run.js');
  if (baseline && !existsSync(baseline))
    throw new Error(`BENCH_BASELINE is not a built checkout: ${baseline} is missing`);
  const { build } = await import('esbuild');
  const outfile = resolve(ROOT, 'dist/.kernel-seeds.js');
  const entryPoints = [resolve(ROOT, 'specs/sim/support/run.ts')];
  await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
  const files = baseline ? [outfile, baseline] : [outfile];
  const versions: KernelSeeds[] = await Promise.all(files.map((file) => import(pathToFileURL(file).href)));
  const rates = (await costs(versions, KERNEL_SEEDS, { realAgents: true })).map((seconds) => 1 / seconds);
  return [{ name: 'sim-kernel-seeds', value: rates[0]!, unit: 'seeds/CPU-s', baseline: rates[1] }];
}

/** The hour after three replicas have settled on three nodes and two hosts. The baseline does not skip idle time. */
export async function simIdle(): Promise<Figure[]> {
  const objects = parseObjects(await readExample('spread.yaml'));
  const modes = [true, false].map((skipIdleTime) => ({ skipIdleTime, seconds: 0, messages: 0 }));
  // Seed 0 is the warm-up.
  for (let seed = 0; seed <= IDLE_HOURS; seed += 1) {
    for (const mode of modes) {
      const scenario = parseScenario({ cluster: { skipIdleTime: mode.skipIdleTime }, duration: '1h' });
      const world = new SimWorld(scenario, seed);
      const marks: { seconds: number; messages: number }[] = [];
      const onPhase = () => void marks.push({ seconds: cpuSeconds(), messages: world.trace.messages });
      await world.start();
      const { violation } = await world.timeline.until(
        runScenario(world, { objects, scenario, seed, onPhase }),
      );
      if (violation) throw new Error(violation.message);
      if (seed === 0) continue;
      for (const what of ['seconds', 'messages'] as const)
        mode[what] += (marks[1]![what] - marks[0]![what]) / IDLE_HOURS;
    }
  }
  const [skipping, full] = modes;
  return [
    { name: 'sim-idle-hour', value: skipping!.seconds, unit: 'CPU-s', baseline: full!.seconds },
    { name: 'sim-idle-messages', value: skipping!.messages, unit: 'messages', baseline: full!.messages },
  ];
}

function readExample(name: string): Promise<string> {
  return readFile(resolve(ROOT, 'examples/simulation', name), 'utf8');
}

/** Three replicas under the node-loss scenario: the share of one worker when two run 200 seeds. */
export async function simSample(): Promise<Figure[]> {
  const [manifests, scenario] = [await readExample('spread.yaml'), await readExample('node-loss.yaml')];
  const start = cpuSeconds();
  assertPassed(await simulate({ manifests, scenario, seeds: SAMPLE_SEEDS }));
  return [{ name: 'sim-sample', value: cpuSeconds() - start, unit: 'CPU-s' }];
}
