// Runs many seeds of a scenario in this process, for test runners such as Jest and vitest.

import { parseObjects } from '../../client/inputs.ts';
import type { AnyManifest } from '../../client/kind-types.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { checkArgument, fields, must, ofType, refuse } from '../../schemas/options.ts';
import type { Divergence, Seed, SimResult } from '../engine/result.ts';
import { type FailureGroup, type FaultTotal, faultTotals, groupFailures } from '../engine/summary.ts';
import { scenarioOutcome } from '../reports/build.ts';
import { passedResult } from '../reports/test-error.ts';
import { remarkLines, reportText } from '../reports/text.ts';
import {
  type JudgedReport,
  type Judgement,
  judgementOf,
  VERDICT_RULES,
  type VerdictOptions,
} from '../reports/verdict.ts';
import { defaultScenario, parseScenario } from '../scenarios/parse.ts';
import type { Scenario } from '../scenarios/scenario.ts';
import type { ScenarioSpec } from '../scenarios/spec.ts';
import { checkDeterminism, shrink } from './replay.ts';
import { isSeed, runSeed } from './run.ts';
import { CODE_RULES, type UserCode } from './user-code.ts';

export interface SimulateOptions extends UserCode, VerdictOptions {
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

export interface Simulation extends Judgement {
  /** The report as text. */
  readonly summary: string;
  readonly failures: readonly FailureGroup<SimResult>[];
  readonly faults: readonly FaultTotal[];
  readonly divergence?: Divergence;
  readonly results: readonly SimResult[];
}

export const SIMULATE_OPTIONS = fields<SimulateOptions>({
  ...CODE_RULES,
  ...VERDICT_RULES,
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
 * With kinds or invariants of your own, the first seed runs twice to detect nondeterminism. Errors: `TestError` unless
 * it passed, and those of `runSeed`.
 *
 * @example
 * const scenario = { faults: [{ type: 'node-kill', duration: '7m' }] } as const;
 * await simulate({ manifests: await readFile('shop.yaml', 'utf8'), scenario, seeds: 20 });
 */
export async function simulate(options: SimulateOptions): Promise<Simulation> {
  checkArgument(SIMULATE_OPTIONS, options, 'options');
  const {
    manifests = [],
    scenario: source,
    seeds = 10,
    shrink: shrinks = true,
    accept,
    strict,
    ...code
  } = options;
  const clock = systemClock();
  const startedAt = clock.monotonic();
  const [objects, scenario] = [parseObjects(manifests), { ...scenarioOf(source), ...(accept && { accept }) }];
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
  const { report } = scenarioOutcome(
    {
      scenario,
      world: 'simulation',
      elapsedMs: clock.monotonic() - startedAt,
      warnings: [],
      runs: results.map((run, index) => (index === 0 ? { ...run, divergence } : run)),
      failures: failures.map(({ seeds: failed, example }) => ({ seeds: failed, example })),
    },
    { accept, strict },
  );
  const result: Simulation = {
    ...judgementOf(report),
    summary: summaryOf(report),
    failures,
    faults: faultTotals(scenario, results),
    results,
    ...(divergence && { divergence }),
  };
  return passedResult({ report, result });
}

function summaryOf(report: JudgedReport): string {
  if (report.verdict !== 'passed') return reportText(report);
  const { length } = report.cases;
  return [`${length} of ${length} seeds passed`, ...remarkLines(report)].join('\n');
}

/** Throws the summary of a simulation that did not pass, such as the `report` of a `TestError`. */
export function assertPassed(simulation: Simulation): void {
  if (typeof simulation?.passed !== 'boolean')
    refuse('assertPassed', 'must be given the awaited result of simulate');
  if (!simulation.passed) throw new Error(simulation.summary);
}

function scenarioOf(source: SimulateOptions['scenario']): Scenario {
  if (source === undefined) return defaultScenario();
  const isParsed =
    typeof source === 'object' && source !== null && 'durationMs' in source && 'name' in source;
  return isParsed ? (source as Scenario) : parseScenario(source as string | ScenarioSpec);
}
