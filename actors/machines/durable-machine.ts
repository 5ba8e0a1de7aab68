// The behavior of a user's kind. Its machine may use all of xstate, has an outbox, and shares commits among waiting
// events. An exception fails only the message that caused it.

import { HEADER } from '../../messaging/envelope.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import {
  type ActorHandle,
  type ActorMessage,
  type ActorRecord,
  DELETE,
  type Decision,
  type LoadedRecord,
  type RunningWork,
  recordIn,
  UPGRADE,
} from '../runtime/index.ts';
import {
  type DecideContext,
  type MachineBehavior,
  type MachineDecider,
  noChange,
  type ObjectWrite,
} from './decisions/decide.ts';
import {
  DURABLE_RULES,
  decideDurable,
  eventsDueBefore,
  isUserEvent,
  replyTo,
  wantsObject,
} from './decisions/decide-durable.ts';
import { withSentMessages } from './decisions/decide-outbox.ts';
import { Deferrals } from './deferral/deferrals.ts';
import type { MachineDefinition, MachineHost } from './definition/definition.ts';
import type { CallActor } from './definition/outbox-protocol.ts';
import { type EffectHooks, EffectRunner } from './effects/effect-runner.ts';
import { asTimerStep, RetriedEffects } from './effects/retried-effects.ts';
import { storeIfDropped } from './failures/dead-letters.ts';
import { waitsForResult } from './failures/finished-attempts.ts';
import { isMark, StuckTracker } from './failures/stuck.ts';
import { type InvocationOwner, Invocations } from './invocations/invocations.ts';
import { needsUpgradeNow } from './lifecycle/upgrade-record.ts';
import { withAsks } from './outbox/ask-commits.ts';
import { callsOf } from './outbox/calls.ts';
import { Outbox } from './outbox/outbox.ts';
import { maxRecordBytesOn } from './outbox/progress.ts';
import { isDeferral, RECALL } from './record/stored-deferred.ts';
import { outboxOf, stateOf, wantedInvocations } from './record/stored-machine.ts';
import { releasesIn } from './releases/kind-releases.ts';
import { checkTimer, checkUnhandled, checkWrite } from './releases/mixed-steps.ts';
import { heldVersion, withMoves } from './releases/rollback.ts';
import { isOutdated } from './xstate/declarations.ts';
import { LOCAL, type StepRuntime } from './xstate/protocol.ts';
import type { Effect } from './xstate/step.ts';

export function durableMachine(definition: MachineDefinition, host: MachineHost): MachineBehavior {
  const { kind, limits, upgrades, packing, stepper, release } = definition;
  return {
    name: kind.kind,
    limits,
    codec: {
      upgrades,
      packing,
      isModifiedInPlace: true,
      heldVersion: upgrades && (() => heldVersion(releasesIn(host.view, definition), definition)),
    },
    attach: (actor) => new DurableActor(definition, host, actor),
    repeatReply: (request, record) => replyTo(definition, request, record),
    storesResult: ({ from, origin }) => from !== undefined && origin.type !== 'observation',
    effectsToResume: (record) => stepper!.resume(stateOf(record, definition)).effects,
    dueBefore: (message, actor, clock) => eventsDueBefore(message, actor, definition, clock),
    needsActivation: (record) => wantedInvocations(record).length > 0 || record?.actor.stuck !== undefined,
    groupCommit: {
      accepts: mayJoinGroup,
      endsWith,
      wantsObject: (message) => wantsObject(definition, message),
    },
    release: release && {
      digest: release,
      id: () => definition.announced!().id,
      isOutdated: (record) => isOutdated(record, definition),
      needsUpgradeNow: (record, nowMs) => needsUpgradeNow(record, definition, nowMs),
    },
    // A deletion is always supervised, because a quarantined object can be deleted without its machine.
    onFault: ({ event }) => (event.type === DELETE ? 'supervise' : 'failMessage'),
  };
}

/** An event to an actor that exists needs no admission, so its decision is synchronous. */
function mayJoinGroup(message: ActorMessage): boolean {
  const { type, identity } = message.origin;
  return (type === 'request' || type === 'outbox') && identity !== 'effect' && isUserEvent(message);
}

/** True for an event that changes the state value, emits a fact, starts an entry effect, or gets the object. */
function endsWith({ record, object, fact, effects }: Decision): boolean {
  return (
    object !== undefined ||
    fact !== undefined ||
    record?.object.metadata.deletionTimestamp !== undefined ||
    effects.some(({ type }) => type !== LOCAL)
  );
}

/** One activation. It outlives an object that is deleted and created again, but the invocations do not. */
class DurableActor implements MachineDecider, RunningWork, EffectHooks, InvocationOwner {
  readonly definition: MachineDefinition;
  readonly host: MachineHost;
  readonly actor: ActorHandle;
  readonly effects: EffectRunner;
  readonly work: RunningWork = this;
  /** Created when a message fails, or the record has a cause. */
  private tracker: StuckTracker | undefined;
  /** The record that the invocations follow. */
  private followed: LoadedRecord | undefined;
  /** Created when an invocation, an action or an entry effect needs them. */
  private invocations: Invocations | undefined;
  /** Created when the record has an outbox, or an effect may use one. */
  private outbox: Outbox | undefined;
  /** Created when a deferred event needs more than a decision. */
  private deferrals: Deferrals | undefined;
  private retried: RetriedEffects | undefined;
  private observed: readonly [record: ActorRecord | undefined, revision: number] = [undefined, 0];

  constructor(definition: MachineDefinition, host: MachineHost, actor: ActorHandle) {
    this.definition = definition;
    this.host = host;
    this.actor = actor;
    this.effects = new EffectRunner(host, actor, definition, this);
  }

  private get stuck(): StuckTracker {
    this.tracker ??= new StuckTracker(this.definition, this.host, this.actor);
    return this.tracker;
  }

  enrich(message: ActorMessage): Promise<ActorMessage> | undefined {
    const { origin } = message;
    if (origin.type === 'timer' && origin.deadline === RECALL)
      return this.openDeferrals().beforeRecall(message, this.contextAt(this.host.world.clock.now()));
    // COMPAT(0.2.0): only its earlier versions show which timers of such a record have fired.
    if (message.event.type !== UPGRADE || this.actor.current?.record.actor.release) return undefined;
    return this.host.bucket.history(this.actor.key).then((entries) => {
      const past = entries.flatMap((entry) => recordIn(entry) ?? []);
      return { ...message, event: { type: UPGRADE, past } };
    });
  }

  step(
    message: ActorMessage,
    loaded: LoadedRecord | undefined,
    nowMs: number,
    write?: ObjectWrite,
  ): Decision {
    const { type } = message.origin;
    if (type === 'host' && isMark(message)) return noChange();
    const hasResult = (ref: number) => this.invocations?.hasResult(ref) === true;
    if (type === 'timer' && waitsForResult(message, loaded?.record, hasResult))
      return noChange({ accepted: false });
    const decision = this.decideHere(message, loaded, this.contextAt(nowMs), write);
    const { hasCodecSpec } = this.definition.stepper!.charts;
    return type === 'timer' ? asTimerStep(decision, hasCodecSpec) : decision;
  }

  /** Errors: also `UNAVAILABLE`, if the message is left to another release. */
  private decideHere(
    message: ActorMessage,
    loaded: LoadedRecord | undefined,
    context: DecideContext,
    write?: ObjectWrite,
  ): Decision {
    const { origin, event } = message;
    const record = loaded?.record;
    this.deferrals?.checkTurn(message);
    if (record && origin.type === 'timer') checkTimer(this, origin.deadline, record);
    const moved =
      record && event.type === UPGRADE
        ? {
            ...loaded,
            record: withMoves(record, releasesIn(this.host.view, this.definition), this.definition),
          }
        : loaded;
    let decision: Decision;
    try {
      decision = decideDurable(message, moved, context, write);
    } catch (error) {
      checkUnhandled(this, message, record, error);
      throw error;
    }
    if (decision.headers?.[HEADER.result] === 'unchanged' && isUserEvent(message))
      checkUnhandled(this, message, record);
    return decision;
  }

  fail(message: ActorMessage, error: TroupeError): void {
    if (isDeferral(error) && this.openDeferrals().hold(message)) return;
    message.answer({ ok: false, error });
    this.stuck.onFailed(message, error);
    storeIfDropped(this.host, this.actor.id, message, error);
  }

  private openDeferrals(): Deferrals {
    this.deferrals ??= new Deferrals(this);
    return this.deferrals;
  }

  checkRelease(message: ActorMessage, error?: unknown): void {
    if (error) checkUnhandled(this, message, undefined, error);
    else checkWrite(this, message);
  }

  /** Adds the outbox, the `Stuck` condition and the declared reply. */
  complete(decided: Decision, message: ActorMessage): Decision {
    const { current } = this.actor;
    const maySend = decided.effects.length > 0 || outboxOf(current?.record) !== undefined;
    const sent = maySend ? this.withMessages(decided, message) : decided;
    const versioned = sent === decided ? sent : { ...sent, record: this.actor.versioned(sent.record!) };
    const mayBeStuck = this.tracker !== undefined || current?.record.actor.stuck !== undefined;
    const decision = mayBeStuck ? this.stuck.complete(versioned, message) : versioned;
    const after = decision.record ?? current?.record;
    const value = after && replyTo(this.definition, message, after);
    return value ? { ...decision, object: undefined, value } : decision;
  }

  private withMessages(decided: Decision, message: ActorMessage): Decision {
    const { definition, actor, host } = this;
    const traceparent = actor.span?.traceparent;
    const context = this.contextAt(host.world.clock.now());
    const sent = withSentMessages(decided, message, actor.current, context, traceparent);
    // An upgrade can give an invocation that has run before a new ref.
    if (message.event.type === UPGRADE) return sent;
    const maxRecordBytes = maxRecordBytesOn(host.world.bus);
    return withAsks(sent, actor.current?.record, { id: actor.id, definition, maxRecordBytes, traceparent });
  }

  private contextAt(nowMs: number): DecideContext {
    const { definition, actor } = this;
    return { id: actor.id, definition, stepper: definition.stepper!, rules: DURABLE_RULES, nowMs };
  }

  perform(effect: Effect, stored: LoadedRecord): Promise<void> | undefined {
    if (effect.type !== LOCAL) return this.effects.perform(effect, stored);
    this.retried?.exited(effect);
    const invocations = this.openInvocations();
    if (invocations) (effect.params as (runtime: StepRuntime) => void)(invocations);
    return undefined;
  }

  signalOf({ state }: Effect): AbortSignal | undefined {
    return state === undefined ? undefined : this.openInvocations()?.signalOf(state);
  }

  started(effect: Effect, signal: AbortSignal): () => AbortSignal {
    this.retried ??= new RetriedEffects(this.definition.stepper!.charts.hasCodecSpec);
    return this.retried.started(effect, signal);
  }

  callsOf(record: ActorRecord, effect: Effect | undefined, traceparent?: string): CallActor {
    const newId = () => this.host.world.random.uuid();
    return callsOf(this.actor.id, this.outbox ?? this.openOutbox(), record, effect, newId, traceparent);
  }

  failureOf({ params }: Effect): object {
    return { params };
  }

  get isRunning(): boolean {
    return this.deferrals?.asks.isEmpty === false || this.invocations?.isRunning === true;
  }

  matches(record: ActorRecord | undefined): boolean {
    // A forced deletion must also stop the delivery of the outbox.
    if (!record && outboxOf(this.observed[0])?.messages) return false;
    const wanted = wantedInvocations(record);
    return this.invocations ? this.invocations.matches(wanted) : wanted.length === 0;
  }

  observe(record: ActorRecord | undefined, revision: number): void {
    this.observed = [record, revision];
    if (this.outbox) this.outbox.observe(record, revision);
    else if (outboxOf(record)) this.openOutbox();
  }

  private openOutbox(): Outbox {
    this.outbox = new Outbox(this.actor, this.host, (sequence, text) =>
      this.stuck.mark({ type: 'outbox', sequence }, 'OutboxBlocked', text),
    );
    this.outbox.observe(...this.observed);
    return this.outbox;
  }

  /** A missed commit may have left any state, so the entry effects are aborted. */
  loaded(current: LoadedRecord | undefined, isChanged: boolean): boolean {
    if (isChanged) this.retried = undefined;
    const wereAborted = isChanged && this.invocations?.exitAll() === true;
    if (current) this.follow(current);
    this.reconcile(!current);
    return wereAborted;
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
    if (isRemoved && actor.deferred) void this.openDeferrals().onRemoved(record);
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
    this.invocations?.close();
  }
}
