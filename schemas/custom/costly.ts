// Lets a host run a costly pass on another thread. Validation is synchronous, so the pass first runs with a small
// budget. If that is not enough, the whole step is abandoned, and repeated when the other thread has the result.
import { withBudgetAtMost } from './budget.ts';

/** About a millisecond of work. */
export const INLINE_BUDGET = 50_000;

/** Asks the thread that owns the data. The question and the answer are copied. */
export type Lookup = (question: never) => unknown;

/** A pure function that can run on any thread. Its arguments and its result are copied, so they must be plain data. */
export interface Task<Source extends object = never, Input = never, Result = unknown> {
  readonly name: string;
  /** For a task that has no budget. */
  isCostly?(input: Input): boolean;
  /** `source` is immutable and is used for many calls, such as a schema, so what is compiled from it can be cached. */
  run(source: Source, input: Input, lookup: Lookup): Result;
}

export interface TaskCall {
  readonly task: Task;
  readonly source: object;
  readonly input: unknown;
  readonly lookup?: Lookup;
}

/** Abandons a step. The caller adds the result of `call` to the step's results, and repeats it. */
export class Deferral {
  readonly call: TaskCall;

  constructor(call: TaskCall) {
    this.call = call;
  }
}

let step: { readonly results: unknown[]; next: number } | undefined;

/** Runs `work`, in which {@link runTask} may throw a Deferral. `results` holds those of its tasks so far, in order. */
export function deferrable<T>(results: unknown[], work: () => T): T {
  const outer = step;
  step = { results, next: 0 };
  try {
    return work();
  } finally {
    step = outer;
  }
}

export function runTask<Source extends object, Input, Result>(
  task: Task<Source, Input, Result>,
  source: Source,
  input: Input,
  lookup: Lookup = () => undefined,
): Result {
  const run = () => task.run(source, input, lookup);
  if (!step) return run();
  const { results } = step;
  if (step.next === results.length) {
    const attempt = !task.isCostly?.(input) && withBudgetAtMost(INLINE_BUDGET, run);
    if (!attempt) throw new Deferral({ task, source, input, lookup });
    results.push(attempt.result);
  }
  return results[step.next++] as Result;
}
