// The one rule of all test tools: a test passes only if it has tested what it was asked to, and found nothing.
import { arrayOf, ofType, text } from '../../schemas/options.ts';
import type { Problem, TestReport } from './model.ts';

export type Verdict = 'passed' | 'failed' | 'untested';

/** Exit code 2 is for invalid input and other errors. */
export const VERDICTS = {
  passed: { word: 'PASS', exitCode: 0, tone: 'good' },
  failed: { word: 'FAIL', exitCode: 1, tone: 'bad' },
  untested: { word: 'UNTESTED', exitCode: 3, tone: 'warn' },
} as const;

export interface VerdictOptions {
  /** The names of findings and gaps that are intended. The report gives the name of each. Default: none. */
  readonly accept?: readonly string[];
  /** If false, what was not tested, and an exit that no fault caused, are only warnings. Default: true. */
  readonly strict?: boolean;
}

export const VERDICT_RULES = { accept: arrayOf(text), strict: ofType('boolean') };

/** The fields that the result of every test tool has. */
export interface Judgement {
  readonly verdict: Verdict;
  /** The verdict is `passed`. */
  readonly passed: boolean;
  /** What was not tested, each with what to change. */
  readonly gaps: readonly string[];
}

/** A report to which {@link judge} has applied the user's options. Only this can be printed or written. */
export interface JudgedReport extends TestReport {
  readonly verdict: Verdict;
  readonly accepted: readonly Problem[];
}

const NOTHING_RAN: Problem = { type: 'nothing-ran', message: 'no run has a result' };

export function judge(report: TestReport, { accept = [], strict = true }: VerdictOptions): JudgedReport {
  const isAccepted = ({ name }: Problem): boolean => name !== undefined && accept.includes(name);
  const problems = [...report.findings, ...report.gaps];
  const excused = strict ? [] : [...report.findings.filter((one) => one.needsStrict), ...report.gaps];
  const counts = (problem: Problem): boolean => !isAccepted(problem) && !excused.includes(problem);
  const [findings, gaps] = [report.findings.filter(counts), report.gaps.filter(counts)];
  const hasRun = report.cases.some(({ skipped }) => skipped === undefined);
  if (!hasRun && findings.length + gaps.length === 0) gaps.push(NOTHING_RAN);
  return {
    ...report,
    verdict: findings.length > 0 ? 'failed' : gaps.length > 0 ? 'untested' : 'passed',
    findings,
    gaps,
    accepted: [...(report.accepted ?? []), ...problems.filter(isAccepted)],
    warnings: [
      ...report.warnings,
      ...excused.filter((one) => !isAccepted(one)).map(({ message }) => message),
      ...accept
        .filter((name) => !problems.some((one) => one.name === name))
        .map((name) => `"${name}" is accepted, but did not occur`),
    ],
  };
}

export function judgementOf({ verdict, gaps }: JudgedReport): Judgement {
  return { verdict, passed: verdict === 'passed', gaps: gaps.map(({ message }) => message) };
}
