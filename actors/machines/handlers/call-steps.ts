// The two steps of a usual call, its start and its result, without an xstate system. They store what the machine of
// `defineHandlers` would, which a spec checks. The machine takes every other step, such as a failure or a retry. Pure.

import type { AnyActorLogic } from 'xstate';
import type { StoredMachine } from '../../runtime/index.ts';
import { HANDLER, type HandlersDefinition, IDLE, RETURNED, RUNNING } from '../record/stored-call.ts';
import { deferralError } from '../record/stored-deferred.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import { REF_BASE, StepNames } from '../xstate/causes.ts';
import { identityOf, isRetryMachine } from '../xstate/invoke-identity.ts';
import { REF, toJson } from '../xstate/json.ts';
import { LOG, localEffect, type MachineSteps, REPORT, type ReportEvent } from '../xstate/protocol.ts';
import type { Step, StepOrigin, Steps } from '../xstate/step.ts';

const COMMON = { changed: true, done: false, arm: new Map<string, number>(), disarm: [] } as const;
const SELF = { [REF]: ROOT };

/** What the invocation of a handler resolves to. */
interface Returned {
  readonly state: object;
  readonly output: unknown;
  readonly sends?: readonly unknown[];
  readonly changes?: readonly unknown[];
}

export class CallSteps implements Steps {
  readonly start: Steps['start'];
  readonly handles: Steps['handles'];
  readonly resume: Steps['resume'];
  private readonly machine: MachineSteps;
  private readonly logic: AnyActorLogic;
  private readonly code: string;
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
    const { ref } = names.child(HANDLER, this.logic);
    const input = stored({ actor: SELF, event }, `children["${HANDLER}"].input`);
    const { code } = this;
    return {
      id,
      value: RUNNING,
      context: { ...context, running: stored({ type: event.type, call: event.call }, 'context.running') },
      machine: {
        children: { [HANDLER]: ref },
        sequence: REF_BASE + ((machine.sequence ?? 0) % REF_BASE) + 1,
        causes: names.stored,
        lastReport: machine.lastReport,
        timers: machine.timers,
        actors: { [ref]: { id: HANDLER, src: HANDLER, code, parent: ROOT, isInvocation: true, input } },
      },
      effects: [localEffect((runtime) => runtime.start(ref))],
      microsteps: [RUNNING],
      settled: false,
      ...COMMON,
    };
  }
}

/** Undefined unless the event is the result of the running handler, and that has sent nothing. */
function returned({ id, context, machine }: State, { [REPORT]: report }: ReportEvent): Step | undefined {
  if (report?.type !== 'done' || machine?.children?.[HANDLER] !== report.from) return undefined;
  const { state, output, sends, changes } = report.value as Returned;
  if (sends?.length || !machine.actors?.[report.from]?.isInvocation) return undefined;
  const { sequence, causes, timers, lastReport } = machine;
  return {
    id,
    value: IDLE,
    context: { ...context, ...stored({ state, ended: { output }, running: undefined }, 'context') },
    machine: { unset: ['running'], sequence, causes, timers, lastReport } satisfies StoredMachine,
    effects: changes ? [{ type: LOG, params: { type: LOG, changes } }] : [],
    microsteps: [RETURNED, IDLE],
    settled: true,
    ...COMMON,
  };
}

function stored(value: object, path: string): object {
  return toJson(value, path, () => {}) as object;
}
