// The `queries` of `defineHandlers`. Each is the reply to an event that has no transition, so it takes no turn.
import { failureOf, stepCaller, stepTime } from '../../../actors/machines/index.ts';
import { plainJson, reportLostValue } from '../../../schemas/custom/tagged-values.ts';
import { checkResult, errorOf, refuse } from './errors.ts';
import type { QueryFunction } from './types.ts';

interface Asked<Context> {
  readonly id: string;
  readonly context: Context;
  readonly event: { readonly input?: unknown };
  readonly report?: (error: unknown, method: string) => void;
}

export function queryReplies<Context, State>(
  queries: Readonly<Record<string, QueryFunction<State>>>,
  stateOf: (context: Context) => State,
): Record<string, (asked: Asked<Context>) => unknown> {
  const replyOf =
    (name: string) =>
    ({ id, context, event, report }: Asked<Context>) => {
      try {
        // A copy, because even `state.items.sort()` would change what the next commit stores.
        const result = queries[name]!(
          { id, state: structuredClone(stateOf(context)), refuse, now: stepTime(), caller: stepCaller() },
          event.input as never,
        );
        checkResult(result);
        if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') {
          const json = plainJson(result);
          reportLostValue(result, name, report);
          return json;
        }
        Promise.resolve(result).catch(() => {});
        throw new TypeError(`the query "${name}" returned a promise; work that waits belongs in a handler`);
      } catch (thrown) {
        throw failureOf(errorOf(thrown), { cause: thrown });
      }
    };
  return Object.fromEntries(Object.keys(queries).map((name) => [name, replyOf(name)]));
}
