// The time of the step that is running. xstate gives a guard only its context and its event, and a sender controls the
// event. Steps are synchronous, so one variable serves all actors.
import { systemClock } from '../../../messaging/system/index.ts';

let stepMs: number | undefined;

/**
 * The time of the current step, in epoch milliseconds, for guards, `assign` and the other functions that a step
 * evaluates. No sender can set it, and it follows virtual time. Outside a step, as in an invocation or under
 * `createActor`, it is the system's time.
 *
 * @example
 * createMachine({
 *   context: () => ({ closesAt: stepTime() + 60_000 }),
 *   on: { bid: { guard: ({ context }) => stepTime() >= context.closesAt, actions: refuse('too late') } },
 * });
 */
export function stepTime(): number {
  return stepMs ?? systemClock().now();
}

export function atStepTime<T>(nowMs: number | undefined, evaluate: () => T): T {
  const outer = stepMs;
  stepMs = nowMs;
  try {
    return evaluate();
  } finally {
    stepMs = outer;
  }
}
