// The same real containers on a node of Troupe and on a node of Kubernetes, which is the baseline. Each turn starts one
// side alone on a new isolated computer, and the side that goes first changes with each round.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { groupBy } from '../../schemas/group-by.ts';
import { type Figure, rounded } from '../figures.ts';
import { pathOf } from '../versus/programs.ts';
import { runIsolated } from './computer.ts';
import { KUBERNETES_PROGRAMS } from './kubernetes.ts';
import { selectedLoads } from './loads.ts';
import { compareTurns } from './samples.ts';

const SIDES = ['troupe', 'kubernetes'] as const;

/** `versus-kubelet` */
export async function* versusKubelet(): AsyncIterable<Figure> {
  const loads = selectedLoads(process.env.BENCH_LOADS);
  const rounds = roundCount(2);
  installKubernetes();
  yield* compare(rounds, loads);
}

/** `versus-start`. Each side's first turn stands apart, because it fills the page cache and Troupe's compile cache. */
export async function* versusStart(): AsyncIterable<Figure> {
  const rounds = roundCount(5);
  installKubernetes();
  rmSync(join(import.meta.dirname, '../../.compile-cache'), { recursive: true, force: true });
  for (const side of SIDES) {
    // The load `memory` rests until the host and the agent have written that cache.
    const [first] = await runIsolated(side, side === 'troupe' ? ['start', 'memory'] : ['start']);
    console.log(`# the first start of ${side}: ${rounded(first!.value)} ${first!.unit}`);
  }
  yield* compare(rounds, ['start']);
  yield* await runIsolated('troupe', ['get-pods']);
}

function roundCount(byDefault: number): number {
  const rounds = Number(process.env.BENCH_ROUNDS ?? byDefault);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error('BENCH_ROUNDS must be a positive integer');
  return rounds;
}

/** The isolated computer cannot download the programs. */
function installKubernetes(): void {
  for (const program of KUBERNETES_PROGRAMS) pathOf(program);
}

async function* compare(rounds: number, loads: readonly string[]): AsyncIterable<Figure> {
  const samples: (Figure & { readonly side: string })[] = [];
  for (let round = 0; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? SIDES : SIDES.toReversed()) {
      for (const figure of await runIsolated(side, loads)) samples.push({ ...figure, side });
    }
  }
  for (const [, row] of groupBy(samples, (sample) => sample.name)) {
    const valuesOf = (side: string) => row.filter((one) => one.side === side).map(({ value }) => value);
    yield compareTurns(row[0]!, valuesOf('troupe'), valuesOf('kubernetes'));
  }
}
