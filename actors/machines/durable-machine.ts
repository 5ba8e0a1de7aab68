// The behavior of a user's kind. Its machine may use all of xstate, has an outbox, and shares commits among waiting
// events. An exception fails only the message that caused it.

import type { LogQuery, LogRange } from '../../messaging/actor-log.ts';
import type { InspectedWait } from '../../messaging/inspection.ts';
import type { Span } from '../../messaging/telemetry/tracer.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import {
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  committedLog,
  DEADLINE,
  DELETE,
  type Decision,
  FORGET,
  factSettingIn,
  hostMessage,
  type LoadedRecord,
  type PendingRequest,
  type RunningWork,
  recordIn,
  removeLog,
  UPGRADE,
} from '../runtime/index.ts';
import { DURABLE_RULES, eventsDueBefore, isUserEvent } from './decisions/decide-durable.ts';
import { failureEvent } from './decisions/decide-outbox.ts';
import { REPEAT, type Repeat } from './decisions/decide-repair.ts';
import { withReplyReport } from './decisions/observed-calls.ts';
import { completeDecision, decideStep } from './decisions/pipeline.ts';
import { isReadOnly, replyTo, wantsObject } from './decisions/replies.ts';
import type {
  DurableTurn,
  MachineBehavior,
  MachineDecider,
  ObjectWrite,
  StepRules,
} from './decisions/turn.ts';
import { Deferrals } from './deferral/deferrals.ts';
import type { DurableDefinition, MachineHost } from './definition/definition.ts';
import type {
  Attempt,
  CallActor,
  EffectAccount,
  HandlerMessages,
  HandlerRun,
  HeldCalls,
} from './definition/outbox-protocol.ts';
import { type EffectHooks, EffectRunner } from './effects/effect-runner.ts';
import { RetriedEffects } from './effects/retried-effects.ts';
import { callErrorHook, logFieldsOf, reportError } from './effects/user-code.ts';
import { storeIfDropped } from './failures/dead-letters.ts';
import {
  CALL_FAILED,
  errorOfFailure,
  type FailedCall,
  MUTATION_THREW,
  reportFailedCall,
  reportMutationError,
  storeFailedCall,
} from './failures/failed-calls.ts';
import { FailingEffects } from './failures/failing-effects.ts';
import { StuckTracker } from './failures/stuck.ts';
import { awaitsHandler, checkRebuiltReply } from './handlers/call-outcomes.ts';
import { stepsOfCalls } from './handlers/call-steps.ts';
import { Callers, mayEndCall } from './handlers/callers.ts';
import { withEdits } from './handlers/edited-state.ts';
import { type InvocationOwner, Invocations } from './invocations/invocations.ts';
import { isOutdated } from './lifecycle/release.ts';
import { needsUpgradeNow, RESUME_EFFECTS } from './lifecycle/upgrade-record.ts';
import { canAllWait } from './lifecycle/upgrade-shape.ts';
import { LogWriter } from './log/log-writer.ts';
import { readOwnLog } from './log/read-own-log.ts';
import { blockedIn, PROBE } from './outbox/call-cycles.ts';
import { callsOf } from './outbox/calls.ts';
import { EffectCalls } from './outbox/effect-calls.ts';
import { handlerMessages } from './outbox/handler-messages.ts';
import { Outbox } from './outbox/outbox.ts';
import { fateOf } from './record/fate.ts';
import { largeInputsOf, sharedFormOf } from './record/repeated-values.ts';
import { IDLE, type Returned, runningCallOf } from './record/stored-call.ts';
import { isDeferral, RECALL } from './record/stored-deferred.ts';
import { hasFailed, needsActivation, outboxOf, wantedInvocations } from './record/stored-machine.ts';
import { membersOf } from './record/stored-members.ts';
import { framesOf, RETRY } from './record/stored-stuck.ts';
import { releasesIn } from './releases/kind-releases.ts';
import { checkUnhandled, checkWrite } from './releases/mixed-steps.ts';
import { heldVersion } from './releases/rollback.ts';
import { liveWaits } from './waits/live-waits.ts';
import { ATTEMPT } from './xstate/invoke-identity.ts';
import { LOCAL, type LocalWork, REPORT, type ReportEvent } from './xstate/protocol.ts';
import type { Effect } from './xstate/step.ts';
import { atStepTime } from './xstate/step-time.ts';

export function durableMachine(definition: DurableDefinition, host: MachineHost): MachineBehavior {
  const { kind, limits, upgrades, packing, stepper, layout, handlers } = definition;
  const rules = {
    ...DURABLE_RULES,
    stepper: handlers ? stepsOfCalls(stepper, handlers) : stepper,
    layout,
    maxRecordBytes: () => host.world.bus.maxPayloadBytes,
  };
  // A record stores the facts of only its last step.
  const mayStartNextCall = ({ record, object, fact }: Decision) =>
    record?.actor.value === IDLE && !record.actor.failure && !object && !fact && !factSettingIn(host.view);
  return {
    name: kind.kind,
    limits,
    codec: {
      upgrades,
      packing,
      isModifiedInPlace: true,
      share: sharedFormOf,
      largeInputs: (record) =>
        (record.actor.machine?.actors ?? record.actor.outgoing?.calls) && largeInputsOf(record),
      heldVersion: upgrades && (() => heldVersion(releasesIn(host.view, definition), definition)),
    },
    attach: (actor) => new (handlers ? HandlersActor : DurableActor)(definition, rules, host, actor),
    keepsReplies: true,
    // Clients add other fields to a call, such as `call` and `throws`.
    inputOf: (event) => (handlers ? [event.type, event.input] : event),
    repeatReply(request, record) {
      if (!handlers) return replyTo(definition, request, record);
      checkRebuiltReply(definition, request, record);
      return atStepTime(host.world.clock.now(), () => replyTo(definition, request, record));
    },
    storesResult: ({ from, origin }) => from !== undefined && origin.type !== 'observation',
    isReadOnly: (message) => isReadOnly(definition, message),
    effectsToResume: (record) => stepper.resume(layout.stateOf(record)).effects,
    dueBefore: (message, actor) => eventsDueBefore(message, { actor, definition, host }),
    needsActivation: (record) => needsActivation(record) || mustResumeAfterPause(record, definition),
    groupCommit: {
      accepts: (message) => mayJoinGroup(message) && !isReadOnly(definition, message),
      startsWith: handlers && (({ origin }) => origin.type === 'report'),
      endsWith: handlers ? (decision) => !mayStartNextCall(decision) && endsWith(decision) : endsWith,
      wantsObject: (message) => wantsObject(definition, message),
    },
    release: {
      digest: definition.release,
      id: () => definition.announced().id,
      isOutdated: (record) => isOutdated(record, definition),
      needsUpgradeNow: (record, nowMs) =>
        needsUpgradeNow(record, definition, nowMs, releasesIn(host.view, definition)),
      canAllWait: (shape, checkedBy) =>
        canAllWait(shape, definition, releasesIn(host.view, definition), checkedBy),
    },
    // A deletion is always supervised, because a quarantined object can be deleted without its machine.
    onFault: ({ event }) => (event.type === DELETE ? 'supervise' : 'failMessage'),
  };
}

/** True if the last commit ended a pause, and the states have entry effects, or may get some in their upgrade. */
function mustResumeAfterPause(record: ActorRecord | undefined, definition: DurableDefinition): boolean {
  if (record?.actor.event?.type !== 'actor.resume' || record.actor.event.id !== record.actor.applied)
    return false;
  return !record.actor.settled || isOutdated(record, definition);
}

/** An event to an actor that exists needs no admission, so its decision is synchronous. */
function mayJoinGroup(message: ActorMessage): boolean {
  const { type, identity } = message.origin;
  if (type === 'outbox' && message.event.type === FORGET) return true;
  return (type === 'request' || type === 'outbox') && identity !== 'effect' && isUserEvent(message);
}

/** True for an event that changes the state value, emits a fact, starts an entry effect, or gets the object. */
function endsWith({ record, object, fact, effects }: Decision): boolean {
  return (
    object !== undefined ||
    fact !== undefined ||
    (record?.actor.failure !== undefined && record.actor.failure.id === record.actor.applied) ||
    record?.object.metadata.deletionTimestamp !== undefined ||
    effects.some(({ type }) => type !== LOCAL)
  );
}

/** One activation. It outlives an object that is deleted and created again, but the invocations do not. */
class DurableActor implements MachineDecider<DurableTurn>, RunningWork, EffectHooks, InvocationOwner {
  readonly definition: DurableDefinition;
  readonly host: MachineHost;
  readonly actor: ActorHandle;
  readonly effects: EffectRunner;
  readonly work: RunningWork = this;
  readonly step = decideStep;
  readonly complete = completeDecision;
  private readonly rules: StepRules;
  private readonly hasEffects: boolean;
  /** Created when a message fails, or the record has a cause. */
  private tracker: StuckTracker | undefined;
  /** The record that the invocations follow. */
  private followed: LoadedRecord | undefined;
  /** Created when an invocation, an action or an entry effect needs them. */
  invocations: Invocations | undefined;
  /** Created when the record has an outbox, or an effect may use one. */
  private outbox: Outbox | undefined;
  /** Created when the record has a log. */
  logWriter: LogWriter | undefined;
  /** Created when a deferred event needs more than a decision. */
  deferrals: Deferrals | undefined;
  readonly callers: Callers | undefined = undefined;
  /** An upgrade has entered a state with entry effects, or a pause has ended. */
  private mustResume = false;
  private failing: FailingEffects | undefined;
  private retried: RetriedEffects | undefined;
  private observed: readonly [record: ActorRecord | undefined, revision: number] = [undefined, 0];

  constructor(definition: DurableDefinition, rules: StepRules, host: MachineHost, actor: ActorHandle) {
    this.definition = definition;
    this.rules = rules;
    this.hasEffects = definition.stepper.charts.effects.size > 0;
    this.host = host;
    this.actor = actor;
    this.effects = new EffectRunner(host, actor, definition, this);
  }

  get stuck(): StuckTracker {
    this.tracker ??= new StuckTracker(this);
    return this.tracker;
  }

  enrich(message: ActorMessage): Promise<ActorMessage> | undefined {
    const { origin } = message;
    if (origin.type === 'timer' && origin.deadline === RECALL)
      return this.openDeferrals().beforeRecall(this.turnOf(message, this.actor.current?.record));
    const { type } = message.event;
    const record = this.actor.current?.record;
    // COMPAT(0.2.0): only its earlier versions show which timers of such a record have fired.
    const lacksRelease = type === UPGRADE && !record?.actor.release;
    const lacksState = type === RETRY && record && hasFailed(record) && !record.actor.failedMachine?.before;
    if (!lacksRelease && !lacksState) return undefined;
    return this.host.bucket.history(this.actor.key).then((entries) => {
      const past = entries.flatMap((entry) => recordIn(entry) ?? []);
      return { ...message, event: { type, past } };
    });
  }

  turnOf(message: ActorMessage, before: ActorRecord | undefined, write?: ObjectWrite): DurableTurn {
    const { host, actor, definition, rules } = this;
    const nowMs = host.world.clock.now();
    return { message, before, write, nowMs, host, actor, definition, rules, memory: this };
  }

  fail(message: ActorMessage, error: TroupeError): void {
    if (isDeferral(error) && this.openDeferrals().hold(message)) return;
    const { origin, event } = message;
    const isQuery = this.definition.kind.functions?.get(event.type) === 'query';
    const answer = () => message.answer({ ok: false, error: this.withOrigin(error, message) });
    if (origin.type !== 'report') answer();
    const storing = isQuery ? undefined : storeIfDropped(this, message, error);
    if (storing) void storing.then(answer);
    else if (origin.type === 'report') answer();
    this.stuck.onFailed(message, error);
    if (error.code !== 'STEP_FAILED' || error.cause === undefined) return;
    const name = origin.type === 'timer' ? origin.deadline : event.type;
    // The runtime has logged the exception of a step.
    if (isQuery) reportError(this, error.cause, { type: 'query', name }, this.actor.span);
    else callErrorHook(this, error.cause, { type: 'step', name }, this.actor.span);
  }

  /** An outbox or a stream turns the error into a dead letter, which names the code that threw. */
  private withOrigin(error: TroupeError, { origin: { type }, options }: ActorMessage): TroupeError {
    const isUnawaited = (type === 'outbox' || type === 'stream') && options?.wants === 'nothing';
    if (!isUnawaited || error.code !== 'STEP_FAILED') return error;
    const details = {
      ...error.details,
      stack: framesOf(error.cause),
      release: this.definition.announced().id,
    };
    return new TroupeError(error.code, error.message, { cause: error.cause, details });
  }

  failed(effect: Effect, error: unknown, span: Span | undefined): void {
    this.failing?.failed(effect, error);
    callErrorHook(this, error, { type: 'effect', name: effect.type }, span);
  }

  private openDeferrals(): Deferrals {
    this.deferrals ??= new Deferrals(this);
    return this.deferrals;
  }

  checkRelease(message: ActorMessage, error?: unknown): void {
    if (error) checkUnhandled(this, message, undefined, error);
    else checkWrite(this, message);
  }

  perform(effect: Effect, stored: LoadedRecord): Promise<void> | undefined {
    if (effect.type === PROBE) {
      this.invocations?.onAwaitedBy(blockedIn(effect.params));
      return void this.outbox?.openCycles().receive(effect.params);
    }
    if (effect.type === RESUME_EFFECTS) {
      this.mustResume = true;
      return undefined;
    }
    if (effect.type === REPEAT) return void this.repeat(effect.params as Repeat, stored);
    if (effect.type !== LOCAL) return this.runEffect(effect, stored);
    this.retried?.exited(effect);
    const invocations = this.openInvocations();
    if (invocations) (effect.params as LocalWork)(invocations, effect.traceparent);
    return undefined;
  }

  private runEffect(effect: Effect, stored: LoadedRecord): Promise<void> | undefined {
    const running = this.effects.perform(effect, stored);
    const signal = stored.record.actor.settled ? undefined : this.signalOf(effect);
    if (!running || !signal || signal.aborted) return running;
    this.failing ??= new FailingEffects(this);
    this.failing.watch(effect, signal, running);
    return running;
  }

  /** Ends the back-off of stuck steps. Work whose result cannot be stored, or that has none, runs again. */
  private repeat({ causes, restartsEffects }: Repeat, stored: LoadedRecord): void {
    const { actors = {} } = stored.record.actor.machine ?? {};
    for (const { source, reason } of causes) {
      const runsAgain = reason === 'NotStorable' || reason === 'TooLarge';
      if (source.type === 'invocation') this.invocations?.repeat(source.ref, runsAgain);
      const attempt = source.type === 'attempts' ? actors[source.ref]?.children?.[ATTEMPT] : undefined;
      if (attempt !== undefined) this.invocations?.repeat(attempt, false);
      if (source.type === 'timer')
        this.actor.deliver(hostMessage(this.host.nextId(), { type: DEADLINE, deadline: source.deadline }));
    }
    if (!restartsEffects || !this.hasEffects || stored.record.actor.settled) return;
    this.invocations?.exitAll();
    this.retried = undefined;
    const { stepper, layout } = this.definition;
    for (const effect of stepper.resume(layout.stateOf(stored.record)).effects)
      void this.perform(effect, stored);
  }

  signalOf({ state }: Effect): AbortSignal | undefined {
    return state === undefined ? undefined : this.openInvocations()?.signalOf(state);
  }

  started(effect: Effect, signal: AbortSignal): () => AbortSignal {
    this.retried ??= new RetriedEffects();
    return this.retried.started(effect, signal);
  }

  callsOf(record: ActorRecord, effect: Effect | undefined, traceparent?: string): CallActor {
    return callsOf(this, this.outbox ?? this.openOutbox(), record, effect, traceparent);
  }

  accountOf(record: ActorRecord, effect: Effect): EffectAccount {
    return new EffectCalls(this, record, effect);
  }

  get attempt(): Attempt | undefined {
    const attempt = this.outbox?.attempt;
    return attempt?.run.signal.aborted ? undefined : attempt;
  }

  get heldCalls(): HeldCalls | undefined {
    return this.outbox?.writer.held;
  }

  handlerMessages(run: HandlerRun): HandlerMessages {
    return handlerMessages(this, this.outbox ?? this.openOutbox(), run, () => {
      for (const ref of wantedInvocations(this.followed?.record)) this.invocations?.repeat(ref, true);
    });
  }

  readLog(started: ActorRecord, log: object, query: LogQuery): Promise<LogRange> {
    return readOwnLog(this, { started, latest: this.observed[0] }, log, query);
  }

  get isRunning(): boolean {
    if (this.definition.presence && membersOf(this.observed[0])) return true;
    return this.deferrals?.asks.isEmpty === false || this.invocations?.isRunning === true;
  }

  get hasFailedEffect(): boolean {
    return this.failing?.hasFailed === true;
  }

  waits(record: ActorRecord): InspectedWait[] {
    const { actor, host, definition, invocations } = this;
    const lanes = this.outbox?.laneStates ?? [];
    const effects = this.failing?.running ?? [];
    const heldAsks = this.deferrals?.asks.requests ?? 0;
    return liveWaits({ actor, host, definition, invocations, lanes, effects, heldAsks }, record);
  }

  matches(record: ActorRecord | undefined): boolean {
    // A forced deletion must also stop the delivery of the outbox.
    if (!record && outboxOf(this.observed[0])?.messages) return false;
    if (this.hasEffects && this.isNewlyResumed(record)) return false;
    const wanted = wantedInvocations(record);
    return this.invocations ? this.invocations.matches(wanted) : wanted.length === 0;
  }

  private isNewlyResumed(record: ActorRecord | undefined): boolean {
    return (
      mustResumeAfterPause(record, this.definition) &&
      record!.actor.applied !== this.observed[0]?.actor.applied
    );
  }

  observe(record: ActorRecord | undefined, revision: number): void {
    this.mustResume ||= this.hasEffects && this.isNewlyResumed(record);
    this.observed = [record, revision];
    this.callers?.confirmations?.observe(record);
    if (this.logWriter || record?.actor.outgoing?.log) this.logWriter = LogWriter.after(this, record);
    if (this.outbox) this.outbox.observe(record, revision);
    else if (outboxOf(record)) this.openOutbox();
  }

  private openOutbox(): Outbox {
    this.outbox = new Outbox(this.actor, this.host, {
      logFields: () => logFieldsOf(this),
      onBlocked: (sequence, text) =>
        this.stuck.mark({ type: 'outbox', sequence }, { reason: 'OutboxBlocked', text }),
      blockedKinds: () => this.invocations?.blockedKinds ?? [],
      storeFailedCall: (message, uid, event) => storeFailedCall(this, message, uid, event),
      isConfirmed: async (id) => (await this.callers?.openConfirmations().isConfirmed(id)) === true,
      onUnconfirmed: ({ event, failure }) => {
        const call = {
          id: failure!.id,
          from: failure!.from,
          event: event.call,
          error: errorOfFailure(failure!),
        };
        if (this.actor.current) reportFailedCall(this, call, this.actor.current);
      },
      handlesFailure: (message, refusal) =>
        orElse(undefined, () => {
          const { stepper, layout } = this.definition;
          const event = failureEvent(message, refusal);
          const record = this.observed[0]!;
          const { changed } = stepper.step(layout.stateOf(record), event, this.host.world.clock.now());
          return changed || (isOutdated(record, this.definition) ? undefined : false);
        }),
    });
    this.outbox.observe(...this.observed);
    return this.outbox;
  }

  /** A missed commit may have left any state, so the entry effects are aborted. */
  loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean {
    if (isChanged) this.retried = undefined;
    const wereAborted = isChanged && this.invocations?.exitAll() === true;
    if (current) this.follow(current);
    this.reconcile(!current);
    const { mustResume } = this;
    this.mustResume = false;
    return wereAborted || mustResume;
  }

  committed({ record, revision }: LoadedRecord, isRemoved: boolean, perform: () => void): void {
    const { object, actor } = record;
    // A removed object starts no invocation, but its last actions still run.
    this.follow({
      record: isRemoved ? { object, actor: { ...actor, machine: undefined } } : record,
      revision,
    });
    perform();
    this.reconcile(isRemoved);
    if (isRemoved && actor.outgoing?.log)
      void removeLog(this.host, committedLog(this.actor.id, record)).then(this.actor.begin());
    if (isRemoved && actor.deferred) void this.openDeferrals().onRemoved(record).finally(this.actor.begin());
    this.deferrals?.asks.offer();
  }

  private follow(current: LoadedRecord): void {
    if (this.invocations?.uid !== current.record.object.metadata.uid) this.dropInvocations();
    this.followed = current;
    this.invocations?.update(current);
  }

  private openInvocations(): Invocations | undefined {
    this.invocations ??= this.followed && new Invocations(this, this.followed);
    if (this.actor.closed) this.invocations?.close();
    return this.invocations;
  }

  private reconcile(isRemoved: boolean): void {
    if (isRemoved) this.dropInvocations();
    else if (this.invocations || wantedInvocations(this.followed?.record).length > 0)
      this.openInvocations()!.reconcile();
  }

  private dropInvocations(): void {
    this.invocations?.close();
    this.invocations = undefined;
    this.followed = undefined;
  }

  close(): void {
    this.deferrals?.asks.close();
    this.failing?.close();
    this.invocations?.close();
  }
}

/** An activation of a kind from `defineHandlers`. The commit that stores one call's result also starts the next. */
class HandlersActor extends DurableActor {
  override readonly callers: Callers = new Callers(this);
  readonly receive = (message: ActorMessage): ActorMessage =>
    this.callers.receive(this.host.callObserver ? withReplyReport(message, this) : message);
  readonly joins = (message: ActorMessage): boolean => awaitsHandler(this.definition, message);
  readonly pending = (): PendingRequest[] => {
    const request = runningCallOf(this.actor.current?.record)?.request;
    return request ? [request] : [];
  };

  override enrich(message: ActorMessage): Promise<ActorMessage> | undefined {
    if (mayEndCall(message)) this.callers.suspend(message.id);
    if (message.origin.type !== 'report') return super.enrich(message);
    this.deferrals?.asks.offerFirst(true);
    const merged = this.afterEdits(message);
    return merged && Promise.resolve(merged);
  }

  /** The message to decide on in place of a handler's result, if the state has been edited since its start. */
  private afterEdits(message: ActorMessage): ActorMessage | undefined {
    const report = (message.event as ReportEvent)[REPORT];
    if (report?.type !== 'done') return undefined;
    const started = this.invocations?.startOf(report.from);
    const { current } = this.actor;
    if (!started || !current || started.revision === current.revision) return undefined;
    // The step fails until the upgrade succeeds, and the result is then offered again.
    if (isOutdated(current.record, this.definition)) return undefined;
    const value = withEdits(report.value as Returned, started.record, current.record);
    if (value === report.value) return undefined;
    if (value) return { ...message, event: { ...message.event, [REPORT]: { ...report, value } } };
    this.invocations!.repeat(report.from, true);
    // A report without the object's UID is ignored.
    return { ...message, origin: { type: 'report', uid: undefined } };
  }

  override perform(effect: Effect, stored: LoadedRecord): Promise<void> | undefined {
    if (effect.type === MUTATION_THREW) return void reportMutationError(this, effect, stored);
    if (effect.type !== CALL_FAILED) return super.perform(effect, stored);
    const call = effect.params as FailedCall & { decidedAtMs: number };
    if (fateOf(call) === 'awaited')
      return void this.callers.openConfirmations().committed(call.id, call.decidedAtMs);
    return void reportFailedCall(this, call, stored);
  }

  override loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean {
    this.callers.started(undefined);
    for (const { id } of this.pending()) this.deferrals?.asks.started(id);
    this.deferrals?.asks.offer();
    return super.loaded(current, isChanged);
  }

  override committed(stored: LoadedRecord, isRemoved: boolean, perform: () => void): void {
    const { applied } = stored.record.actor;
    if (runningCallOf(stored.record)?.request?.id === applied) {
      this.callers.started(applied);
      this.deferrals?.asks.started(applied);
    }
    super.committed(stored, isRemoved, perform);
  }

  override close(): void {
    this.callers.suspend();
    this.callers.confirmations?.observe(undefined);
    super.close();
  }
}
