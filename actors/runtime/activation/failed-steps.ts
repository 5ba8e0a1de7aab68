// Handles an exception of a machine. The stored state is always kept.
//
// For a user's kind, the exception fails that one message. A message without a sender is repeated with back-off, so
// that the actor recovers when a release fixes the machine. A built-in kind is supervised: its step is retried, and
// then the actor is quarantined.

import type { Timer } from '../../../messaging/ports.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { DEADLINE } from '../../machines/decisions/decide.ts';
import type { MachineWork } from '../../machines/invocations/machine-work.ts';
import { REPORT } from '../../machines/xstate/protocol.ts';
import { redactError } from '../../resources/definition/definition.ts';
import { withQuarantine } from '../../resources/verbs/quarantine.ts';
import type { ActivationHost, ActiveActor, ActorKind } from './activation-host.ts';
import type { CachedRecord } from './cached-record.ts';
import type { ActorMessage } from './mailbox.ts';
import { Supervision } from './supervision.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;
/** The results of effects that one actor holds for a retry. Further ones become dead letters. */
const MAX_RETRIED_RESULTS = 16;

interface Actor extends ActiveActor {
  readonly work: MachineWork | undefined;
  deliver(message: ActorMessage): void;
  write<T>(send: () => Promise<T>): Promise<T>;
}

export class FailedSteps {
  private readonly actor: Actor;
  private readonly kind: ActorKind;
  private readonly cache: CachedRecord;
  private readonly host: ActivationHost;
  private readonly supervision: Supervision;
  private readonly retries = new Set<Timer>();
  private readonly failures = new WeakMap<ActorMessage, number>();

  constructor(actor: Actor, kind: ActorKind, cache: CachedRecord, host: ActivationHost) {
    this.actor = actor;
    this.kind = kind;
    this.cache = cache;
    this.host = host;
    this.supervision = new Supervision(kind.limits);
  }

  /** The number of failures that count towards a quarantine. */
  get recent(): number {
    return this.supervision.recentFailures(this.host.world.clock.monotonic());
  }

  /** Returns the error for the sender, or undefined if the message is to be decided again. */
  handle(message: ActorMessage, thrown: unknown): Promise<TroupeError | undefined> {
    const { definition } = this.actor;
    const error = redactError(definition, thrown);
    // A deletion is always supervised, because a quarantined object can be deleted without its machine.
    const failsAlone = definition.isHosted && message.event.type !== 'object.delete';
    return failsAlone ? this.fail(message, error) : this.supervise(message, error);
  }

  close(): void {
    for (const timer of this.retries) timer.cancel();
  }

  private async fail(message: ActorMessage, cause: Error): Promise<TroupeError | undefined> {
    const { actor, cache, host } = this;
    // The exception may come from a stale record, or a status function may have changed it in place.
    const { revision } = cache;
    cache.invalidate();
    if ((await cache.load()) !== revision) {
      // The activation must load the newer record itself, to start its invocations.
      cache.invalidate();
      return undefined;
    }
    const { type, deadline } = message.event;
    const event = type === DEADLINE ? String(deadline) : type;
    const text = `${event}: ${cause.message}`;
    host.world.trace.log('error', 'step failed', { key: actor.key, event, message: text });
    if (cache.current) {
      const { kind, apiVersion, metadata } = cache.current.record.object;
      const { namespace = '', name, uid = '' } = metadata;
      const warning = { type: 'Warning', reason: 'StepFailed', message: text } as const;
      host.recorder.record({ kind, apiVersion, namespace, name, uid }, warning);
    }
    const error = new TroupeError('STEP_FAILED', text, { cause });
    // An invocation repeats its own result.
    if (REPORT in message.event) return error;
    // The deadline index and the dispatcher repeat their own messages, and a sending actor reports its own failure.
    const isLost = message.uid === undefined ? message.from === 'api' : !this.retry(message);
    if (isLost) this.deadLetter(message, error);
    return error;
  }

  /** The result counts as an effect in flight, so the next owner of the actor repeats the effect. */
  private retry(result: ActorMessage): boolean {
    if (this.retries.size >= MAX_RETRIED_RESULTS) return false;
    const failures = this.failures.get(result) ?? 0;
    this.failures.set(result, failures + 1);
    const end = this.actor.begin();
    const timer = this.host.world.clock.after(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), () => {
      this.retries.delete(timer);
      this.actor.deliver(result);
      end();
    });
    this.retries.add(timer);
    return true;
  }

  private async supervise(message: ActorMessage, error: Error): Promise<TroupeError | undefined> {
    const { world } = this.host;
    const verdict = this.supervision.recordFailure(world.clock.monotonic());
    const event = message.event.type;
    const fields = { key: this.actor.key, event, message: error.message, verdict: verdict.type };
    world.trace.log('error', 'step failed', fields);
    if (verdict.type === 'retry') {
      await world.clock.sleep(verdict.delayMs);
      this.cache.invalidate();
      return undefined;
    }
    this.supervision.reset();
    const fault = new TroupeError('QUARANTINED', `${event}: ${error.message}`, { cause: error });
    if (this.cache.current) await this.quarantine(message, error);
    this.deadLetter(message, fault);
    return fault;
  }

  private async quarantine(message: ActorMessage, error: Error): Promise<void> {
    const { actor, cache, host } = this;
    const nowMs = host.world.clock.now();
    const record = cache.versioned(withQuarantine(cache.current!.record, message, error.message, nowMs));
    const written = await actor.write(() => cache.store(record));
    cache.set(record, written);
    host.committed(actor, record, written);
    actor.work?.loaded(cache.current, true);
    this.kind.counts.quarantines += 1;
    host.failures.quarantined(actor, record, message, error);
  }

  private deadLetter(message: ActorMessage, error: TroupeError): void {
    this.kind.counts.deadLetters += 1;
    this.host.failures.deadLetter(this.actor.id, message, error, this.actor.definition.kind);
  }
}
