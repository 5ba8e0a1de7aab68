// Runs the effects of one activation after their commit. It makes no decisions and never throws. The result of an
// effect is sent back to the actor as an event.

import type { AnyEventObject } from 'xstate';
import type { LogQuery, LogRange } from '../../../messaging/actor-log.ts';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { runAsRepeated } from '../../../messaging/system/repeated-work.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { requestsDryRun } from '../../../messaging/verb-options.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { hasCode } from '../../../schemas/errors.ts';
import {
  type ActorHandle,
  type ActorRecord,
  type ActorReply,
  actorAttributes,
  EFFECT_FAILED,
  type LoadedRecord,
  type Origin,
  objectAttributes,
} from '../../runtime/index.ts';
import type {
  CommonDefinition,
  DurableOwner,
  EffectScope,
  EventDetails,
  MachineHost,
} from '../definition/definition.ts';
import type { CallActor, EffectAccount, HandlerMessages, HandlerRun } from '../definition/outbox-protocol.ts';
import type { Effect } from '../xstate/step.ts';
import { logFieldsOf, runUserCode, stackOf } from './user-code.ts';

const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 1_000;

type ResultOrigin = Extract<Origin, { type: 'result' }>;

/** What a durable machine adds to its effects. */
export interface EffectHooks extends DurableOwner {
  readLog(started: ActorRecord, log: object, query: LogQuery): Promise<LogRange>;
  /** The signal of an entry effect, which is aborted when its state is left. */
  signalOf(effect: Effect): AbortSignal | undefined;
  /** Returns a function for the signal that decides whether the result of an entry effect counts. */
  started(effect: Effect, signal: AbortSignal): () => AbortSignal;
  failed(effect: Effect, error: unknown, span: Span | undefined): void;
  callsOf(record: ActorRecord, effect: Effect | undefined, traceparent?: string): CallActor;
  accountOf(record: ActorRecord, effect: Effect): EffectAccount;
  handlerMessages(run: HandlerRun): HandlerMessages;
}

export class EffectRunner {
  private readonly host: MachineHost;
  private readonly actor: ActorHandle;
  private readonly effects: CommonDefinition['effects'];
  private readonly hooks: EffectHooks | undefined;

  constructor(host: MachineHost, actor: ActorHandle, { effects }: CommonDefinition, hooks?: EffectHooks) {
    this.host = host;
    this.actor = actor;
    this.effects = effects;
    this.hooks = hooks;
  }

  perform(effect: Effect, stored: LoadedRecord): Promise<void> | undefined {
    const { actor, host } = this;
    const perform = this.effects[effect.type];
    if (!perform) {
      host.world.trace.log('error', 'effect is not defined', { key: actor.key, effect: effect.type });
      return;
    }
    const end = actor.begin();
    const span = host.world.tracer && this.spanOf(effect, stored);
    const signal = this.hooks?.signalOf(effect);
    const scope = this.scope(stored, span?.traceparent, signal, effect);
    const origin = { type: 'result', uid: stored.record.object.metadata.uid, signal } as const;
    const signalOfResult = signal && this.hooks!.started(effect, signal);
    // The result is queued in the mailbox before the effect counts as finished.
    const call = () => perform(effect.params, scope);
    const start = this.hooks ? () => this.runAsUsers(effect, span, signal, call) : call;
    return this.run(effect, origin, span, start, signalOfResult, scope.account).finally(end);
  }

  /** A user's effect that is resumed continues the trace of the last commit. */
  private spanOf({ type, traceparent }: Effect, { record }: LoadedRecord): Span | undefined {
    const { actor, host, hooks } = this;
    const parent = hooks ? (traceparent ?? record.actor.traceparent) : actor.span?.traceparent;
    if (!parent) return undefined;
    const { id } = actor;
    const attributes = hooks ? actorAttributes(hooks.definition.kind.kind, id, type) : objectAttributes(id);
    return host.world.tracer?.start(`${id.plural} effect ${type}`, {
      parent,
      attributes,
      keepsUnsampled: !!hooks,
    });
  }

  /** A move would abort an entry effect, so it waits for one whose state is active. */
  private runAsUsers<T>(
    { type }: Effect,
    span: Span | undefined,
    signal: AbortSignal | undefined,
    call: () => Promise<T>,
  ): Promise<T> {
    if (signal?.aborted !== false) return runUserCode(span, call);
    let hasEnded = false;
    const work = { sort: 'effect', name: type, hasEnded: () => hasEnded } as const;
    const result = runUserCode(span, () => runAsRepeated(work, call));
    const allowMove = this.host.departures.begin(this.actor.id);
    const end = () => {
      hasEnded = true;
      signal.removeEventListener('abort', end);
      allowMove();
    };
    signal.addEventListener('abort', end);
    Promise.resolve(result).then(end, end);
    return result;
  }

  private async run(
    effect: Effect,
    started: ResultOrigin,
    span: Span | undefined,
    perform: () => Promise<AnyEventObject | undefined>,
    signalOfResult?: () => AbortSignal,
    account?: EffectAccount,
  ): Promise<void> {
    const { actor, host } = this;
    let origin = started;
    let event: AnyEventObject | undefined;
    try {
      event = await perform();
      if (signalOfResult) origin = { ...started, signal: signalOfResult() };
    } catch (error) {
      span?.fail(error);
      const { code, message } = asTroupeError(error);
      const failure = { effect: effect.type, code, message };
      event = { type: EFFECT_FAILED, ...failure, ...(this.hooks && { params: effect.params }) };
      if (!origin.signal?.aborted) {
        const ofUser = this.hooks && { ...logFieldsOf(this.hooks, effect.type), stack: stackOf(error) };
        host.world.trace.log('warn', 'effect failed', { key: actor.key, ...failure, ...ofUser });
        this.hooks?.failed(effect, error, span);
      }
    }
    span?.end();
    const listing = account?.end(event?.type === EFFECT_FAILED, started.signal);
    if (listing) await listing;
    if (event) this.deliver(event, origin, span?.traceparent);
  }

  /** A user's machine may have no timer that repeats the effect, so its result waits for the mailbox and the store. */
  private deliver(event: AnyEventObject, origin: ResultOrigin, traceparent?: string, failures = 0): void {
    const { actor, host, hooks } = this;
    if (host.stopped.aborted || origin.signal?.aborted) return;
    const answer = (reply: ActorReply) => {
      if (reply.ok || actor.closed) return;
      // If a commit with an unknown outcome was stored, the next load aborts the signal.
      const isStoreAway = origin.signal && hasCode(reply.error, 'UNAVAILABLE', 'TIMEOUT', 'UNSURE');
      if (!isStoreAway && !hasCode(reply.error, 'TOO_MANY_REQUESTS')) return;
      const end = actor.begin();
      host.world.clock.after(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), () => {
        if (!actor.closed) this.deliver(event, origin, traceparent, failures + 1);
        end();
      });
    };
    host.deliverResult(actor.id, event, hooks ? { origin, traceparent, answer } : { origin, traceparent });
  }

  scope(
    { record, revision: fence }: LoadedRecord,
    traceparent?: string,
    signal = this.host.stopped,
    effect?: Effect,
  ): EffectScope {
    const { host } = this;
    const { id, key } = this.actor;
    const sender = { from: key, fence, traceparent, shouldContinue: () => host.owns(id) };
    const { object } = record;
    const recordEvent = (details: EventDetails) => host.recordEvent(object, details);
    return {
      signal,
      self: id,
      uid: object.metadata.uid ?? '',
      fence,
      object,
      world: host.world,
      cluster: host.cluster,
      view: host.view,
      ask: (to, event, how) => {
        const identity = how?.id === undefined || requestsDryRun(how.options) ? undefined : 'effect';
        return host.requester.askFromActor(id, to, event, { ...sender, ...how, identity });
      },
      askNode: (node, verb, body, how) => {
        host.messageLog?.add('request', key, `node/${node}`, verb);
        return host.router.askNode(node, verb, body, { epoch: host.nodeEpoch(node), ...sender, ...how });
      },
      storedContext: record.actor.context,
      callActor: this.hooks?.callsOf(record, effect, traceparent),
      account: effect && this.hooks?.accountOf(record, effect),
      handlerMessages: this.hooks && ((run) => this.hooks!.handlerMessages({ ...run, traceparent })),
      readLog: this.hooks && ((log, query) => this.hooks!.readLog(record, log, query)),
      recordEvent,
    };
  }
}
