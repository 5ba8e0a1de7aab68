// `versus-kubelet`: the same real containers on a node of Troupe and on a node of Kubernetes, which is the baseline.
// Each turn starts one side alone on a new isolated computer, and the side that goes first changes with each round.
import { groupBy } from '../../schemas/group-by.ts';
import { type Figure, rounded } from '../figures.ts';
import { pathOf } from '../versus/kubernetes.ts';
import { runIsolated } from './computer.ts';
import { KUBERNETES_PROGRAMS } from './kubernetes.ts';
import { selectedLoads } from './loads.ts';

const SIDES = ['troupe', 'kubernetes'] as const;

export async function* versusKubelet(): AsyncIterable<Figure> {
  const rounds = Number(process.env.BENCH_ROUNDS ?? 2);
  if (!Number.isInteger(rounds) || rounds < 1) throw new Error('BENCH_ROUNDS must be a positive integer');
  const loads = selectedLoads(process.env.BENCH_LOADS);
  // The isolated computer cannot download them.
  for (const program of KUBERNETES_PROGRAMS) pathOf(program);
  const samples: (Figure & { readonly side: string })[] = [];
  for (let round = 0; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? SIDES : SIDES.toReversed()) {
      for (const figure of await runIsolated(side, loads)) samples.push({ ...figure, side });
    }
  }
  for (const [name, row] of groupBy(samples, (sample) => sample.name)) {
    const sides = SIDES.map((side) => row.filter((one) => one.side === side).map(({ value }) => value));
    if (rounds > 1) console.log(`# rounds: ${sides.map((side) => side.map(rounded).join(' ')).join('; ')}`);
    const [value, baseline] = sides.map((side) => side.reduce((sum, one) => sum + one) / rounds);
    yield { name, unit: row[0]!.unit, value: value!, baseline };
  }
}
