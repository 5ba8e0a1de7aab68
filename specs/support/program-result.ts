// The result of `testNats` or `testOperator`, whatever its verdict.
import { type Judgement, TestError } from 'troupe/lab';

/** Also checks that the test resolves for a pass, and for nothing else. */
export function resultOf<Result extends Judgement>(test: Promise<Result>): Promise<Result> {
  return test.then(
    (result) => {
      expect(result.verdict).toBe('passed');
      return result;
    },
    (error: unknown) => {
      if (!(error instanceof TestError)) throw error;
      expect(error.report.verdict).not.toBe('passed');
      return error.report as Result;
    },
  );
}
