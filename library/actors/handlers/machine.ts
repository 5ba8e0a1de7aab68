// The state machine behind `defineHandlers`. It is idle, or runs one handler as an invocation and defers other calls.
// The kernel has a shortcut for its usual steps, which it drops if this machine gains an action on their path.

import { type AnyActorRef, type AnyStateMachine, assign, fromPromise, setup } from 'xstate';
import {
  CALL_ACTIONS,
  type CallEvent,
  defer,
  fromJson,
  HANDLER,
  type HandlersContext,
  IDLE,
  invocationOf,
  type Log,
  messagesOfInvocation,
  RETURNED,
  Refusal,
  type RetryPolicy,
  type Returned,
  RUNNING,
  scopeOfInvocation,
  toJson,
  withNewFields,
  withRetry,
} from '../../../actors/machines/index.ts';
import { WORK_NOTES } from '../../../messaging/simulated-invocation.ts';
import { plainJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { progressOf } from '../../progress/writer.ts';
import { OtherActors } from './context.ts';
import { checkResult, errorOf, refuse, sizeOf } from './errors.ts';
import { handlerLog } from './log.ts';
import { runObserved } from './observed.ts';
import type { HandlerFunction, HandlerScope, Refusing } from './types.ts';

/** A record holds the state twice, with its status, and one large result. Together they fit in a message of 1 MiB. */
const MAX_VALUE_BYTES = 256 * 1024;

/** No attempt of `retry` can succeed. */
class HandlerRemoved extends TroupeError {}

type Handlers = Readonly<Record<string, HandlerFunction<never>>>;
type Run = { readonly actor: AnyActorRef; readonly event: CallEvent };

function handlerLogic(initial: object, handlers: Handlers, declaredLog: Log<unknown> | undefined) {
  // The input names the actor in place of its state, because an invocation's input is stored.
  return fromPromise<Returned, Run>(async ({ input, self, signal }) => {
    const { actor, event } = input;
    if (!Object.hasOwn(handlers, event.type))
      throw new HandlerRemoved('NOT_FOUND', `a deploy has removed the handler "${event.type}"`);
    const state = structuredClone(withNewFields(contextOf(actor, self), initial));
    const others = new OtherActors(() => messagesOfInvocation(self, signal));
    const { call, send } = others;
    const { log, end } = handlerLog(declaredLog, self);
    const progress = (name: string) => progressOf(self, name);
    const context = Object.freeze({
      state,
      id: actor.id,
      signal,
      call,
      send,
      log,
      progress,
      refuse,
      ...invocationOf(self),
    });
    const run = handlers[event.type]!;
    const scope = context as HandlerScope<never> & Refusing;
    const notes = WORK_NOTES.get(scopeOfInvocation(self)?.signal ?? signal);
    const output = await (notes
      ? runObserved(handlers, scope, event, notes)
      : run.call(handlers, scope, event.input as never));
    checkResult(output);
    const changes = end();
    const sends = await others.end();
    return {
      sends,
      changes,
      state: storable(state, 'state'),
      output: storable(plainJson(output), 'the result'),
    };
  });
}

export function handlersMachine(
  initial: object,
  handlers: Handlers,
  retry?: RetryPolicy,
  declaredLog?: Log<unknown>,
): AnyStateMachine {
  const handler = handlerLogic(initial, handlers, declaredLog);
  const on = (transition: object) =>
    Object.fromEntries(Object.keys(handlers).map((name) => [name, transition]));
  return setup({
    types: {} as { context: HandlersContext; events: CallEvent },
    actors: { [HANDLER]: retry ? withRetry(handler, policyOf(retry)) : handler },
  }).createMachine({
    context: () => ({ state: structuredClone(initial), results: [] }),
    initial: IDLE,
    states: {
      [IDLE]: { on: on({ target: RUNNING }) },
      [RUNNING]: {
        entry: CALL_ACTIONS.start,
        on: on({ actions: defer() }),
        invoke: {
          id: HANDLER,
          src: HANDLER,
          input: ({ self, event }) => ({ actor: self, event }),
          onDone: {
            target: RETURNED,
            actions: CALL_ACTIONS.return,
          },
          onError: {
            target: RETURNED,
            actions: assign({ ended: ({ event }) => ({ error: errorOf(event.error) }) }),
          },
        },
      },
      [RETURNED]: { entry: CALL_ACTIONS.end, always: IDLE },
    },
  });
}

/** Fails the call for a value that its commit would refuse, which would leave the actor stuck. */
function storable<Value>(value: Value, name: string): Value {
  const bytes = sizeOf(toJson(value, name, () => {}));
  if (bytes <= MAX_VALUE_BYTES) return value;
  throw new TroupeError('TOO_LARGE', `${name} has ${bytes} bytes, and the limit is ${MAX_VALUE_BYTES}`);
}

/** The stored context costs less than a snapshot, which has to restore the machine. */
function contextOf(actor: AnyActorRef, self: object): HandlersContext {
  const stored = scopeOfInvocation(self)?.storedContext as HandlersContext | undefined;
  return stored
    ? { ...stored, state: fromJson(stored.state, () => {}) as object }
    : actor.getSnapshot().context;
}

function policyOf(retry: RetryPolicy): RetryPolicy {
  const { retryIf = () => true } = retry;
  const mayRetry = (error: unknown) =>
    !(error instanceof HandlerRemoved || error instanceof Refusal) && retryIf(error);
  // `withRetry` refuses any other value.
  return { attempts: 1, ...retry, retryIf: typeof retryIf === 'function' ? mayRetry : retryIf };
}
