// Collects the effects of one step of a user's machine, in the order in which xstate would have executed its actions.

import type { AnyEventObject, ExecutableActionObject } from 'xstate';
import { toToken } from '../../../messaging/identity.ts';
import { ANNOUNCE, type Ref } from '../../runtime/index.ts';
import type { Marker } from './charts.ts';
import { effect, isEffect, losableEffect } from './declared-effects.ts';
import { copyJson, textIfJson } from './json.ts';
import { LOG, type LocalWork, localEffect, SEND, type StepRuntime } from './protocol.ts';
import type { Effect } from './step.ts';

/** Identifies a state of the root or of a child machine. */
export function stateKey(ref: Ref, state: string): string {
  return `${ref}/${state}`;
}

export class Actions {
  readonly effects: Effect[] = [];
  /** Set once the effects are being performed. */
  runtime: StepRuntime | undefined;
  private readonly named: ReadonlySet<string>;
  private readonly isStrict: boolean;
  /** The state whose entry effect is the next action. */
  private entering: string | undefined;
  /** The number of effects from {@link control}. */
  private controls = 0;

  constructor(named: ReadonlySet<string>, isStrict: boolean) {
    this.named = named;
    this.isStrict = isStrict;
  }

  /** True if an effect can hold a value of the step, and through it one of the step's actors. */
  get mayUseActors(): boolean {
    return this.effects.filter(({ type }) => type !== ANNOUNCE && type !== LOG).length > this.controls;
  }

  /** Starts or stops an invocation after the commit. */
  control(verb: 'start' | 'stop', ref: Ref): void {
    this.controls += 1;
    this.local((runtime) => runtime[verb](ref));
  }

  local(perform: LocalWork): void {
    this.effects.push(
      localEffect((runtime, traceparent) => {
        this.runtime = runtime;
        perform(runtime, traceparent);
      }),
    );
  }

  /** Takes an action that is not built into xstate. */
  request(ref: Ref, { type, info, params, exec }: ExecutableActionObject): void {
    const { marks, state } = (exec ?? {}) as Marker;
    const { entering } = this;
    this.entering = marks === 'entry' ? stateKey(ref, state) : undefined;
    if (marks === 'exit') this.exit(stateKey(ref, state));
    if (marks) return;
    if (this.named.has(type) && entering === undefined)
      throw new Error(losableEffect(type, 'by enqueueActions'));
    if (isEffect(type, exec, this.named)) this.effects.push({ type, params, state: entering });
    else if (exec && exec !== effect()) {
      this.local((runtime, traceparent) =>
        runtime.run(type, () => runUnchanged(info.context, () => exec(info, params)), traceparent),
      );
    } else if (exec || this.isStrict) throw new Error(`the effect ${type} is missing from \`effects\``);
  }

  /** A state that is entered and left in one step cannot wait for a result, so its effects are not aborted. */
  exit(state: string): void {
    for (const [index, one] of this.effects.entries())
      if (one.state === state) this.effects[index] = { ...one, state: undefined };
    this.effects.push({ ...localEffect((runtime) => runtime.exit(state)), exits: state });
  }

  emit(event: AnyEventObject, emitted: number): void {
    const params = {
      fact: toToken(event.type),
      emitted,
      event: copyJson({ ...event }, `the emitted event "${event.type}"`),
    };
    this.effects.push({ type: ANNOUNCE, params });
  }

  send(to: unknown, event: AnyEventObject, cause: string | undefined): void {
    this.effects.push({ type: SEND, params: { to, event, cause } });
  }
}

/** An action has changed the context in place. */
export class ContextChanged extends Error {}

/** The actions of a step share their context, and only the first one that finds a change is reported. */
const changedContexts = new WeakSet<object>();

/** Fails if the action modifies the context, which has been stored by then. */
function runUnchanged(context: object, action: () => unknown): unknown {
  const before = textIfJson(context);
  const check = (cause?: unknown) => {
    if (textIfJson(context) === before || changedContexts.has(context)) return;
    changedContexts.add(context);
    throw new ContextChanged('it modified the context, and that change is not stored; use assign()', {
      cause,
    });
  };
  const fail = (error: unknown) => {
    check(error);
    throw error;
  };
  let result: unknown;
  try {
    result = action();
  } catch (error) {
    fail(error);
  }
  const settled = result instanceof Promise ? result.then(() => check(), fail) : result;
  // The next check can throw, and then nothing waits for the promise.
  if (settled instanceof Promise) settled.catch(() => {});
  check();
  return settled;
}
