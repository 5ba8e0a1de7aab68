// Runs a handler in a simulation, and notes whether it reads its key and whether it waits for outside work.
import { isPromise } from 'node:util/types';
import { type WorkNotes, watchingKey } from '../../../messaging/simulated-invocation.ts';
import type { HandlerFunction, HandlerScope, Refusing, Timing } from './types.ts';

/** It adds no `await`, because that could change the order of a recorded run. */
export function runObserved(
  handlers: Readonly<Record<string, HandlerFunction<never>>>,
  scope: HandlerScope<never> & Refusing & Timing,
  { type: name, input }: { readonly type: string; readonly input?: unknown },
  notes: WorkNotes,
): unknown {
  const handler = handlers[name]!;
  notes.handler = { name, lacksInput: handler.length > 1 && input === undefined, code: handler };
  let [hasCalled, hasEnded] = [false, false];
  const call: typeof scope.call = (...args) => {
    hasCalled = true;
    return scope.call(...args);
  };
  const result = handler.call(
    handlers,
    watchingKey(Object.freeze({ ...scope, call }), 'key', notes),
    input as never,
  );
  if (!isPromise(result)) return result;
  const end = (): void => {
    hasEnded = true;
  };
  result.then(end, end);
  // If the handler has not waited at all, `end` runs first.
  void Promise.resolve().then(() => {
    notes.waitsOutside = !hasEnded && (!hasCalled || awaitsOuterName(String(handler)));
  });
  return result;
}

/**
 * After a `call`, only the source shows what else a handler waits for. This finds `await bank.charge(…)` and
 * `await fetch(…)`, where the handler does not declare the name, and passes it neither `call` nor its context.
 * Compilers write the call of an imported function as `(0, module.name)(…)`.
 */
function awaitsOuterName(source: string): boolean {
  const [, context = 'call'] = /^[^(]*\(\s*(\w+)/.exec(source) ?? [];
  return [...source.matchAll(/\b(?:await|yield) (?:\(0, ?)?(\w+)(?:\.\w+)*\)?\(([^)]*)/g)].some(
    ([, object, args]) =>
      object !== 'Promise' &&
      !new RegExp(`\\b${object}\\s*[=,})\\]]|\\b${object} of\\b|function ${object}\\b`).test(source) &&
      !new RegExp(`\\b(call|${context})\\b(?!\\.)`).test(args!),
  );
}
