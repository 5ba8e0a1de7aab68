// What the start and the result of a call change. The machine of `defineHandlers` runs these actions, and call-steps.ts
// applies the same functions without xstate. Pure.

import { type AnyActorRef, type AnyEventObject, assign, enqueueActions } from 'xstate';
import type { CallEvent, HandlersContext, Returned } from '../record/stored-call.ts';
import { LOG, LOG_TARGET } from '../xstate/protocol.ts';
import { stepTime } from '../xstate/step-time.ts';

/** The property of a mutation's event that has its {@link Returned}. No message from the bus has a symbol. */
export const MUTATED = Symbol('mutated');

interface Change {
  readonly context: Partial<HandlersContext>;
  readonly sends: readonly {
    readonly to: object;
    readonly event: AnyEventObject;
    readonly delayMs?: number;
  }[];
}

export const AFTER_CALL = { running: undefined };

export function contextOnStart({ type, call }: CallEvent): Partial<HandlersContext> {
  return { running: { type, call } };
}

export function changeOnReturn({ state, output, sends = [], changes, timers }: Returned): Change {
  return {
    context: { state, ended: { output, ...(timers && { timers: timers.map(({ id }) => id) }) } },
    sends: changes ? [{ to: LOG_TARGET, event: { type: LOG, changes } }, ...sends] : sends,
  };
}

const applyResult = enqueueActions(({ event: cause, enqueue }) => {
  const mutated = (cause as { readonly [MUTATED]?: Returned })[MUTATED];
  const result: Returned | undefined = cause.type.startsWith('xstate.done.')
    ? (cause as AnyEventObject).output
    : mutated;
  // A tool can try an event on the machine alone, and then no mutation has run.
  if (!result) return;
  const { context, sends } = changeOnReturn(result);
  enqueue.assign(mutated ? { state: context.state } : context);
  for (const { to, event, delayMs } of sends)
    enqueue.sendTo(() => to as AnyActorRef, event, { delay: delayMs });
  for (const { id, event, delayMs, atMs } of result.timers ?? []) {
    enqueue.cancel(id);
    if (!event) continue;
    const delay = delayMs ?? atMs! - stepTime();
    // A deadline in the past would count as overdue, so the event keeps that date for timed-calls.ts.
    enqueue.raise(delay < 0 ? { ...event, dueAt: atMs } : event, { id, delay: Math.max(0, delay) });
  }
});

export const CALL_ACTIONS = {
  start: assign(({ event }) => contextOnStart(event)),
  return: applyResult,
  end: assign(AFTER_CALL),
} as Readonly<Record<'start' | 'return' | 'end', never>>;
