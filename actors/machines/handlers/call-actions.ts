// What the start and the result of a call change. The machine of `defineHandlers` runs these actions, and call-steps.ts
// applies the same functions without xstate. Pure.

import { type AnyActorRef, type AnyEventObject, assign, enqueueActions } from 'xstate';
import type { HandlerSend } from '../definition/outbox-protocol.ts';
import type { CallEvent, HandlersContext } from '../record/stored-call.ts';
import type { LogChange } from '../record/stored-log.ts';
import { LOG, LOG_TARGET } from '../xstate/protocol.ts';

/** What the invocation of a handler resolves to. A field is undefined if the handler has not used its feature. */
export interface Returned {
  readonly state: object;
  readonly output: unknown;
  readonly sends?: readonly HandlerSend[];
  readonly changes?: readonly LogChange[];
}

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

export function changeOnReturn({ state, output, sends = [], changes }: Returned): Change {
  return {
    context: { state, ended: { output } },
    sends: changes ? [{ to: LOG_TARGET, event: { type: LOG, changes } }, ...sends] : sends,
  };
}

export const CALL_ACTIONS = {
  start: assign(({ event }) => contextOnStart(event)),
  return: enqueueActions(({ event, enqueue }) => {
    const { context, sends } = changeOnReturn((event as AnyEventObject).output);
    enqueue.assign(context);
    for (const { to, event, delayMs } of sends)
      enqueue.sendTo(() => to as AnyActorRef, event, { delay: delayMs });
  }),
  end: assign(AFTER_CALL),
} as Readonly<Record<'start' | 'return' | 'end', never>>;
