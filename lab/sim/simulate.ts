// Runs many seeds of a scenario in this process, for test runners such as Jest and vitest.

import { parseObjects } from '../../client/inputs.ts';
import type { AnyManifest } from '../../client/kind-types.ts';
import { checkArgument, fields, must, ofType } from '../../schemas/options.ts';
import { stepGaps } from '../engine/no-effect.ts';
import type { Divergence, Seed, SimResult } from '../engine/result.ts';
import { type FailureGroup, type FaultTotal, faultTotals, groupFailures } from '../engine/summary.ts';
import { defaultScenario, parseScenario } from '../scenarios/parse.ts';
import type { Scenario } from '../scenarios/scenario.ts';
import type { ScenarioSpec } from '../scenarios/spec.ts';
import { checkDeterminism, shrink } from './replay.ts';
import { isSeed, runSeed } from './run.ts';
import { CODE_RULES, type UserCode } from './user-code.ts';

export interface SimulateOptions extends UserCode {
  /** Each run applies these manifests. Pass YAML or JSON text, or objects. Default: none. */
  readonly manifests?: string | AnyManifest | readonly AnyManifest[];
  /**
   * Each run follows this scenario. Pass the text of its file, its `spec`, or a parsed scenario. Default: a mix of
   * faults.
   */
  readonly scenario?: string | ScenarioSpec | Scenario;
  /** Each seed gives one run. Pass the seeds, or a number to use those from 1 up to it. Default: 10. */
  readonly seeds?: number | readonly Seed[];
  /** If true, the example of each group of failures is reduced to the steps that it needs. Default: true. */
  readonly shrink?: boolean;
}

export interface Simulation {
  /** No invariant was violated, and no run was found to be nondeterministic. */
  readonly passed: boolean;
  /** The verdict, the explanation of each group of failures, and the faults and steps that had no effect. */
  readonly summary: string;
  readonly failures: readonly FailureGroup<SimResult>[];
  readonly faults: readonly FaultTotal[];
  readonly divergence?: Divergence;
  readonly results: readonly SimResult[];
}

export const SIMULATE_OPTIONS = fields<SimulateOptions>({
  ...CODE_RULES,
  manifests: ofType('string', 'object'),
  scenario: ofType('string', 'object'),
  seeds: must('a positive integer or a non-empty array of seeds', (seeds) =>
    Array.isArray(seeds)
      ? seeds.length > 0 && seeds.every(isSeed)
      : Number.isInteger(seeds) && Number(seeds) > 0,
  ),
  shrink: ofType('boolean'),
});

/**
 * With kinds or invariants of your own, the first seed runs twice to detect nondeterminism. Errors: as for `runSeed`.
 *
 * @example
 * const scenario = { faults: [{ type: 'node-kill', duration: '7m' }] } as const;
 * assertPassed(await simulate({ manifests: await readFile('shop.yaml', 'utf8'), scenario, seeds: 20 }));
 */
export async function simulate(options: SimulateOptions): Promise<Simulation> {
  checkArgument(SIMULATE_OPTIONS, options, 'options');
  const { manifests = [], scenario: source, seeds = 10, shrink: shrinks = true, ...code } = options;
  const [objects, scenario] = [parseObjects(manifests), scenarioOf(source)];
  const results: SimResult[] = [];
  for (const seed of typeof seeds === 'number'
    ? Array.from({ length: seeds }, (_, index) => index + 1)
    : seeds) {
    const run = results.length === 0 && Object.keys(code).length > 0 ? checkDeterminism : runSeed;
    results.push(await run({ ...code, objects, scenario, seed }));
  }
  let { divergence } = results[0]!;
  const failures: FailureGroup<SimResult>[] = [];
  for (const group of groupFailures(results)) {
    const example = shrinks ? await shrink(group.example.replay!, code) : group.example;
    divergence ??= example.divergence;
    failures.push(
      example.divergence || !example.violation ? group : { ...group, example, violation: example.violation },
    );
  }
  const outcome = {
    failures,
    faults: faultTotals(scenario, results),
    results,
    ...(divergence && { divergence }),
  };
  return { passed: failures.length === 0 && !divergence, summary: summaryOf(scenario, outcome), ...outcome };
}

/** Throws the summary of a simulation that did not pass. */
export function assertPassed({ passed, summary }: Simulation): void {
  if (!passed) throw new Error(summary);
}

function scenarioOf(source: SimulateOptions['scenario']): Scenario {
  if (source === undefined) return defaultScenario();
  const isParsed =
    typeof source === 'object' && source !== null && 'durationMs' in source && 'name' in source;
  return isParsed ? (source as Scenario) : parseScenario(source as string | ScenarioSpec);
}

function summaryOf(
  scenario: Scenario,
  { results, failures, faults, divergence }: Omit<Simulation, 'passed' | 'summary'>,
): string {
  return [
    `${results.filter(({ violation }) => !violation).length} of ${results.length} seeds passed`,
    ...failures.flatMap(({ violation, seeds, example }) => [
      `${violation.invariant} failed in ${seeds.length} of them. Seed ${example.seed}:`,
      ...example.explanation,
    ]),
    ...(divergence ? [`nondeterministic: ${divergence.message}`] : []),
    ...faults
      .filter(({ hits }) => hits === 0)
      .map(({ type, name, stepId }) => `warning: ${type} (${name ?? stepId}) never hit`),
    ...stepGaps(scenario, results, 'simulation').map(({ message }) => `warning: ${message}`),
    ...new Set(results.flatMap(({ warnings }) => warnings.map((warning) => `warning: ${warning}`))),
  ].join('\n');
}
