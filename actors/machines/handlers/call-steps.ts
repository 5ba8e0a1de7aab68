// A shortcut for the two steps of a usual call, its start and its result, which needs no xstate system. Pure.
// It exists because the same steps in xstate lower the rate of handlers by far more than a tenth.
// docs/extending.md has the measurement.
//
// The machine of `defineHandlers` defines what a step does. The shortcut applies the functions of the machine's actions
// (call-actions.ts), and leaves to the machine whatever it does not know: a result with another field, a message to
// another actor, a failure, a retry, and every step of a machine that has further actions on this path.

import type { AnyActorLogic, AnyEventObject, AnyStateMachine, AnyTransitionDefinition } from 'xstate';
import type { StoredMachine } from '../../runtime/index.ts';
import {
  HANDLER,
  type HandlersDefinition,
  IDLE,
  RETURNED,
  type Returned,
  RUNNING,
} from '../record/stored-call.ts';
import { deferralError } from '../record/stored-deferred.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import { REF_BASE, StepNames } from '../xstate/causes.ts';
import { identityOf, isRetryMachine } from '../xstate/invoke-identity.ts';
import { REF, toJson } from '../xstate/json.ts';
import {
  LOG,
  LOG_TARGET,
  localEffect,
  type MachineSteps,
  REPORT,
  type ReportEvent,
} from '../xstate/protocol.ts';
import type { Step, StepOrigin, Steps } from '../xstate/step.ts';
import { AFTER_CALL, CALL_ACTIONS, changeOnReturn, contextOnStart } from './call-actions.ts';
import { withMutations } from './mutation-steps.ts';

const COMMON = { changed: true, done: false, arm: new Map<string, number>(), disarm: [] } as const;
const SELF = { [REF]: ROOT };
const KNOWN_FIELDS: ReadonlySet<string> = new Set<keyof Returned>(['state', 'output', 'changes']);

/** Returns the machine's own steps if the shortcut would skip a part of them. */
export function stepsOfCalls(machine: MachineSteps, handlers: HandlersDefinition): Steps {
  const steps = hasUsualPath(machine.charts.root.machine, handlers)
    ? new CallSteps(machine, handlers)
    : machine;
  return handlers.mutations.size > 0 ? withMutations(steps, machine, handlers) : steps;
}

/** True if a call that returns passes only the states, the invoke and the actions that the shortcut stands for. */
function hasUsualPath({ root, states }: AnyStateMachine, { names, mutations }: HandlersDefinition): boolean {
  const [idle, running, returned] = [states[IDLE]!, states[RUNNING]!, states[RETURNED]!];
  const isUsual = (transitions: readonly AnyTransitionDefinition[] = [], state: string, action?: unknown) => {
    const [{ guard, target, actions = [] } = {}] = transitions;
    return transitions.length === 1 && !guard && isList(target, states[state]) && isList(actions, action);
  };
  return (
    [idle, running, returned].every(({ type, exit }) => type === 'atomic' && isList(exit)) &&
    [root, idle, returned].every(({ invoke }) => isList(invoke)) &&
    [root, idle, running].every(({ always }) => isList(always)) &&
    running.invoke.length === 1 &&
    isList(idle.entry) &&
    isList(running.entry, CALL_ACTIONS.start) &&
    isList(returned.entry, CALL_ACTIONS.end) &&
    [...names].every((name) => mutations.has(name) || isUsual(idle.transitions.get(name), RUNNING)) &&
    isUsual(running.transitions.get(`xstate.done.actor.${HANDLER}`), RETURNED, CALL_ACTIONS.return) &&
    isUsual(returned.always, IDLE)
  );
}

/** True if the list has only this item, or is empty if there is no item. */
function isList(list: readonly unknown[] = [], item?: unknown): boolean {
  return list.length === (item ? 1 : 0) && list[0] === item;
}

class CallSteps implements Steps {
  readonly start: Steps['start'];
  readonly handles: Steps['handles'];
  readonly resume: Steps['resume'];
  private readonly machine: MachineSteps;
  private readonly logic: AnyActorLogic;
  private readonly code: string;
  private readonly inputOf: (args: { self: object; event: AnyEventObject }) => object;
  /** By handler. A busy actor defers each call, and an error is costly to create. */
  private readonly deferrals: ReadonlyMap<string, Error>;

  constructor(machine: MachineSteps, { names }: HandlersDefinition) {
    const chart = machine.charts.root;
    const running = chart.machine.states[RUNNING]!;
    this.machine = machine;
    this.start = machine.start.bind(machine);
    this.handles = machine.handles.bind(machine);
    this.resume = machine.resume.bind(machine);
    this.logic = chart.sources.get(HANDLER)!;
    this.code = identityOf(chart, running, running.invoke[0]!).code;
    this.inputOf = running.invoke[0]!.input as never;
    this.deferrals = new Map([...names].map((name) => [name, deferralError(name)]));
  }

  step(state: State, event: ReportEvent, nowMs?: number, origin?: StepOrigin): Step {
    const deferral = this.deferrals.get(event.type);
    if (state.machine?.status) return this.machine.step(state, event, nowMs, origin);
    if (deferral && state.value === RUNNING) throw deferral;
    if (deferral && state.value === IDLE && origin && !isRetryMachine(this.logic))
      return this.started(
        state,
        event,
        new StepNames(this.machine.charts, origin, state.machine, event, nowMs),
      );
    return returned(state, event) ?? this.machine.step(state, event, nowMs, origin);
  }

  private started({ id, context, machine = {} }: State, event: ReportEvent, names: StepNames): Step {
    const { ref, cause } = names.child(HANDLER, this.logic);
    const input = stored(this.inputOf({ self: SELF, event }), `children["${HANDLER}"].input`);
    const { code } = this;
    return {
      id,
      value: RUNNING,
      context: { ...context, ...stored(contextOnStart(event), 'context') },
      machine: {
        children: { [HANDLER]: ref },
        sequence: REF_BASE + ((machine.sequence ?? 0) % REF_BASE) + 1,
        causes: names.stored,
        lastReport: machine.lastReport,
        timers: machine.timers,
        actors: {
          [ref]: { id: HANDLER, src: HANDLER, code, cause, parent: ROOT, isInvocation: true, input },
        },
      },
      effects: [localEffect((runtime) => runtime.start(ref))],
      microsteps: [RUNNING],
      settled: false,
      ...COMMON,
    };
  }
}

/** Undefined unless the event is the result of the running handler, and that has used only its state and its log. */
function returned({ id, context, machine }: State, { [REPORT]: report }: ReportEvent): Step | undefined {
  if (report?.type !== 'done' || machine?.children?.[HANDLER] !== report.from) return undefined;
  if (!machine.actors?.[report.from]?.isInvocation) return undefined;
  const result = report.value as Returned & Record<string, unknown>;
  for (const field in result) if (result[field] !== undefined && !KNOWN_FIELDS.has(field)) return undefined;
  const change = changeOnReturn(result);
  if (change.sends.some(({ to }) => to !== LOG_TARGET)) return undefined;
  const { sequence, causes, timers, lastReport } = machine;
  return {
    id,
    value: IDLE,
    context: { ...context, ...stored({ ...change.context, ...AFTER_CALL }, 'context') },
    machine: { unset: ['running'], sequence, causes, timers, lastReport } satisfies StoredMachine,
    effects: change.sends.map(({ event }) => ({ type: LOG, params: event })),
    microsteps: [RETURNED, IDLE],
    settled: true,
    ...COMMON,
  };
}

function stored(value: object, path: string): object {
  return toJson(value, path, () => {}) as object;
}
