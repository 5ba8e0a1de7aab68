// Shrinks the plan of a failed audit run, and reports it with the command that replays it.
import { type Plan, partsOf, withOnly } from './plan.ts';
import { type Result, runInMemory } from './run.ts';

const MAX_RUNS = 150;

/** Leaves out ever smaller ranges of the plan's parts while the same rule is violated. */
export async function shrink(
  failed: Result,
  run: (plan: Plan) => Promise<Result> = runInMemory,
): Promise<Result> {
  const { rule } = failed.violations[0]!;
  let best = failed;
  let runs = 0;
  const parts = () => partsOf(best.journal.plan);
  for (let size = parts().length >> 1; size >= 1; size = Math.min(size, parts().length) >> 1)
    for (let end = parts().length; end > 0 && runs++ < MAX_RUNS; end -= size) {
      const kept = parts().filter((_, at) => at < end - size || at >= end);
      const result = await run(withOnly(best.journal.plan, kept));
      if (result.violations.some((one) => one.rule === rule)) best = result;
    }
  return best;
}

export function reportOf(result: Result): string {
  const { plan } = result.journal;
  return `${timelineOf(result)}\nReplay: ONLY="${partsOf(plan)}" npm run test:audit -- ${plan.seed}`;
}

export function timelineOf({ violations, journal: { lines } }: Result): string {
  // A line that only repeats an earlier one, as each round of repairs does, is shown eight times.
  const seen = new Map<string, number>();
  const shown = lines.filter(
    (line) => seen.set(line.slice(9), (seen.get(line.slice(9)) ?? 0) + 1).get(line.slice(9))! <= 8,
  );
  return [...violations.map(({ rule, detail }) => `Violated: ${rule}: ${detail}`), ...shown].join('\n');
}
