// The caller of the step that is running. As with the step's time, one variable serves all actors.
import type { ActorMessage } from '../../runtime/index.ts';

let current: string | undefined;

/**
 * The caller of the current event, as `authorize` has named it, for guards, `assign`, `input`, `params` and `replies`.
 * No field of an event can set it. It is undefined for an event without a caller, such as that of a timer, a stream or
 * another actor, and outside a step, as in an invocation.
 *
 * @example
 * createMachine({
 *   context: { owner: 'ada' },
 *   on: { close: { guard: ({ context }) => stepCaller() !== context.owner, actions: refuse('not yours') } },
 * });
 */
export function stepCaller(): string | undefined {
  return current;
}

export function callerOf({ options }: Pick<ActorMessage, 'options'>): string | undefined {
  return options?.caller as string | undefined;
}

export function asCaller<T>(caller: unknown, evaluate: () => T): T {
  const outer = current;
  current = caller as string | undefined;
  try {
    return evaluate();
  } finally {
    current = outer;
  }
}
