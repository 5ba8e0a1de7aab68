// Turns a check of manifests into a test report. Only errors are findings of that report.
import { type CheckReport, type Finding, isFailure } from '../check/findings.ts';
import { checkSummary, findingLines, findingTitle } from './check-text.ts';
import type { Figure, Problem, TestCase } from './model.ts';
import type { Outcome } from './test-error.ts';
import { type Judgement, judge, judgementOf, type VerdictOptions } from './verdict.ts';

export type JudgedCheck = Omit<CheckReport, 'gaps'> & Judgement;

const loadViews = () => import('./check-view.tsx');

/** The install also runs without a workload. */
const BARE_INSTALL: TestCase = { group: 'The manifests', name: 'install' };

export function checkOutcome(checked: CheckReport, options: VerdictOptions = {}): Outcome<JudgedCheck> {
  const { gaps, ...rest } = checked;
  const { findings, accepted, experiments, assumptions, warnings, failOn } = rest;
  const others = findings.filter((one) => !isFailure(one, failOn));
  const figure: Figure = async () => (await loadViews()).overviewDrawing(others, experiments);
  const report = judge(
    {
      title: 'sim check',
      summary: checkSummary(checked),
      cases: experiments[0]
        ? experiments.map(({ name, workload }) => ({ group: workload, name }))
        : [BARE_INSTALL],
      findings: findings.filter((one) => isFailure(one, failOn)).map(problemOf),
      gaps,
      accepted: accepted.map(({ id, workload, acceptedBy }) => ({
        type: id,
        message: `${id} of ${workload} (${acceptedBy})`,
      })),
      warnings,
      notes: [
        { title: 'Also found', items: others.map((one) => `${findingTitle(one)}: ${one.effect}`) },
        { title: 'Assumed', items: assumptions },
      ],
      figures: [figure],
    },
    options,
  );
  return { report, result: { ...judgementOf(report), ...rest, warnings: report.warnings } };
}

function problemOf(finding: Finding): Problem {
  const { id, workload, effect, experiment } = finding;
  return {
    type: id,
    message: `${workload}: ${effect}`,
    details: [findingTitle(finding), ...findingLines(finding)],
    figure: async () => (await loadViews()).findingDrawing(finding),
    cases: [{ group: workload, name: experiment.name }],
  };
}
