// The options of a user's kind that limit its invocations.

import type { Charts } from '../xstate/charts.ts';
import { isInvocation } from '../xstate/internals.ts';
import { isInline, isRetryMachine } from '../xstate/invoke-identity.ts';

export interface InvocationOptions {
  /**
   * One replica runs at most this many invocations or handlers of the kind at once, and further ones wait. A number is
   * the `total`, and `actors` has limits for single names of `setup({ actors })`. One that awaits another actor still
   * counts, except in a deadlock, or after a second with `releaseWhileWaiting`. Default: no limit.
   */
  readonly concurrency?:
    | number
    | {
        readonly total?: number;
        readonly actors?: Readonly<Record<string, number>>;
        readonly releaseWhileWaiting?: boolean;
      };
  /**
   * An invocation or a handler fails once the process has died this many times with it as the only suspect, so that one
   * bad input cannot crash replicas for ever. With `Infinity`, restarts are not counted. Default: 2.
   */
  readonly crashLimit?: number;
}

export interface InvocationLimits {
  readonly total?: number;
  readonly actors: ReadonlyMap<string, number>;
  readonly releaseWhileWaiting: boolean;
  readonly crashLimit: number;
}

export function invocationLimitsOf(
  options: InvocationOptions,
  charts: Charts,
  refuse: (text: string) => Error,
): InvocationLimits {
  const { concurrency = {}, crashLimit = 2 } = options;
  const limits = typeof concurrency === 'object' ? concurrency : { total: concurrency };
  const { total, actors: given, releaseWhileWaiting = false } = limits;
  const actors = new Map(Object.entries(given ?? {}));
  const names = charts.all
    .flatMap(({ machine, sources }) => (isRetryMachine(machine) ? [] : [...sources]))
    .flatMap(([name, logic]) =>
      !isInline(name) && (isInvocation(logic) || isRetryMachine(logic)) ? name : [],
    );
  for (const name of actors.keys()) {
    if (!names.includes(name))
      throw refuse(`concurrency.actors.${name} is no promise, callback or observable in setup({ actors })`);
  }
  return { total, actors, releaseWhileWaiting, crashLimit };
}
