// The state machine behind `defineHandlers`. It is idle, or runs one handler as an invocation and defers other calls.
// A mutation is a transition of the idle state, whose result the kernel adds to its event.
// The kernel has a shortcut for its usual steps, which it drops if this machine gains an action on their path.

import { type AnyActorRef, type AnyStateMachine, assign, fromPromise, setup } from 'xstate';
import {
  CALL_ACTIONS,
  type CallEvent,
  checkTimersOfState,
  defer,
  fromJson,
  HANDLER,
  type HandlersContext,
  IDLE,
  invocationOf,
  messagesOfInvocation,
  RETURNED,
  Refusal,
  type RetryPolicy,
  type Returned,
  RUNNING,
  scopeOfInvocation,
  startOfInvocation,
  stepTime,
  withNewFields,
  withRetry,
} from '../../../actors/machines/index.ts';
import { WORK_NOTES } from '../../../messaging/simulated-invocation.ts';
import { type RepeatedWork, runAsRepeated } from '../../../messaging/system/repeated-work.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isOrdinary } from '../../../schemas/json.ts';
import { progressOf } from '../../progress/writer.ts';
import { OtherActors, warnOfNoMethod } from './context.ts';
import { checkResult, errorOf, markedIfQuoting, refuse, storedResult } from './errors.ts';
import { handlerLog } from './log.ts';
import { checkedState, type KindCode } from './mutations.ts';
import { runObserved } from './observed.ts';
import { ScopeEnd } from './scope-end.ts';
import { sealerOf } from './sealed-state.ts';
import { namedTimers } from './timers.ts';
import type { HandlerFunction, HandlerScope, Refusing, Timing } from './types.ts';

/** No attempt of `retry` can succeed. */
class HandlerRemoved extends TroupeError {}

type Handlers = Readonly<Record<string, HandlerFunction<never>>>;
type Run = { readonly actor: AnyActorRef; readonly event: CallEvent };

function workOf({ type }: CallEvent, ending: ScopeEnd): RepeatedWork {
  return { sort: 'handler', name: type, hasEnded: () => ending.how !== undefined };
}

function handlerLogic(code: KindCode) {
  const { initial, log: declaredLog } = code;
  // The input names the actor in place of its state, because an invocation's input is stored.
  return fromPromise<Returned, Run>(async ({ input, self, signal }) => {
    const { world, record, onLateUse } = startOfInvocation(self) ?? {};
    const { actor, event } = input;
    // A deploy can turn a running handler into a mutation.
    const handlers: Handlers = Object.hasOwn(code.mutations, event.type) ? code.mutations : code.handlers;
    if (!Object.hasOwn(handlers, event.type))
      throw new HandlerRemoved('NOT_FOUND', `a deploy has removed the handler "${event.type}"`);
    const stored = contextOf(actor, self);
    const state = copyOfState(stored, initial);
    const ending = new ScopeEnd(event.type, onLateUse);
    const seal = sealerOf(state, ending);
    const others = new OtherActors(code.kind(), ending, () =>
      messagesOfInvocation(self, signal, {
        method: event.type,
        code: handlers[event.type],
        hasThrown: ending.how === 'thrown',
      }),
    );
    const { call, send } = others;
    const { log, end } = handlerLog(declaredLog, self, ending);
    const progress = ending.reporting('show progress', (name: string) => progressOf(self, name));
    const now = world?.clock.now() ?? stepTime();
    const timed = namedTimers(code.kind(), now, ending);
    const context = Object.freeze({
      state,
      id: actor.id,
      caller: stored.running?.caller,
      signal,
      call,
      send,
      log,
      progress,
      refuse: ending.reporting('refuse', refuse),
      now,
      dueAt: stored.running?.notes?.dueAt,
      timers: timed.timers,
      ...invocationOf(self),
    });
    // Even an attempt without calls must replace the one before it.
    if (record && (context.attempt > 1 || record.actor.outgoing?.calls)) others.use();
    const run = handlers[event.type]!;
    const scope = context as HandlerScope<never> & Refusing & Timing;
    const notes = world?.simulateInvocation && WORK_NOTES.get(scopeOfInvocation(self)!.signal);
    if (notes) notes.calls = () => others.notes;
    let output: unknown;
    try {
      output = await runAsRepeated(workOf(event, ending), () =>
        notes ? runObserved(handlers, scope, event, notes) : run.call(handlers, scope, event.input as never),
      );
    } catch (thrown) {
      ending.how = 'thrown';
      throw markedIfQuoting(thrown, others.failures);
    }
    ending.how = 'returned';
    checkResult(output);
    const changes = end();
    const timers = timed.end();
    if (timers) others.checkTimers(timers);
    if (others.unused.count > 0) warnOfNoMethod(code.kind(), event.type);
    const sends = await others.end(handlers === code.mutations);
    const storedState = checkedState(code, state, stored);
    if (record) checkTimersOfState(record, storedState, code.kind(), now);
    const result = storedResult(output, event.type, onLateUse);
    seal();
    return { sends, changes, timers, state: fromJson(storedState, () => {}) as object, output: result };
  });
}

export function handlersMachine(code: KindCode, retry?: RetryPolicy): AnyStateMachine {
  const { initial, handlers, mutations } = code;
  const handler = handlerLogic(code);
  const on = (functions: object, transition: object) =>
    Object.fromEntries(Object.keys(functions).map((name) => [name, transition]));
  return setup({
    types: {} as { context: HandlersContext; events: CallEvent },
    actors: { [HANDLER]: retry ? withRetry(handler, policyOf(retry)) : handler },
  }).createMachine({
    context: () => ({ state: structuredClone(initial), results: [] }),
    initial: IDLE,
    states: {
      [IDLE]: {
        on: { ...on(handlers, { target: RUNNING }), ...on(mutations, { actions: CALL_ACTIONS.return }) },
      },
      [RUNNING]: {
        entry: CALL_ACTIONS.start,
        on: on({ ...handlers, ...mutations }, { actions: defer() }),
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

/** The stored context costs less than a snapshot, which has to restore the machine. */
function contextOf(actor: AnyActorRef, self: object): HandlersContext {
  const stored = startOfInvocation(self)?.record.actor.context as HandlersContext | undefined;
  return stored
    ? { ...stored, state: fromJson(stored.state, () => {}) as object }
    : structuredClone(actor.getSnapshot().context);
}

function copyOfState(context: HandlersContext, initial: object): object {
  const state = withNewFields(context, initial);
  // `contextOf` has copied it, but not the initial values. A clone also changes some classes, such as Buffer.
  return state === context.state && isOrdinary(state) ? state : structuredClone(state);
}

function policyOf(retry: RetryPolicy): RetryPolicy {
  const { retryIf = () => true } = retry;
  const mayRetry = (error: unknown) =>
    !(error instanceof HandlerRemoved || error instanceof Refusal) && retryIf(error);
  // `withRetry` refuses any other value.
  return { attempts: 1, ...retry, retryIf: typeof retryIf === 'function' ? mayRetry : retryIf };
}
