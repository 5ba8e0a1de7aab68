// Evaluates a machine's initial context without a real input, to learn its fields. Pure.
import type { AnyStateMachine } from 'xstate';
import { orElse } from '../../../schemas/errors.ts';

export const UNKNOWN_TEXT = '<unknown to an upgrade>';

/** Stands for a value that is not available: every property and call gives it again, and its text gives it away. */
export const UNKNOWN: unknown = new Proxy(() => {}, {
  get(_, key) {
    if (key === Symbol.toPrimitive || key === 'toJSON') return () => UNKNOWN_TEXT;
    return typeof key === 'symbol' ? undefined : UNKNOWN;
  },
  apply: () => UNKNOWN,
});

export function evaluate(
  { config: { context } }: AnyStateMachine,
  input: unknown,
  self: unknown,
): Record<string, unknown> {
  return (
    (typeof context === 'function'
      ? context({ input, self, spawn: UNKNOWN } as Parameters<typeof context>[0])
      : context) ?? {}
  );
}

/** The fields that the context has whatever the input is. Undefined if they cannot be found without an input. */
export function contextFields(machine: AnyStateMachine): string[] | undefined {
  const context = orElse(undefined, () => evaluate(machine, UNKNOWN, UNKNOWN));
  return context && Object.keys(context);
}
