// Summarizes the results of many seeds: groups similar failures, and counts the hits of each fault.
import { flattenSteps, type Scenario } from '../scenarios/scenario.ts';
import { isFault } from './plan.ts';
import type { RunResult, Seed, Violation } from './result.ts';

export interface FailureGroup<Result = RunResult> {
  readonly violation: Violation;
  readonly seeds: readonly Seed[];
  readonly example: Result;
}

export interface FaultTotal {
  readonly stepId: string;
  readonly type: string;
  readonly name?: string;
  /** 0 means that the fault never hit, so the runs did not test it. */
  readonly hits: number;
  /** The number of runs in which it hit. */
  readonly runs: number;
  /** Hit counts of its most frequent targets. */
  readonly hitCounts: Readonly<Record<string, number>>;
}

const MAX_HIT_NAMES = 20;

export function isSameFailure(left: Violation, right: Violation | undefined): boolean {
  return left.id === right?.id && left.subject === right.subject;
}

/** The largest group comes first. The example of a group is its first result. */
export function groupFailures<Result extends Pick<RunResult, 'seed' | 'violation'>>(
  results: readonly Result[],
): FailureGroup<Result>[] {
  const groups: (FailureGroup<Result> & { seeds: Seed[] })[] = [];
  for (const example of results) {
    const { violation, seed } = example;
    if (!violation) continue;
    const group = groups.find((one) => isSameFailure(one.violation, violation));
    if (group) group.seeds.push(seed);
    else groups.push({ violation, seeds: [seed], example });
  }
  return groups.sort((left, right) => right.seeds.length - left.seeds.length);
}

export function faultTotals(scenario: Scenario, results: readonly Pick<RunResult, 'steps'>[]): FaultTotal[] {
  return flattenSteps(scenario.steps)
    .filter(isFault)
    .map(({ id, type, name }) => {
      const byRun = results.map(({ steps }) => steps.filter(({ stepId, hits }) => stepId === id && hits > 0));
      const counts = new Map<string, number>();
      for (const [what, count] of byRun.flat().flatMap(({ hitCounts }) => Object.entries(hitCounts)))
        counts.set(what, (counts.get(what) ?? 0) + count);
      return {
        stepId: id,
        type,
        ...(name !== undefined && { name }),
        hits: byRun.flat().reduce((sum, { hits }) => sum + hits, 0),
        runs: byRun.filter((steps) => steps.length > 0).length,
        hitCounts: Object.fromEntries([...counts].sort(([, a], [, b]) => b - a).slice(0, MAX_HIT_NAMES)),
      };
    });
}
