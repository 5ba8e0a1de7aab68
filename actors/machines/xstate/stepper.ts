// Runs one step of a user's machine, which may use all of xstate. Pure: no clock, I/O or randomness.

import type { AnyEventObject, AnyStateNode, MachineContext } from 'xstate';
import { isPlainObject, sameJson } from '../../../schemas/json.ts';
import type { Ref, StoredMachine } from '../../runtime/index.ts';
import { compact, invocationsOf, messageOf, ROOT, type State } from '../record/stored-machine.ts';
import { stateKey } from './actions.ts';
import { StepNames } from './causes.ts';
import { type Charts, describes, nameOf } from './charts.ts';
import { isEffect } from './declared-effects.ts';
import type { ActionInternals } from './internals.ts';
import { copyJson } from './json.ts';
import { LiveSystems } from './live-systems.ts';
import {
  type ActorReader,
  isReportApplied,
  type MachineSteps,
  REPORT,
  type Report,
  type ReportEvent,
} from './protocol.ts';
import { withSlots } from './slots.ts';
import { isActive, type Member, SnapshotWriter } from './snapshots.ts';
import { type Effect, entryActions, type Step, type StepOrigin, type TimerParams } from './step.ts';
import { atStepTime } from './step-time.ts';
import { System, type SystemOptions } from './system.ts';

/** Events of the kernel that a wildcard of an ordinary machine does not receive. */
const LIFECYCLE = /^(object\.(created|changed|statusChanged|deleted)|related\.changed)$/;

const NOTHING = { changed: false, effects: [], arm: new Map<string, number>(), disarm: [] } as const;

export class MachineStepper implements MachineSteps {
  private readonly options: SystemOptions;
  private readonly live = new LiveSystems();

  constructor(charts: Charts, hasObject: boolean) {
    this.options = { charts, hasObject };
  }

  get charts(): Charts {
    return this.options.charts;
  }

  start(input: unknown, nowMs?: number, id?: string, origin?: StepOrigin): Step {
    const system = new System(this.options, undefined, nowMs);
    system.createNames = origin && (() => new StepNames(this.charts, origin, undefined, undefined, nowMs));
    system.limits = origin?.rules;
    system.start(input, id);
    const step = { ...this.finish(system, undefined, true), changed: true };
    this.keep(system, step, step);
    return step;
  }

  step(state: State, event: ReportEvent, nowMs?: number, origin?: StepOrigin): Step {
    const kept = this.live.take(state);
    kept?.reopen(state, nowMs);
    const system = kept ?? this.restore(state, nowMs);
    system.createNames = origin && (() => new StepNames(this.charts, origin, state.machine, event, nowMs));
    system.limits = origin?.rules;
    const { root } = system;
    const before = root.actor.getSnapshot();
    const report = event[REPORT];
    const isIgnored = report
      ? isStale(report, state)
      : LIFECYCLE.test(event.type) && !this.handles(event.type);
    if (isIgnored || !isActive(root)) return { ...state, ...NOTHING, ...progressOf(system, state.machine) };
    if (report?.type === 'restarts') {
      const restarts = { ...state.machine!.restarts, [report.key]: report.value };
      const machine = { ...state.machine, restarts, lastReport: report.id };
      return { ...state, ...NOTHING, changed: true, machine, ...progressOf(system, machine) };
    }
    const withEffects = [...system.members.values()].filter(mayHaveEffects);
    const timer = system.scheduler.take(event.type);
    if (timer) {
      const { to } = timer;
      const target = typeof to === 'number' ? system.actorOf(to) : to.address;
      if (target) system.relay(target, timer.event as AnyEventObject);
    } else if (report) deliverReport(system, report);
    else system.relay(root.actor, event);
    for (const { ref, chart } of withEffects.filter((member) => !isActive(member)))
      for (const node of chart!.effectStates) system.actions.exit(stateKey(ref, node.id));
    const hasSender = !report && !timer && !event.type.startsWith('xstate.after.');
    const step = this.finish(system, withoutSuspicion(state.machine, report), hasSender);
    const changed =
      system.hasActed ||
      step.effects.length > 0 ||
      root.actor.getSnapshot() !== before ||
      !sameJson(withoutOrder(step.machine), withoutOrder(state.machine));
    // A repeated result finds its invocation ended. That of `askActor` has no queue, and must not hide a queue's ID.
    const machine =
      report && report.type !== 'done' ? { ...step.machine, lastReport: report.id } : step.machine;
    const result = { ...step, changed, machine };
    this.keep(system, result, changed ? result : state);
    return result;
  }

  /** A context that includes the object is put together for each step, so its system could not be found again. */
  private keep(system: System, { done, context }: Step, stored: State): void {
    if (!done && !this.options.hasObject && isPlainObject(context) && system.suspend(stored.machine))
      this.live.keep(stored, system);
  }

  /** A step in which `change` modifies the actors directly, in place of an event. */
  amend(state: State, nowMs: number, change: (system: System) => void): Step {
    const system = this.restore(state, nowMs);
    system.createNames = () => new StepNames(this.charts, undefined, state.machine);
    atStepTime(nowMs, () => change(system));
    return this.finish(system, state.machine, false);
  }

  handles(type: string): boolean {
    const { charts, hasObject } = this.options;
    return charts.root.machine.events.some((known) => (hasObject ? describes(known, type) : known === type));
  }

  resume(state: State): Step {
    const system = this.restore(state);
    const effects: Effect[] = [];
    const arm = new Map<string, number>();
    for (const { ref, actor, chart } of [...system.members.values()].filter(isActive)) {
      if (!chart) continue;
      const { actions } = chart.machine.implementations;
      const named = this.options.charts.effects;
      for (const node of actor.getSnapshot()._nodes) {
        // The parameters and delays of other actions may depend on the event that entered the state.
        const entry = node.entry.filter((action: ActionInternals) => {
          const name = nameOf(action);
          if (name !== undefined) return isEffect(name, actions[name], named);
          return ref === ROOT && action.id !== undefined && action.id === action.event?.type;
        });
        for (const { type, params } of entryActions(actor.getSnapshot(), [{ entry }])) {
          if (type === 'xstate.raise') arm.set((params as TimerParams).id, (params as TimerParams).delay!);
          else effects.push({ type, params, state: named.has(type) ? stateKey(ref, node.id) : undefined });
        }
      }
    }
    return { ...state, ...NOTHING, effects: withSlots(effects), arm, ...progressOf(system, state.machine) };
  }

  /** Gives the code that runs after the commit access to the actors of a state. */
  read(state: State): ActorReader {
    let system: System | undefined;
    const restored = () => {
      system ??= this.restore(state);
      system.seal();
      return system;
    };
    return {
      // If the machine no longer has the logic, the restore throws the error that names it.
      logicOf: (ref) => this.charts.logicOf(state.machine, ref) ?? restored().members.get(ref)!.logic!,
      snapshotOf: (ref) => restored().actorOf(ref)?.getSnapshot() ?? { status: 'stopped' },
    };
  }

  private restore(state: State, nowMs?: number): System {
    const system = new System(this.options, state.machine, nowMs);
    system.restore(state);
    return system;
  }

  /** With `hasSender`, an unhandled error fails the step. Otherwise it stops the machine, as under `createActor`. */
  private finish(system: System, before: StoredMachine | undefined, hasSender: boolean): Step {
    system.seal();
    const { root, members, scheduler, actions } = system;
    const { value, context, status, output, error } = root.actor.getSnapshot();
    if (status === 'error' && hasSender) throw error instanceof Error ? error : new Error(messageOf(error));
    if (status === 'error') actions.effects.push(...failureEffects(error));
    scheduler.retain((from) => isActive(members.get(from)!));
    const writer = new SnapshotWriter(members);
    const stored = this.options.hasObject
      ? this.storeWithObject(context, writer)
      : writer.encode(context, 'context');
    const fields = compact<StoredMachine>(
      Object.assign(writer.snapshot(root), {
        status: status === 'error' || status === 'stopped' ? status : undefined,
        output: writer.encode(output, 'output'),
        sequence: system.sequence + system.sequenceBase || undefined,
        causes: system.names?.stored ?? before?.causes,
        lastReport: before?.lastReport,
        timers: scheduler.store((event, path) => writer.encode(event, path)),
        restarts: before?.restarts && ofActive(before.restarts, members),
        stopped: system.hasMoved ? undefined : before?.stopped,
        actors: writer.descendants(),
      }),
    );
    const machine = Object.keys(fields).length > 0 ? fields : undefined;
    const { arm, disarm } = scheduler;
    const progress = progressOf(system, machine);
    return {
      id: root.actor.id,
      value,
      context: stored as MachineContext,
      machine,
      changed: true,
      effects: actions.effects,
      microsteps: system.microsteps,
      arm,
      disarm,
      done: progress.done,
      settled: progress.settled,
    };
  }

  private storeWithObject({ object, ...own }: MachineContext, writer: SnapshotWriter): object {
    const encoded = writer.encode(own, 'context') as object;
    return Object.assign(encoded, { object: copyJson(object, 'context.object') });
  }
}

function isStale({ from, id }: Report & { readonly id: string }, { machine }: State): boolean {
  return (
    isReportApplied(id, machine?.lastReport) || (from !== undefined && !machine?.actors?.[from]?.isInvocation)
  );
}

/** An attempt of `withRetry` that ends has not killed its process. */
function withoutSuspicion(machine: StoredMachine | undefined, report?: Report): StoredMachine | undefined {
  if (!machine?.restarts || (report?.type !== 'done' && report?.type !== 'error')) return machine;
  const { [machine.actors![report.from]!.parent]: _ended, ...restarts } = machine.restarts;
  return { ...machine, restarts };
}

function ofActive<T>(byRef: Readonly<Record<Ref, T>>, members: ReadonlyMap<Ref, Member>): Record<Ref, T> {
  const isKept = (member?: Member) => member !== undefined && isActive(member);
  return Object.fromEntries(Object.entries(byRef).filter(([ref]) => isKept(members.get(Number(ref)))));
}

function deliverReport(system: System, report: Report): void {
  if (report.type === 'address') system.relay(report.to, report.event);
  else if (report.type !== 'event')
    system.relay(system.actorOf(report.from), { type: report.type, [REPORT]: report });
  else if (system.actorOf(report.to)) system.relay(system.actorOf(report.to), report.event);
}

// COMPAT(0.2.0): records without `entered`, which must not count as changed for that reason.
function withoutOrder(machine: StoredMachine | undefined): object {
  return { ...machine, entered: undefined };
}

function mayHaveEffects(member: Member): boolean {
  return !!member.chart?.effectStates.size && isActive(member);
}

/** An actor is settled if nothing has to start again after a crash. */
function progressOf(
  { root, members }: System,
  machine: StoredMachine | undefined,
): Pick<Step, 'done' | 'settled'> {
  const hasEffects = (member: Member) => {
    const snapshot = member.actor.getSnapshot();
    if (snapshot.hasTag('settled')) return false;
    return snapshot._nodes.some((node: AnyStateNode) => member.chart!.effectStates.has(node));
  };
  const settled =
    invocationsOf(machine).length === 0 && ![...members.values()].filter(mayHaveEffects).some(hasEffects);
  return { done: !isActive(root), settled };
}

function failureEffects(error: unknown): Effect[] {
  const message = messageOf(error);
  return [
    { type: 'announce', params: { fact: 'failed', message }, thrown: error },
    {
      type: 'note',
      params: { type: 'Warning', reason: 'MachineFailed', message: `unhandled error: ${message}` },
    },
  ];
}
