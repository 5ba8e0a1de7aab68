// Runs one promise, callback or observable as an xstate actor of its own. Its parent, and every other actor that it can
// reach, is a handle that sends events through the object's mailbox and reads the last committed state.

import { type AnyEventObject, type AnyStateMachine, createActor } from 'xstate';
import type { World } from '../../../messaging/ports.ts';
import type { InvocationResult } from '../../../messaging/simulated-invocation.ts';
import { runAsRepeated } from '../../../messaging/system/repeated-work.ts';
import { runAsWaiter, type Waiter } from '../../../messaging/system/waiter.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import type { ActorRecord, Ref, StoredMachine } from '../../runtime/index.ts';
import type { EffectScope } from '../definition/definition.ts';
import { idempotencyKeyOf } from '../xstate/causes.ts';
import { isPromiseLogic, type XActor, type XSnapshot } from '../xstate/internals.ts';
import { ASKING_LOGIC, isInline, RETRY_MACHINE } from '../xstate/invoke-identity.ts';
import { fromJson, REF, refOf } from '../xstate/json.ts';
import type { ActorReader, Report } from '../xstate/protocol.ts';
import { KEY_USERS } from './retry.ts';

export interface InvocationStart {
  readonly world: World;
  /** The record that has started it. */
  readonly record: ActorRecord;
  /** For a handler: reports a use of its scope after its end. */
  readonly onLateUse: (error: unknown, method: string) => void;
}

export interface LiveActorHost extends InvocationStart {
  scope(): EffectScope;
  readonly waiter: Waiter | undefined;
  /** Its name, if it is a promise of the user's machine. */
  readonly promise: string | undefined;
  /** The last committed state. */
  stored(): StoredMachine | undefined;
  read(): ActorReader;
  report(report: Report): void;
}

const bySelf = new WeakMap<object, { readonly host: LiveActorHost; readonly work: Ref }>();

/** For the `self` of an invocation: its ref, or that of its retry machine. */
export function refOfWork(self: object): Ref {
  return bySelf.get(self)!.work;
}

/** The kernel's services for the `self` of an invocation. Undefined outside Troupe. */
export function scopeOfInvocation(self: object): EffectScope | undefined {
  return bySelf.get(self)?.host.scope();
}

/** It costs less than the scope. Undefined outside Troupe. */
export function startOfInvocation(self: object): InvocationStart | undefined {
  return bySelf.get(self)?.host;
}

export class LiveActor {
  private readonly ref: Ref;
  private readonly host: LiveActorHost;
  private actor: XActor | undefined;

  constructor(ref: Ref, host: LiveActorHost) {
    this.ref = ref;
    this.host = host;
  }

  /** Throws if the machine no longer has the logic. An exception of the logic itself is reported as its error. */
  start(): void {
    const { ref: from, host } = this;
    const { id, parent, input } = host.stored()!.actors![from]!;
    const reader = host.read();
    const options = { id, input: fromJson(input, (ref) => this.handle(ref)) };
    const logic = reader.logicOf(from);
    // All attempts of `withRetry` share one idempotency key.
    const isAttempt = (reader.logicOf(parent) as AnyStateMachine).id === RETRY_MACHINE;
    const work = isAttempt ? parent : from;
    const names = { sessionId: this.sessionIdOf(work), [REF]: from, _parent: this.handle(parent) };
    const actor = Object.assign(createActor(logic, options) as unknown as XActor, names);
    this.actor = actor;
    bySelf.set(actor, { host, work });
    this.connect(actor);
    const finish = (result: InvocationResult): void =>
      host.report(
        'output' in result
          ? { type: 'done', from, value: result.output }
          : { type: 'error', from, value: result.error },
      );
    const { simulateInvocation, clock } = host.world;
    if (!simulateInvocation || !isPromiseLogic(logic) || ASKING_LOGIC.has(logic)) {
      this.run(actor, finish);
      return;
    }
    const { src, id: workId } = host.stored()!.actors![work]!;
    simulateInvocation({
      name: isInline(src) ? workId : src,
      object: host.record.object,
      key: actor.sessionId,
      input: JSON.stringify(input) ?? '',
      signal: host.scope().signal,
      after: (ms, run) => clock.after(ms, run),
      start: (onResult) => this.run(actor, (result) => onResult(result, KEY_USERS.has(actor))),
      finish,
    });
  }

  private run(actor: XActor, onResult: (result: InvocationResult) => void): void {
    const { ref: from, host } = this;
    let { context } = actor.getSnapshot();
    actor.subscribe({
      next: (snapshot: XSnapshot) => {
        if (snapshot.context !== context) host.report({ type: 'snapshot', from, value: snapshot.context });
        context = snapshot.context;
        if (snapshot.status === 'done') onResult({ output: snapshot.output });
      },
      error: (error: unknown) => onResult({ error }),
    });
    const start = () => runAsWaiter(host.waiter, () => actor.start());
    const hasEnded = () => actor.getSnapshot().status !== 'active';
    if (host.promise === undefined) start();
    else runAsRepeated({ sort: 'invocation', name: host.promise, hasEnded }, start);
  }

  send(event: AnyEventObject): void {
    if (this.actor?.getSnapshot().status === 'active') this.actor._send(event);
  }

  /** Aborts the signal of a promise, runs the cleanup of a callback, or unsubscribes from an observable. */
  stop(): void {
    this.actor?._stop();
  }

  private connect(actor: XActor): void {
    const { system } = actor;
    system._relay = (_source: unknown, target: unknown, event: AnyEventObject) => {
      if (target === actor) this.send(event);
      // xstate's own event for the result is dropped: the stand-in sends it, in the step.
      else if (actor.getSnapshot().status === 'active') this.sendTo(refOf(target)!, event);
    };
    system.getAll = () => {
      const named = Object.entries(this.host.stored()?.actors ?? {}).filter(([, { systemId }]) => systemId);
      return Object.fromEntries(named.map(([ref, { systemId }]) => [systemId, this.handle(Number(ref))]));
    };
    system.get = (systemId: string) => new Map(Object.entries(system.getAll())).get(systemId);
  }

  private sendTo(to: Ref, event: AnyEventObject): void {
    this.host.report({ type: 'event', from: this.ref, to, event });
  }

  private sessionIdOf(ref: Ref): string {
    return idempotencyKeyOf(this.host.record.object.metadata.uid ?? '', {
      ref,
      cause: this.host.stored()?.actors?.[ref]?.cause,
    });
  }

  private handle(ref: Ref): object {
    const id =
      this.host.stored()?.actors?.[ref]?.id ??
      idOf({ metadata: { name: this.host.record.object.metadata.name } });
    const unsupported = () => {
      throw new Error(`an invocation cannot subscribe to the stored actor "${id}"; send it events instead`);
    };
    return {
      [REF]: ref,
      id,
      sessionId: this.sessionIdOf(ref),
      send: (event: AnyEventObject) => this.sendTo(ref, event),
      getSnapshot: () => this.host.read().snapshotOf(ref),
      subscribe: unsupported,
      on: unsupported,
    };
  }
}
