// The running work of one object of a user's kind: its promises, callbacks, observables and entry effects.
//
// The record says which invocations must be running. After each commit and each load, those that it no longer lists are
// stopped and the missing ones are started, also after a crash or a move. starts.ts can hold a start back.

import type { AnyEventObject } from 'xstate';
import { ABORTED } from '../../../messaging/shared-abort.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { LoadedRecord, Ref } from '../../runtime/index.ts';
import type { DurableOwner, EffectScope, MachineHost } from '../definition/definition.ts';
import type { EffectRunner } from '../effects/effect-runner.ts';
import { messageOf, ROOT, wantedInvocations } from '../record/stored-machine.ts';
import { ASKING_LOGIC } from '../xstate/invoke-identity.ts';
import { type ActorReader, REPORT, type Report, type StepRuntime } from '../xstate/protocol.ts';
import { LiveActor } from './live-actor.ts';
import { Reports } from './reports.ts';
import { Starts } from './starts.ts';

/** The events that are kept for a callback that has not started yet. */
const MAX_EARLY_EVENTS = 1_000;

interface Run {
  readonly id: string;
  readonly actor: LiveActor;
  readonly abort: AbortController;
  /** Aborted when it has a result or is stopped. */
  readonly ended: AbortController;
  /** Undefined once it has started. */
  earlyEvents: AnyEventObject[] | undefined;
  /** Ends the time in which a handover of the shard waits for this invocation. */
  allowHandover?: () => void;
  hasResult: boolean;
}

/** What the invocations use of their activation. */
export interface InvocationOwner extends DurableOwner {
  readonly effects: EffectRunner;
}

export class Invocations implements StepRuntime {
  readonly uid: string | undefined;
  private readonly owner: InvocationOwner;
  private readonly host: MachineHost;
  private readonly runs = new Map<Ref, Run>();
  /** Aborts the entry effects of each active state that has any. */
  private readonly states = new Map<string, AbortController>();
  private readonly reports: Reports;
  private readonly starts: Starts;
  private current: LoadedRecord;
  private reader: ActorReader | undefined;
  private isClosed = false;

  constructor(owner: InvocationOwner, current: LoadedRecord) {
    const { actor, host } = owner;
    const { uid } = current.record.object.metadata;
    this.uid = uid;
    this.owner = owner;
    this.host = host;
    this.current = current;
    this.starts = new Starts({
      actor,
      host,
      definition: owner.definition,
      stored: () => this.current.record.actor.machine,
      report: (report) => this.report(report),
      stopsMachine: (report) => this.stopsMachine(report),
      warn: (reason, message) => this.warn(reason, message),
    });
    this.reports = new Reports({
      clock: host.world.clock,
      nextId: () => host.nextId(),
      origin: { type: 'report', uid },
      send: (event, fields) => host.deliverResult(actor.id, event, fields),
      isWanted: ({ from }) => !host.stopped.aborted && (from === undefined || this.runs.has(from)),
      onRefused: (type, { message }) => this.warn('EventFailed', `${type}: ${message}`),
    });
  }

  get isRunning(): boolean {
    return this.runs.size > 0;
  }

  /** True if exactly these invocations are running. */
  matches(wanted: readonly Ref[]): boolean {
    return wanted.length === this.runs.size && wanted.every((ref) => this.runs.has(ref));
  }

  /** True if the invocation has finished, and its result waits for its commit. */
  hasResult(ref: Ref): boolean {
    return this.runs.get(ref)?.hasResult === true;
  }

  update(current: LoadedRecord): void {
    this.current = current;
    this.reader = undefined;
  }

  /** Stops and starts invocations until they match the record. */
  reconcile(): void {
    const wanted = new Set(wantedInvocations(this.current.record));
    for (const ref of this.runs.keys()) if (!wanted.has(ref)) this.stop(ref);
    for (const ref of wanted) this.start(ref, true);
    this.starts.update();
  }

  /** Stops all work, and starts none from now on. */
  close(): void {
    this.isClosed = true;
    for (const ref of this.runs.keys()) this.stop(ref);
    this.exitAll();
  }

  /** The signal for the entry effects of a state. */
  signalOf(state: string): AbortSignal {
    const controller = this.states.get(state) ?? new AbortController();
    if (this.isClosed) controller.abort(ABORTED);
    else this.states.set(state, controller);
    return controller.signal;
  }

  exit(state: string): void {
    this.states.get(state)?.abort(ABORTED);
    this.states.delete(state);
  }

  /** Aborts all entry effects. Returns true if there were any. */
  exitAll(): boolean {
    const states = [...this.states.keys()];
    for (const state of states) this.exit(state);
    return states.length > 0;
  }

  start(ref: Ref, isRestart = false): void {
    const { machine, quarantine } = this.current.record.actor;
    const stored = machine?.actors?.[ref];
    if (this.isClosed || quarantine || !stored?.isInvocation || this.runs.has(ref)) return;
    const abort = new AbortController();
    const actor = new LiveActor(ref, {
      scope: { ...this.scope(), signal: abort.signal },
      stored: () => this.current.record.actor.machine,
      read: () => this.read(),
      report: (report) => this.report(report),
    });
    const ended = new AbortController();
    const run: Run = { id: stored.id, actor, abort, ended, earlyEvents: [], hasResult: false };
    this.runs.set(ref, run);
    const isHarmless = isRestart && this.isAsk(ref);
    this.starts.request({
      ref,
      isRestart,
      isHarmless,
      ended: ended.signal,
      run: () => this.launch(run, isRestart),
    });
  }

  /** False also if the machine no longer has the logic, which the invocation's start reports. */
  private isAsk(ref: Ref): boolean {
    return orElse(false, () => ASKING_LOGIC.has(this.read().logicOf(ref)));
  }

  /** Tries the step without committing it. If it throws, so does the real step, which reports that. */
  private stopsMachine(report: Report): boolean {
    const { definition } = this.owner;
    const event = { type: eventTypeOf(report, ''), [REPORT]: { ...report, id: 'trial' } };
    return orElse(false, () => {
      const state = definition.layout.stateOf(this.current.record);
      return definition.stepper.step(state, event, this.host.world.clock.now()).machine?.status === 'error';
    });
  }

  private launch(run: Run, isRestart: boolean): void {
    const events = run.earlyEvents!;
    run.earlyEvents = undefined;
    run.allowHandover = this.delayHandover();
    try {
      // No step has produced a record that was loaded, and work must not start if its result could not be applied.
      if (isRestart) this.read().snapshotOf(ROOT);
      run.actor.start();
    } catch (error) {
      run.ended.abort(ABORTED);
      this.warn('InvocationFailed', `${run.id} cannot start: ${messageOf(error)}`);
    }
    for (const event of events) run.actor.send(event);
  }

  stop(ref: Ref): void {
    const run = this.runs.get(ref);
    if (!run) return;
    this.runs.delete(ref);
    run.actor.stop();
    run.abort.abort(ABORTED);
    run.ended.abort(ABORTED);
    run.allowHandover?.();
  }

  forward(ref: Ref, event: AnyEventObject): void {
    const run = this.runs.get(ref);
    if (!run?.earlyEvents) run?.actor.send(event);
    else if (run.earlyEvents.length < MAX_EARLY_EVENTS) run.earlyEvents.push(event);
    else
      this.warn('EventFailed', `${event.type}: ${run.id} has not started, and too many events wait for it`);
  }

  run(name: string, action: () => unknown): void {
    const onError = (error: unknown) => this.warn('ActionFailed', `${name}: ${messageOf(error)}`);
    const { simulateAction } = this.host.world;
    try {
      const simulated = simulateAction?.({ name, object: this.current.record.object, run: action });
      Promise.resolve(simulated ?? action()).catch(onError);
    } catch (error) {
      onError(error);
    }
  }

  log(values: readonly unknown[]): void {
    const value = values.at(-1);
    const text = typeof values[0] === 'string' ? values[0] : 'log';
    this.host.world.trace.log('info', text, { key: this.owner.actor.key, ...(value !== text && { value }) });
  }

  report(report: Report): void {
    const { from } = report;
    const run = from === undefined ? undefined : this.runs.get(from);
    if (from !== undefined && (!run || run.hasResult)) return;
    if (run && (report.type === 'done' || report.type === 'error')) {
      run.hasResult = true;
      run.ended.abort(ABORTED);
    }
    if (this.reports.push(eventTypeOf(report, run?.id), report)) return;
    const value = new TroupeError('TOO_MANY_REQUESTS', 'events are sent faster than they can be stored');
    if (from === undefined) this.warn('EventFailed', value.message);
    else this.report({ type: 'error', from, value });
  }

  /** A handover lets recent work finish. It does not wait for an older invocation, which may never end. */
  private delayHandover(): () => void {
    let end: (() => void) | undefined = this.owner.actor.begin();
    const allow = () => {
      timer.cancel();
      end?.();
      end = undefined;
    };
    const timer = this.host.world.clock.after(this.host.limits.releaseMs, allow);
    return allow;
  }

  private read(): ActorReader {
    const { definition } = this.owner;
    this.reader ??= definition.stepper.read(definition.layout.stateOf(this.current.record));
    return this.reader;
  }

  private scope(): EffectScope {
    return this.owner.effects.scope(this.current);
  }

  private warn(reason: string, message: string): void {
    this.host.world.trace.log('warn', 'machine error', { key: this.owner.actor.key, reason, message });
    this.scope().recordEvent({ type: 'Warning', reason, message });
  }
}

/** The name of a report in logs and history. It is never the name of a verb or of a kernel event. */
function eventTypeOf(report: Report, id: string | undefined): string {
  if (report.type === 'event' || report.type === 'address') return `xstate.event.${report.event.type}`;
  if (report.type === 'restarts') return `xstate.restart.${id}`;
  return report.type === 'snapshot' ? `xstate.snapshot.${id}` : `xstate.${report.type}.actor.${id}`;
}
