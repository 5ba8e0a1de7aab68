// Runs one step of a machine: (state, event) → (state, effects, deadlines). Pure: no clock, I/O or randomness.
//
// This is the fast path for built-in machines, which have no children, history or timer payloads. Users' machines run
// in machines/stepper.ts. It calls `machine.transition` with one shared, inert scope, because the public `transition()`
// builds a throw-away actor for each event and costs five times as much. A spec pins the behaviour of the xstate
// version in use, with two actors interleaved on one scope.

import {
  type AnyActorScope,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  createActor,
  type MachineContext,
  type StateValue,
} from 'xstate';
import type { ActorId } from '../../../messaging/identity.ts';
import type { ActorEffect, ActorMessage, ActorRecord, Cause } from '../../runtime/index.ts';
import type { State } from '../record/stored-machine.ts';
import type { ActionInternals } from './internals.ts';
import { atStepTime } from './step-time.ts';

/** An effect that a machine requested, as data. */
export interface Effect extends ActorEffect {
  /** For an entry effect of a user's machine: the state whose exit aborts it. */
  readonly state?: string;
  /** For an entry effect: its place in that state, which is the same when it is resumed (slots.ts). */
  readonly slot?: string;
  /** @internal For an effect of a user's kind: the parent of its span. */
  readonly traceparent?: string;
  /** Marks the exit of a state that has entry effects. */
  readonly exits?: string;
  /** For the announcement that an error has stopped the machine: that error, which still has its stack. */
  readonly thrown?: unknown;
}

/** The result of a step: the new state, with the requested effects and deadlines. */
export interface Step<Context = MachineContext> extends State<Context> {
  /** False if the state did not handle the event, so there is nothing to store. */
  readonly changed: boolean;
  readonly effects: readonly Effect[];
  /** Deadlines to store, by id: milliseconds from now. */
  readonly arm: ReadonlyMap<string, number>;
  /** Ids of deadlines to drop; applied before `arm`. */
  readonly disarm: readonly string[];
  readonly done: boolean;
  readonly settled: boolean;
  /** For a user's machine: its state value after each transition of the step. */
  readonly microsteps?: readonly unknown[];
}

interface RequestedAction {
  readonly type: string;
  readonly params?: unknown;
}

/** The parameters of a requested `xstate.raise` or `xstate.cancel`. */
export interface TimerParams {
  readonly id: string;
  readonly delay?: number;
  readonly sendId?: string;
}

/** What has led to a step. */
export interface StepOrigin {
  readonly actor?: { readonly id: ActorId };
  readonly message: ActorMessage;
  readonly before: ActorRecord | undefined;
  /** Default: that of the message. */
  readonly cause?: Cause;
  readonly rules?: KindLimits;
}

export interface KindLimits {
  /** No larger record can be stored. */
  maxRecordBytes?(): number;
}

/** The steps of one kind's machine. `nowMs` is `stepTime()`, and also the `at` of a built-in kind's event. */
export interface Steps {
  start(input: unknown, nowMs?: number, id?: string, origin?: StepOrigin): Step;
  step(state: State, event: AnyEventObject, nowMs?: number, origin?: StepOrigin): Step;
  handles(type: string): boolean;
  resume(state: State): Step;
}

export type CheckStep = (context: unknown, actions: readonly RequestedAction[]) => void;

/** The maximum number of transitions in one step. A machine that exceeds it is assumed to loop. */
const MAX_MICROSTEPS = 100;

/** Runs one machine definition for any number of actors. */
export class Stepper<
  Context extends MachineContext = MachineContext,
  Event extends AnyEventObject = AnyEventObject,
> implements Steps
{
  private readonly machine: AnyStateMachine;
  private readonly check: CheckStep | undefined;
  private readonly scope: AnyActorScope;
  private readonly resolved = new Map<string, AnyMachineSnapshot>();
  private first: State<Context> | undefined;
  private requested: RequestedAction[] = [];

  constructor(machine: AnyStateMachine, check?: CheckStep) {
    this.check = check;
    this.machine = machine;
    // xstate's default is Infinity, with which a loop would stall the host.
    if (!Number.isFinite(machine.options.maxIterations)) machine.options.maxIterations = MAX_MICROSTEPS;
    const self = createActor(machine);
    this.scope = {
      self,
      id: '',
      sessionId: '',
      system: self.system,
      logger: () => {},
      defer: () => {},
      stopChild: () => {},
      emit: () => {},
      actionExecutor: (action: RequestedAction) => this.requested.push(action),
    };
  }

  /** Enters the initial state. `context` is the machine's input, and is merged over its initial context. */
  start(context: Partial<Context>): Step<Context> {
    const hasInput = typeof this.machine.config.context === 'function';
    if (!this.first || hasInput) this.first = this.initial(context);
    const snapshot = this.resolve({
      value: this.first.value,
      context: { ...this.first.context, ...context },
    });
    return this.toStep(snapshot, true, hasInput ? this.requested : entryActions(snapshot));
  }

  private initial(input: Partial<Context>): State<Context> {
    this.requested = [];
    const { status, error, value, context } = this.machine.getInitialSnapshot(this.scope, input);
    if (status === 'error') throw error;
    return { value, context };
  }

  /** Handles one event. If the machine throws, the error propagates and the given state remains valid. */
  step(state: State<Context>, event: Event, nowMs?: number): Step<Context> {
    const before = this.resolve(state);
    if (before.status === 'done') return this.toStep(before, false, []);
    this.requested = [];
    const stamped = nowMs === undefined ? event : { ...event, at: nowMs };
    const after: AnyMachineSnapshot = atStepTime(nowMs, () =>
      this.machine.transition(before, stamped, this.scope),
    );
    if (after.status === 'error') throw after.error;
    return this.toStep(after, after !== before || this.requested.length > 0, this.requested);
  }

  /** True if any state of the machine handles this event type. */
  handles(type: string): boolean {
    return this.machine.events.some((known) => known === type || known === '*');
  }

  /** Requests the state's entry effects and delays again, for a record that is loaded after a crash. */
  resume(state: State<Context>): Step<Context> {
    const snapshot = this.resolve(state);
    return this.toStep(snapshot, false, entryActions(snapshot));
  }

  /** Snapshots with the same state value differ only in their context, so each value is resolved once. */
  private resolve({ value, context }: State<Context>): AnyMachineSnapshot {
    const key = typeof value === 'string' ? value : JSON.stringify(value);
    let resolved = this.resolved.get(key);
    if (!resolved) {
      resolved = this.machine.resolveState({ value: value as StateValue, context }) as AnyMachineSnapshot;
      this.resolved.set(key, resolved);
    }
    return { ...resolved, context } as AnyMachineSnapshot;
  }

  private toStep(
    snapshot: AnyMachineSnapshot,
    changed: boolean,
    requested: readonly RequestedAction[],
  ): Step<Context> {
    if (changed) this.check?.(snapshot.context, requested);
    const effects: Effect[] = [];
    const arm = new Map<string, number>();
    const disarm: string[] = [];
    for (const action of requested) {
      if (action.type === 'xstate.raise') {
        const timer = action.params as TimerParams | undefined;
        if (timer?.delay !== undefined) arm.set(timer.id, timer.delay);
      } else if (action.type === 'xstate.cancel') {
        const id = (action.params as TimerParams | undefined)?.sendId ?? (action.params as string);
        disarm.push(id);
        arm.delete(id);
      } else {
        effects.push({ type: action.type, params: action.params });
      }
    }
    return {
      value: snapshot.value,
      context: snapshot.context as Context,
      changed,
      effects,
      arm,
      disarm,
      done: snapshot.status === 'done',
      settled: snapshot.status === 'done' || snapshot.hasTag('settled'),
    };
  }
}

/** The declared entry actions of all active states, in document order, with their parameters evaluated. */
export function entryActions(
  snapshot: AnyMachineSnapshot,
  nodes: readonly Pick<AnyStateNode, 'entry'>[] = snapshot._nodes,
): RequestedAction[] {
  const requested: RequestedAction[] = [];
  const input = { context: snapshot.context, event: { type: 'record.loaded' } };
  for (const node of nodes) {
    for (const action of node.entry as ActionInternals[]) {
      // A named assign or enqueueActions already ran in the step that entered the state.
      const named = snapshot.machine.implementations.actions[action.type ?? (action as string)];
      if ((named as ActionInternals | undefined)?.resolve) continue;
      if (typeof action === 'string') requested.push({ type: action });
      else if (typeof action === 'object') {
        const params = typeof action.params === 'function' ? action.params(input) : action.params;
        requested.push({ type: action.type!, params });
      } else if (action.type === 'xstate.raise' && action.delay !== undefined) {
        requested.push({
          type: 'xstate.raise',
          params: { id: action.id, event: action.event, delay: delayOf(snapshot, action.delay, input) },
        });
      }
    }
  }
  return requested;
}

function delayOf(snapshot: AnyMachineSnapshot, delay: unknown, input: object): number {
  const named: unknown = typeof delay === 'string' ? snapshot.machine.implementations.delays[delay] : delay;
  return typeof named === 'function' ? named(input, undefined) : Number(named);
}
