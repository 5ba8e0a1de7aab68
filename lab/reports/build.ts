// Judges the runs of a scenario, for `sim run`, `simulate`, `lab run` and `startLab`.
import { timeLabel } from '../../dashboard/timeline/axis.ts';
import { stepGaps } from '../engine/no-effect.ts';
import type { RunProblem, RunResult, Seed, Violation } from '../engine/result.ts';
import { faultTotals } from '../engine/summary.ts';
import type { Scenario } from '../scenarios/scenario.ts';
import type { Problem, TestCase } from './model.ts';
import {
  type FailureReport,
  failureLines,
  pluralize,
  type Report,
  type SeedReport,
  shortList,
} from './report.ts';
import type { Outcome } from './test-error.ts';
import { judge, judgementOf, type VerdictOptions } from './verdict.ts';

const MAX_RUN_WARNINGS = 20;
/** These gaps leave a seed without a result. Any other is closed by a seed that does not have it. */
const GAPS_OF_ONE_SEED = ['no-verdict', 'incomplete', 'unfinished'];

/** The fields of a run that a report needs. */
export type RunSummary = SeedReport & Pick<RunResult, 'steps' | 'findings' | 'gaps' | 'warnings'>;

export interface Heading extends Pick<Report, 'title' | 'world' | 'elapsedMs' | 'warnings'> {
  readonly scenario: Scenario;
  /** What was not tested, apart from the gaps of the runs and of their steps. */
  readonly gaps?: readonly RunProblem[];
}

type Parts = Heading & { readonly runs: readonly RunSummary[] } & Pick<Report, 'failures' | 'passingExample'>;

export function summaryOf(run: RunSummary): RunSummary {
  const { steps, findings, gaps, warnings } = run;
  return { ...seedReportOf(run), steps, findings, gaps, warnings };
}

function seedReportOf({ seed, traceHash, violation, divergence }: SeedReport): SeedReport {
  return { seed, traceHash, violation, divergence };
}

/** Leaves out the replay file and the recording. */
function exampleOf(result: RunResult): RunResult {
  const { scenario, seed, endMs, steps, timeline, services, violation, explanation } = result;
  const { findings, gaps, warnings, events, logs, logExcerpt } = result;
  const evidence = { events, logs, logExcerpt };
  const run = { scenario, seed, endMs, steps, timeline, services };
  return { ...run, violation, explanation, findings, gaps, warnings, ...evidence };
}

/** It adds the gaps of the steps: a fault that hit nothing or too few targets, and a step that had no effect. */
export function scenarioOutcome(parts: Parts, options: VerdictOptions): Outcome<Report> {
  const { scenario, world, runs, failures, passingExample, title = scenario.name } = parts;
  const elapsedMs = Math.round(parts.elapsedMs);
  const caseOf = (seed: Seed): TestCase => ({ group: title, name: `seed ${seed}` });
  const view = (): Promise<typeof import('./report-view.tsx')> => import('./report-view.tsx');
  const violations = failures.map(
    (failure: FailureReport): Problem => ({
      type: failure.example.violation!.invariant,
      message: violationLine(failure.example.violation!),
      name: failure.example.violation!.name,
      details: failureLines(failure),
      figure: async () => (await view()).failureDrawing(failure),
      cases: failure.seeds.map(caseOf),
    }),
  );
  const divergences = runs.flatMap(({ seed, divergence }): Problem[] =>
    divergence ? [{ type: 'nondeterminism', message: divergence.message, cases: [caseOf(seed)] }] : [],
  );
  const isOpen = ({ type, cases }: Problem): boolean =>
    GAPS_OF_ONE_SEED.includes(type) || cases!.length === runs.length;
  const gaps = [...(parts.gaps ?? []), ...merged(runs, 'gaps', caseOf).filter(isOpen)];
  // A run can know more exactly why its fault hit nothing.
  const isNew = ({ name }: RunProblem): boolean => !gaps.some((one) => one.name === name);
  const report = judge(
    {
      title,
      summary: summaryText(runs, elapsedMs),
      elapsedMs,
      cases: runs.map(({ seed }) => caseOf(seed)),
      findings: [...violations, ...divergences, ...merged(runs, 'findings', caseOf)],
      gaps: [...gaps, ...stepGaps(scenario, runs).filter(isNew)],
      warnings: [
        ...parts.warnings,
        ...[...new Set(runs.flatMap(({ warnings }) => warnings))].slice(0, MAX_RUN_WARNINGS),
      ],
      figures: [async () => (await view()).runsDrawing(result)],
    },
    options,
  );
  // A single run lists only the faults that its seed drew and that shrinking kept.
  const isListed = (id: string): boolean =>
    runs.length > 1 || runs[0]!.steps.some(({ stepId }) => stepId === id);
  const result: Report = {
    apiVersion: 'lab.troupe.dev/v1',
    kind: 'Report',
    scenario: scenario.name,
    ...(parts.title !== undefined && { title }),
    world,
    ...judgementOf(report),
    findings: report.findings.map(({ message }) => message),
    elapsedMs,
    warnings: report.warnings,
    faults: faultTotals(scenario, runs).filter(({ stepId }) => isListed(stepId)),
    failures: failures.map((failure) => ({ ...failure, example: exampleOf(failure.example) })),
    passingExample: passingExample && exampleOf(passingExample),
    seeds: runs.map(seedReportOf),
  };
  return { report, result };
}

export function singleRunOutcome(run: RunResult, heading: Heading, options: VerdictOptions): Outcome<Report> {
  const failures = run.violation ? [{ seeds: [run.seed], example: run }] : [];
  const passingExample = run.violation ? undefined : run;
  return scenarioOutcome({ ...heading, runs: [run], failures, passingExample }, options);
}

/** The message of a user's invariant may be as short as `the condition is false`. */
function violationLine({ id, invariant, message }: Violation): string {
  const line = message.split('\n')[0]!;
  return id === invariant && !line.startsWith(id) ? `${id}: ${line}` : line;
}

function summaryText(runs: readonly RunSummary[], elapsedMs: number): string {
  const time = `in ${timeLabel(elapsedMs)}`;
  if (runs.length !== 1) return `${pluralize(runs.length, 'seed')} ${time}`;
  const { seed, traceHash } = runs[0]!;
  return `seed ${seed} ${time}${traceHash ? `, trace ${traceHash}` : ''}`;
}

/** Each problem stands once, in the words of the first seed that had it. */
function merged(
  runs: readonly RunSummary[],
  field: 'findings' | 'gaps',
  caseOf: (seed: Seed) => TestCase,
): Problem[] {
  const all = new Map<string, { problems: RunProblem[]; seeds: Set<Seed> }>();
  for (const { seed, [field]: problems } of runs) {
    for (const problem of problems) {
      const key = problem.name ?? problem.message;
      const group = all.get(key) ?? { problems: [], seeds: new Set() };
      all.set(key, group);
      const isNew = !group.problems.some(({ message }) => message === problem.message);
      if (group.seeds.add(seed).size === 1 && isNew) group.problems.push(problem);
    }
  }
  return [...all.values()].flatMap(({ problems, seeds }) =>
    problems.map((problem) => ({
      ...problem,
      ...(seeds.size < runs.length && {
        details: [`Seeds: ${shortList([...seeds])}`, ...(problem.details ?? [])],
      }),
      cases: [...seeds].map(caseOf),
    })),
  );
}
