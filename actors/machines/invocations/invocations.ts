// The running work of one object of a user's kind: its promises, callbacks, observables and entry effects.
//
// The record says which invocations must be running. After each commit and each load, those that it no longer lists are
// stopped and the missing ones are started, also after a crash or a move. starts.ts can hold a start back.

import type { AnyEventObject } from 'xstate';
import { failureTitle } from '../../../messaging/history.ts';
import { ABORTED } from '../../../messaging/shared-abort.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { LoadedRecord, Ref, StuckSource } from '../../runtime/index.ts';
import type { DurableOwner, EffectScope, MachineHost } from '../definition/definition.ts';
import type { EffectRunner } from '../effects/effect-runner.ts';
import {
  callErrorHook,
  logFieldsOf,
  recordException,
  reportError,
  reportLateUse,
  runSpan,
  runUserCode,
  shortMessageOf,
  stackOf,
} from '../effects/user-code.ts';
import { Refusal, runningCallOf } from '../record/stored-call.ts';
import { messageOf, ROOT, wantedInvocations } from '../record/stored-machine.ts';
import { type Finding, noResultOf, STUCK_AFTER_MS } from '../record/stored-stuck.ts';
import { ContextChanged } from '../xstate/actions.ts';
import { isPromiseLogic } from '../xstate/internals.ts';
import { ASKING_LOGIC } from '../xstate/invoke-identity.ts';
import { type ActorReader, REPORT, type Report, type StepRuntime } from '../xstate/protocol.ts';
import { Ending } from './ending.ts';
import { LiveActor } from './live-actor.ts';
import type { Blocked, Permit } from './permits.ts';
import { Reports } from './reports.ts';
import { type Hold, Starts } from './starts.ts';
import { hasTimeLimit, traceOfWork, type WorkName, workNameOf } from './work.ts';

/** The events that are kept for a callback that has not started yet. */
const MAX_EARLY_EVENTS = 1_000;

interface Run {
  readonly id: string;
  readonly ref: Ref;
  readonly work: WorkName;
  /** A move waits only for a promise. An `askActor` continues at the next owner, and other logic may never end. */
  readonly logic: 'promise' | 'ask' | 'other';
  /** The record that started it. */
  started: LoadedRecord;
  /** The monotonic time at which this activation has found it in the record. */
  readonly requestedAt: number;
  permit?: Permit;
  hold?: Hold;
  /** Set once it has started. */
  actor?: LiveActor;
  span?: Span;
  /** The parent of its messages and of its result. */
  traceparent?: string;
  allowMove?: () => void;
  /** Created on first use, with the controller of its signal. */
  scope?: EffectScope;
  abort?: AbortController;
  /** Aborted when it has a result or is stopped. */
  readonly ended: Ending;
  /** Undefined once it has started. */
  earlyEvents: AnyEventObject[] | undefined;
  /** Ends the time in which a handover of the shard waits for this invocation. */
  allowHandover?: () => void;
  hasResult: boolean;
}

export interface RunState
  extends Pick<Run, 'ref' | 'logic' | 'requestedAt' | 'permit' | 'hold' | 'hasResult'> {
  readonly name: string;
  /** Why the mailbox or the store has refused the report that is being sent. */
  readonly refusal: string | undefined;
}

/** What the invocations use of their activation. */
export interface InvocationOwner extends DurableOwner {
  readonly effects: EffectRunner;
  readonly stuck: { mark(source: StuckSource, found: Finding): void };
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
      keepsCrashing: (ref, text) =>
        owner.stuck.mark(
          { type: 'invocation', ref },
          { reason: 'KeepsFailing', text, name: this.runs.get(ref)?.work.name },
        ),
    });
    this.reports = new Reports({
      clock: host.world.clock,
      nextId: () => host.nextId(),
      origin: { type: 'report', uid },
      send: (event, fields) =>
        host.deliverResult(actor.id, event, {
          traceparent: this.traceOfResult(event[REPORT]!),
          work: this.runs.get(event[REPORT]!.from!)?.work.name,
          ...fields,
        }),
      isWanted: ({ from }) => !host.stopped.aborted && (from === undefined || this.runs.has(from)),
      onRefused: (type, { message }) => this.warn('EventFailed', `${type}: ${message}`),
    });
  }

  get isRunning(): boolean {
    return this.runs.size > 0;
  }

  get blockedKinds(): string[] {
    return [...this.runs.values()].flatMap(({ permit }) => permit?.blockedKinds ?? []);
  }

  /** Work that holds a permit waits for this actor. */
  onAwaitedBy(blocked: Blocked): void {
    for (const { permit } of this.runs.values()) permit?.onAwaitedBy(blocked);
  }

  get runStates(): RunState[] {
    return [...this.runs.values()].map((run) => ({
      ...run,
      name: run.work.name,
      refusal: this.reports.refusal,
    }));
  }

  /** True if exactly these invocations are running. */
  matches(wanted: readonly Ref[]): boolean {
    return wanted.length === this.runs.size && wanted.every((ref) => this.runs.has(ref));
  }

  /** True if the invocation has finished, and its result waits for its commit. */
  hasResult(ref: Ref): boolean {
    return this.runs.get(ref)?.hasResult === true;
  }

  /** The record that has started the invocation, if that runs here. */
  startOf(ref: Ref): LoadedRecord | undefined {
    return this.runs.get(ref)?.started;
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
    const ended = new Ending();
    const run: Run = {
      id: stored.id,
      ref,
      work: workNameOf(this.current.record, ref, this.owner.definition),
      logic: this.logicOf(ref),
      started: this.current,
      requestedAt: this.host.world.clock.monotonic(),
      ended,
      earlyEvents: [],
      hasResult: false,
    };
    this.runs.set(ref, run);
    run.permit = this.starts.request({
      ref,
      isRestart,
      isAsk: run.logic === 'ask',
      call: this.owner.definition.handlers && runningCallOf(this.current.record),
      onHeld: (hold) => {
        run.hold = hold;
      },
      ended,
      mayRun: () => !this.host.departures.isActive || this.mayRunBeforeMove(run),
      run: (permit) => {
        // It can start before `request` returns.
        run.permit = permit;
        this.launch(run, isRestart, permit);
      },
    });
  }

  /** If the machine no longer has the logic, the invocation's start reports that. */
  private logicOf(ref: Ref): Run['logic'] {
    const logic = this.owner.definition.stepper.charts.logicOf(this.current.record.actor.machine, ref);
    if (!logic || !isPromiseLogic(logic)) return 'other';
    return ASKING_LOGIC.has(logic) ? 'ask' : 'promise';
  }

  private mayRunBeforeMove({ logic, work }: Run): boolean {
    const { actor, definition } = this.owner;
    const isAwaited = definition.handlers && runningCallOf(this.current.record)?.request?.isFromOutbox;
    return logic !== 'promise' || this.host.departures.mayStart(actor.id, work.name, isAwaited === true);
  }

  /** The other events of a callback can go on for ever, and so would their trace. */
  private traceOfResult(report: Report): string | undefined {
    return report.type === 'done' || report.type === 'error'
      ? this.runs.get(report.from)?.traceparent
      : undefined;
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

  private launch(run: Run, isRestart: boolean, permit: Permit | undefined): void {
    const events = run.earlyEvents!;
    run.earlyEvents = undefined;
    run.hold = undefined;
    // An operator can edit the state while a handler waits for its start.
    if (this.owner.definition.handlers) run.started = this.current;
    run.allowHandover = this.delayHandover(() => this.watchForHang(run));
    if (run.logic === 'promise')
      run.allowMove = this.host.departures.begin(this.owner.actor.id, run.work.name);
    if (this.host.world.tracer) this.startSpan(run);
    const actor = new LiveActor(run.ref, {
      world: this.host.world,
      record: run.started.record,
      onLateUse: (error, method) => reportLateUse(this.owner, error, method),
      scope: () => this.scopeOf(run),
      stored: () => this.current.record.actor.machine,
      // A callback keeps its permit, since it has other work while it waits.
      waiter: run.logic === 'promise' ? permit : undefined,
      promise: run.logic === 'promise' && !this.owner.definition.handlers ? run.work.name : undefined,
      read: () => this.read(),
      report: (report) => this.report(report),
    });
    run.actor = actor;
    try {
      // No step has produced a record that was loaded, and work must not start if its result could not be applied.
      if (isRestart) this.read().snapshotOf(ROOT);
      runUserCode(run.span, () => actor.start());
    } catch (error) {
      run.span?.fail(error);
      recordException(run.span, error);
      this.end(run);
      this.warn('InvocationFailed', `${run.id} cannot start: ${messageOf(error)}`, run.work.name);
    }
    for (const event of events) this.forward(run.ref, event);
  }

  private scopeOf(run: Run): EffectScope {
    if (run.scope) return run.scope;
    run.abort = new AbortController();
    if (this.runs.get(run.ref) !== run) run.abort.abort(ABORTED);
    run.scope = this.owner.effects.scope(run.started, run.traceparent, run.abort.signal);
    return run.scope;
  }

  /** A callback may never end, and an `askActor` waits in the outbox, which reports its own delay. */
  private watchForHang({ ref, logic, work, ended }: Run): void {
    const { definition, stuck } = this.owner;
    if (logic !== 'promise' || ended.aborted) return;
    const timer = this.host.world.clock.after(STUCK_AFTER_MS, () => {
      if (orElse(true, () => hasTimeLimit(this.current.record, ref, definition))) return;
      stuck.mark({ type: 'invocation', ref }, noResultOf(work.name));
    });
    ended.addEventListener('abort', () => timer.cancel());
  }

  /** Offers a waiting result again now. Without one, or with `runsAgain`, the invocation restarts with its key. */
  repeat(ref: Ref, runsAgain: boolean): void {
    const keepsResult = !runsAgain && this.hasResult(ref);
    this.reports.endDelay(ref, keepsResult);
    if (keepsResult) return;
    this.stop(ref);
    this.start(ref);
  }

  private startSpan(run: Run): void {
    const parent = traceOfWork(run.started.record, run.ref);
    if (run.logic !== 'ask') run.span = runSpan(this.owner, run.work, parent);
    run.traceparent = run.span?.traceparent ?? parent;
  }

  private end(run: Run): void {
    if (run.ended.aborted) return;
    run.span?.end();
    run.allowMove?.();
    run.ended.abort();
  }

  failed(ref: Ref, error: unknown): void {
    const run = this.runs.get(ref);
    if (!run || run.ended.aborted || error instanceof Refusal) return;
    // The refusal of the actor that was asked is its answer.
    if (run.logic === 'ask' && error instanceof TroupeError && error.details.refused) return;
    const type = this.owner.definition.handlers ? 'handler' : 'invocation';
    run.span?.fail(error);
    reportError(this.owner, error, { type, ...run.work }, run.span);
    const message = `${failureTitle(run.work)}: ${shortMessageOf(error)}`;
    this.host.recordEvent(this.current.record.object, { type: 'Warning', reason: 'AttemptFailed', message });
  }

  stop(ref: Ref): void {
    const run = this.runs.get(ref);
    if (!run) return;
    this.runs.delete(ref);
    run.actor?.stop();
    run.abort?.abort(ABORTED);
    this.end(run);
    run.allowHandover?.();
  }

  forward(ref: Ref, event: AnyEventObject): void {
    const run = this.runs.get(ref);
    if (!run?.earlyEvents) runUserCode(run?.span, () => run?.actor?.send(event));
    else if (run.earlyEvents.length < MAX_EARLY_EVENTS) run.earlyEvents.push(event);
    else
      this.warn('EventFailed', `${event.type}: ${run.id} has not started, and too many events wait for it`);
  }

  run(name: string, action: () => unknown, traceparent = this.owner.actor.span?.traceparent): void {
    const onError = (error: unknown) => {
      this.warn('ActionFailed', `${name}: ${messageOf(error)}`, name, stackOf(error));
      if (error instanceof ContextChanged)
        this.owner.stuck.mark(
          { type: 'action', name },
          { reason: 'ContextChanged', name, text: `${name}: ${error.message}` },
        );
      const span = runSpan(this.owner, { name }, traceparent);
      span?.fail(error);
      callErrorHook(this.owner, error, { type: 'action', name }, span);
      span?.end();
    };
    const { simulateAction } = this.host.world;
    try {
      const simulated = simulateAction?.({ name, object: this.current.record.object, run: action });
      Promise.resolve(simulated ?? runUserCode(undefined, action)).catch(onError);
    } catch (error) {
      onError(error);
    }
  }

  log(values: readonly unknown[]): void {
    const value = values.at(-1);
    const text = typeof values[0] === 'string' ? values[0] : 'log';
    this.host.world.trace.log('info', text, { ...logFieldsOf(this.owner), ...(value !== text && { value }) });
  }

  report(report: Report): void {
    const { from } = report;
    const run = from === undefined ? undefined : this.runs.get(from);
    if (from !== undefined && (!run || run.hasResult)) return;
    if (run && (report.type === 'done' || report.type === 'error')) {
      run.hasResult = true;
      if (report.type === 'error') this.failed(run.ref, report.value);
      if (this.host.departures.isActive) {
        // The handover that follows must wait for the commit of this result.
        const earlier = run.allowHandover;
        run.allowHandover = this.delayHandover();
        earlier?.();
      }
      this.end(run);
    }
    if (this.reports.push(eventTypeOf(report, run?.id), report)) return;
    const value = new TroupeError('TOO_MANY_REQUESTS', 'events are sent faster than they can be stored');
    if (from === undefined) this.warn('EventFailed', value.message);
    else this.report({ type: 'error', from, value });
  }

  /** A handover lets recent work finish. It does not wait for an older invocation, which may never end. */
  private delayHandover(onLate?: () => void): () => void {
    let end: (() => void) | undefined = this.owner.actor.begin();
    const allow = () => {
      timer.cancel();
      end?.();
      end = undefined;
    };
    const timer = this.host.world.clock.after(this.host.limits.releaseMs, () => {
      allow();
      onLate?.();
    });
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

  private warn(reason: string, message: string, work?: string, stack?: string): void {
    this.host.world.trace.log('warn', 'machine error', {
      ...logFieldsOf(this.owner, work),
      reason,
      message,
      stack,
    });
    this.scope().recordEvent({ type: 'Warning', reason, message });
  }
}

/** The name of a report in logs and history. It is never the name of a verb or of a kernel event. */
function eventTypeOf(report: Report, id: string | undefined): string {
  if (report.type === 'event' || report.type === 'address') return `xstate.event.${report.event.type}`;
  if (report.type === 'restarts') return `xstate.restart.${id}`;
  return report.type === 'snapshot' ? `xstate.snapshot.${id}` : `xstate.${report.type}.actor.${id}`;
}
