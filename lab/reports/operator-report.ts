// Describes the test of an operator as a report.
import { differenceText } from '../operator/expectation.ts';
import type { OperatorReport, OperatorRunResult } from '../operator/result.ts';
import type { Problem, TestReport } from './model.ts';
import { caseOf, exitFinding, totalsOf } from './program-runs.ts';
import type { Judgement } from './verdict.ts';

const MAX_DIFFERENCES = 20;

/** What the runs have shown, before it is judged. */
export type OperatorEvidence = Omit<OperatorReport, keyof Judgement>;

/** Says how to repeat the run of a fault. */
export type RepeatLine = (id: string, seed: number) => string;

export function operatorReport(
  { runs, seed, serviceAccount, unexpectedExit, varyingFields, warnings }: OperatorEvidence,
  gaps: readonly Problem[],
  repeat: RepeatLine,
): TestReport {
  const problemOf = (run: OperatorRunResult, type: string, message: string): Problem => {
    const { fault, differences, denials = [] } = run;
    const omitted = differences.length - MAX_DIFFERENCES;
    const details = [
      ...denials.map((denial) => `RBAC: the operator ${denial}`),
      ...differences.slice(0, MAX_DIFFERENCES).map(differenceText),
      ...(omitted > 0 ? [`and ${omitted} more in the JSON report`] : []),
      `To repeat it: ${repeat(fault.id, seed)}`,
    ];
    return { type, message, details, cases: [caseOf(run)] };
  };
  const momentOf = ({ fault, step }: OperatorRunResult): string =>
    `${step > 0 ? ` after step ${step}` : ''} when ${fault.description}`;
  const failed = runs.filter(({ outcome }) => outcome === 'failed');
  const timedOut = runs.filter(({ outcome }) => outcome === 'timed-out');
  const advice = 'end its loop, ignore the field that keeps changing, or raise --timeout';
  return {
    title: 'operator',
    summary: `${totalsOf(runs)} (seed ${seed}${serviceAccount ? `, as ${serviceAccount}` : ''})`,
    cases: runs.map(caseOf),
    findings: [
      ...(unexpectedExit ? [exitFinding('operator', unexpectedExit)] : []),
      ...failed.map((run) => problemOf(run, 'different-state', `the state differs${momentOf(run)}`)),
    ],
    gaps: [
      ...timedOut.map((run) =>
        problemOf(run, 'never-idle', `the operator is never idle${momentOf(run)}; ${advice}`),
      ),
      ...gaps,
    ],
    warnings,
    notes: [{ title: 'Varies without faults', items: varyingFields }],
  };
}
