// The end of one run of a handler or a mutation. A callback that the function has not awaited can use its scope later.

import { asReported } from '../../../messaging/system/reported-rejections.ts';
import { TroupeError } from '../../../schemas/errors.ts';

export class ScopeEnd {
  /** Set when the function has returned or thrown. */
  how: 'returned' | 'thrown' | undefined;
  private readonly method: string;
  private readonly report: ((error: unknown, method: string) => void) | undefined;

  constructor(method: string, report: ScopeEnd['report']) {
    this.method = method;
    this.report = report;
  }

  /** Reports a use after the end, and returns that error. */
  lateUse(what: string): TroupeError | undefined {
    if (!this.how) return undefined;
    const text =
      this.how === 'returned'
        ? `"${this.method}" cannot ${what} after it has returned; await all work that uses its scope`
        : `"${this.method}" has thrown, and other work of it went on to ${what}`;
    const error = new TroupeError('GONE', text);
    this.report?.(error, this.method);
    return error;
  }

  /** The same function, whose calls after a return are also reported. Several branches can refuse or throw. */
  reporting<Input, Output>(what: string, run: (input: Input) => Output): (input: Input) => Output {
    return (input) => {
      if (this.how !== 'returned') return run(input);
      this.lateUse(what);
      try {
        return run(input);
      } catch (error) {
        throw asReported(error);
      }
    };
  }
}
