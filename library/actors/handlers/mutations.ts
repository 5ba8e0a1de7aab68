// Runs the `mutations` of `defineHandlers`. Each runs inside a step, on copies of the stored state and of its input.

import {
  CallSends,
  checkTimersOfState,
  failedRunIn,
  fromJson,
  type HandlersContext,
  type Log,
  type MutationEnd,
  type MutationRun,
  stepCaller,
  toJson,
  withNewFields,
} from '../../../actors/machines/index.ts';
import type { DurableKind } from '../../../actors/resources/index.ts';
import { sendWith, warnOfNoMethod } from './context.ts';
import { checkResult, errorOf, refuse, storedForm, storedResult } from './errors.ts';
import { handlerLog } from './log.ts';
import { ScopeEnd } from './scope-end.ts';
import { sealerOf } from './sealed-state.ts';
import { namedTimers } from './timers.ts';
import type { HandlerFunction, MutationFunction } from './types.ts';

/** What running the functions of a kind needs. */
export interface KindCode {
  readonly initial: object;
  readonly handlers: Readonly<Record<string, HandlerFunction<never>>>;
  readonly mutations: Readonly<Record<string, MutationFunction<never>>>;
  readonly log: Log<unknown> | undefined;
  /** The kind itself, once it is defined. */
  kind(): DurableKind;
}

export const NO_PROMISE = 'remove async and await, or move it from mutations to handlers';

/** It never throws. */
export function runMutation(code: KindCode, run: MutationRun): MutationEnd {
  const { id, event, nowMs: now, context, record } = run;
  let sends: CallSends | undefined;
  const ending = new ScopeEnd(event.type, run.onLateUse);
  const unused = { count: 0 };
  const open = (): CallSends => {
    sends ??= new CallSends(run.actor);
    return sends;
  };
  try {
    const copy = fromJson(context.state, () => {}) as object;
    const whole = withNewFields({ ...context, state: copy }, code.initial);
    // Only the initial values need the clone, which turns a Buffer into a Uint8Array.
    const state =
      whole === copy ? copy : withNewFields({ ...context, state: copy }, structuredClone(code.initial));
    const seal = sealerOf(state, ending);
    const logged = handlerLog(code.log, undefined, ending);
    const timed = namedTimers(code.kind(), now, ending);
    const scope = {
      state: state as never,
      id,
      now,
      dueAt: run.dueAt,
      caller: stepCaller(),
      refuse: ending.reporting('refuse', refuse),
      send: sendWith(code.kind(), ending, open, unused),
      call: cannotCall,
      progress: hasNoProgress,
      log: logged.log,
      timers: timed.timers,
    };
    // Its next run and its dead letter use the same event.
    const input = fromJson(
      toJson(event.input, 'the input', () => {}),
      () => {},
    );
    const result = code.mutations[event.type]!(Object.freeze(scope), input as never);
    checkResult(result);
    if (typeof (result as PromiseLike<unknown> | undefined)?.then === 'function') {
      Promise.resolve(result).catch(() => {});
      throw new TypeError(`the mutation "${event.type}" returned a promise; ${NO_PROMISE}`);
    }
    const timers = timed.end();
    if (timers) open().checkTimers(record, timers);
    const output = storedResult(result, event.type, run.onLateUse);
    if (unused.count > 0) warnOfNoMethod(code.kind(), event.type);
    const logs = run.failedRun === undefined ? undefined : failedRunIn(run.failedRun).calls;
    const returned = {
      output,
      timers,
      changes: logged.end(),
      sends: sends?.end(record, logs && { logs, made: run.repeated }),
    };
    const storedState = checkedState(code, state, context);
    if (record) checkTimersOfState(record, storedState, code.kind(), now);
    seal();
    return { returned, storedState };
  } catch (thrown) {
    ending.how = 'thrown';
    return { error: errorOf(thrown), thrown };
  } finally {
    ending.how ??= 'returned';
  }
}

/** The stored form of the state that a function leaves. Throws if that is too large, or does not fit the schema. */
export function checkedState(code: KindCode, state: object, { fields }: HandlersContext): unknown {
  const stored = storedForm(state, 'state');
  code.kind().dataSchema?.check({ state: stored, fields });
  return stored;
}

function cannotCall(): never {
  throw new TypeError('a mutation cannot call; use send, or move it from mutations to handlers');
}

function hasNoProgress(): never {
  throw new TypeError('a mutation has no progress; move it from mutations to handlers');
}
