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
  readonly #sides: readonly { readonly side: Side; readonly load: Load; cpu: CpuSeconds[] }[];

  /** The second side is the baseline. */
  constructor(sides: readonly Side[]) {
    this.#sides = sides.map((side) => ({ side, load: new Load(side.api), cpu: [] }));
  }

  async onEach<T>(work: Work<T>): Promise<T[]> {
    const results: T[] = [];
    for (const [index, { side, load, cpu }] of this.#sides.entries()) {
      const { pids, nodesPid } = side;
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
    const rounds = await this.#repeat(count, work);
    return medianOfRounds(
      name,
      unit,
      this.#sides.map((_, side) => rounds.map((round) => round[side]!)),
    );
  }

  /** The control plane's CPU time for each of the `operations` of `work`, as the median of `count` rounds. */
  async cpuOfEach(name: string, operations: number, count: number, work: Work<void>): Promise<Figure> {
    await this.#repeat(count, work);
    return medianOfRounds(name, 'ms', this.#cpuSamples('control-plane', operations));
  }

  /** The CPU time for each operation in the rounds of the last `median`. */
  cpuOfLastRow(name: string, operations: number): Figure[] {
    return (['control-plane', 'nodes'] as const).map((part) =>
      figureOf(`${name}-${part}`, 'ms', this.#cpuSamples(part, operations)),
    );
  }

  /** Kills each control plane. The CPU time to start it again, with the command that does so, and to do `work`. */
  async restart(name: string, work: Work<unknown>): Promise<Figure> {
    const commandSeconds = () => cpuSeconds(process.pid, true) - cpuSeconds(process.pid);
    const samples: number[][] = [];
    for (const [index, { side, load }] of this.#sides.entries()) {
      await side.kill();
      // The start can block this process before it sees that its connections have ended.
      side.api.close();
      const before = commandSeconds();
      await side.start();
      await work(load, index);
      await untilIdle(side.pids);
      samples.push([1_000 * (total(side.pids, cpuSeconds) + commandSeconds() - before)]);
    }
    return figureOf(name, 'ms', samples);
  }

  async #repeat<T>(count: number, work: Work<T>): Promise<T[][]> {
    for (const side of this.#sides) side.cpu = [];
    const rounds: T[][] = [];
    while (rounds.length < count) rounds.push(await this.onEach(work));
    return rounds;
  }

  #cpuSamples(part: keyof CpuSeconds, operations: number): number[][] {
    return this.#sides.map(({ cpu }) => cpu.map((turn) => (turn[part] * 1_000) / operations));
  }
}

/** Prints each side's rounds, if there are several. */
function medianOfRounds(name: string, unit: string, samples: readonly number[][]): Figure {
  if (samples[0]!.length > 1)
    console.log(`# rounds: ${samples.map((side) => side.map(rounded).join(' ')).join('; ')}`);
  return figureOf(name, unit, samples);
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
