// How the function of a test tool ends: it resolves only for a pass.
import { reportText } from './text.ts';
import type { JudgedReport, Judgement } from './verdict.ts';

/** A test has found something, or has not tested what it was asked to. The message is its report, as text. */
export class TestError<Report extends Judgement = Judgement> extends Error {
  override readonly name: string = 'TestError';
  /** What the function resolves to for a pass. Its `verdict` is `failed` or `untested`. */
  declare readonly report: Report;

  /** @internal */
  constructor(message: string, report: Report, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause });
    // Test runners print the enumerable fields of an error, and the message already says it all.
    Object.defineProperty(this, 'report', { value: report });
  }
}

/** What a tool's function and its command share. `result` is public, and is also `report.json`. */
export interface Outcome<Result extends Judgement> {
  readonly report: JudgedReport;
  readonly result: Result;
}

export function passedResult<Result extends Judgement>(
  { report, result }: Outcome<Result>,
  cause?: unknown,
): Result {
  if (report.verdict === 'passed') return result;
  throw new TestError(reportText(report), result, cause);
}
