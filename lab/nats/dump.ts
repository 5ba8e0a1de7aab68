// Runs the user's `dump` command, whose rows are the results that the program keeps outside NATS.
import type { Difference } from './expectation.ts';
import { type Entry, RUN_LIMITS } from './journal.ts';
import { DUMP } from './places.ts';
import { recordsOf } from './records.ts';
import type { NatsRun } from './run.ts';

export class Dump {
  entries: readonly Entry[] = [];
  /** Why the last attempt failed. An earlier one may fail, because the program has yet to create its tables. */
  problems: readonly Difference[] = [];
  readonly #run: NatsRun;

  constructor(run: NatsRun) {
    this.#run = run;
  }

  /** Errors: `TIMEOUT`. */
  async read(): Promise<void> {
    const run = this.#run;
    const command = await run.runCommand('dump');
    const { stdout, hasOverflowed } = command.process!;
    this.problems = hasOverflowed ? [] : run.problemsOf(command);
    if (this.problems.length > 0) return;
    const rows = `${stdout}`.trim() ? recordsOf(stdout) : [];
    const { operations, bytes } = RUN_LIMITS;
    if (hasOverflowed || rows.length > operations)
      throw run.failure('TIMEOUT', `printed more than ${operations} rows or ${bytes} bytes`, command);
    const steps = new Map(this.entries.map(({ data, step }) => [`${data}`, step]));
    this.entries = rows.map((data) => {
      const step = steps.get(`${data}`) ?? run.journal.step;
      steps.delete(`${data}`);
      return { place: DUMP, data, step };
    });
  }
}
