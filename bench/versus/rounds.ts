// Both sides run throughout and take turns in each round, so that a change in the computer's load affects both.
import { setTimeout as sleep } from 'node:timers/promises';
import { type Figure, quantile, rounded } from '../figures.ts';
import { cpuSeconds } from '../process-usage.ts';
import { Load } from './load.ts';
import type { Side } from './side.ts';

const IDLE_CHECK_MS = 500;
const IDLE_CORES = 0.2;
const IDLE_WITHIN_MS = 20_000;

type Work<T> = (load: Load, side: number) => Promise<T>;

/** The CPU time of a turn, with the work that follows its last reply. */
type CpuSeconds = Record<'control-plane' | 'nodes', number>;

export class Rounds {
  readonly #sides: readonly (Side & { readonly load: Load; cpu: CpuSeconds[] })[];

  /** The second side is the baseline. */
  constructor(sides: readonly Side[]) {
    this.#sides = sides.map((side) => ({ ...side, load: new Load(side.api), cpu: [] }));
  }

  async onEach<T>(work: Work<T>): Promise<T[]> {
    const results: T[] = [];
    for (const [index, { load, pids, nodesPid, cpu }] of this.#sides.entries()) {
      const [controlPlane, nodes] = [total(pids, cpuSeconds), cpuSeconds(nodesPid)];
      results.push(await work(load, index));
      await untilIdle(pids);
      cpu.push({
        'control-plane': total(pids, cpuSeconds) - controlPlane,
        nodes: cpuSeconds(nodesPid) - nodes,
      });
    }
    return results;
  }

  async median(name: string, unit: string, count: number, work: Work<number>): Promise<Figure> {
    for (const side of this.#sides) side.cpu = [];
    const rounds: number[][] = [];
    while (rounds.length < count) rounds.push(await this.onEach(work));
    const samples = this.#sides.map((_, side) => rounds.map((round) => round[side]!));
    if (count > 1) console.log(`# rounds: ${samples.map((side) => side.map(rounded).join(' ')).join('; ')}`);
    return figureOf(name, unit, samples);
  }

  /** The CPU time for each operation in the rounds of the last `median`. */
  cpuOfLastRow(name: string, operations: number): Figure[] {
    return (['control-plane', 'nodes'] as const).map((part) => {
      const samples = this.#sides.map(({ cpu }) => cpu.map((turn) => (turn[part] * 1_000) / operations));
      return figureOf(`${name}-${part}`, 'ms', samples);
    });
  }
}

function figureOf(name: string, unit: string, samples: readonly number[][]): Figure {
  const [value, baseline] = samples.map((side) => quantile(side, 0.5));
  return { name, unit, value: value!, baseline };
}

/** Waits until a control plane is nearly idle, so that no turn pays for the previous one. */
async function untilIdle(pids: readonly number[]): Promise<void> {
  for (const until = performance.now() + IDLE_WITHIN_MS; performance.now() < until; ) {
    const before = total(pids, cpuSeconds);
    await sleep(IDLE_CHECK_MS);
    if (total(pids, cpuSeconds) - before < (IDLE_CORES * IDLE_CHECK_MS) / 1_000) return;
  }
  console.log(`# a control plane is still busy ${IDLE_WITHIN_MS} ms after its turn`);
}

export function total(pids: readonly number[], usage: (pid: number) => number): number {
  return pids.reduce((sum, pid) => sum + usage(pid), 0);
}
