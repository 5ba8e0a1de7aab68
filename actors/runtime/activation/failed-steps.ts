// Handles an exception of a behavior. The stored record is always kept, and the behavior chooses what follows.
//
// With `failMessage`, the exception fails that one message. A message without a sender is repeated with back-off, so
// that the actor recovers when a release fixes its code. With `supervise`, the step is retried, and then the actor is
// quarantined.

import type { Timer } from '../../../messaging/ports.ts';
import { summaryOf } from '../../../messaging/telemetry/summary.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { timestamp } from '../../../schemas/time.ts';
import type { Behavior } from '../behavior.ts';
import type { ActorMessage } from '../message.ts';
import { labelOf } from '../telemetry/actor-spans.ts';
import type { ActiveActor } from './cached-record.ts';
import { stamped } from './stamp.ts';
import { Supervision } from './supervision.ts';

const FIRST_RETRY_MS = 1_000;
const MAX_RETRY_MS = 30_000;
/** The results of effects that one actor holds for a retry. Further ones become dead letters. */
const MAX_RETRIED_RESULTS = 16;

export class FailedSteps {
  private readonly actor: ActiveActor;
  private readonly supervision: Supervision;
  private readonly retries = new Set<Timer>();
  private readonly failures = new WeakMap<ActorMessage, number>();

  constructor(actor: ActiveActor) {
    this.actor = actor;
    this.supervision = new Supervision(actor.kind.limits);
  }

  /** The number of failures that count towards a quarantine. */
  get recent(): number {
    return this.supervision.recentFailures(this.actor.host.world.clock.monotonic());
  }

  /** Returns the error for the sender, or undefined if the message is to be decided again. */
  handle(message: ActorMessage, thrown: unknown): Promise<TroupeError | undefined> {
    const { behavior } = this.actor.kind;
    const error = redactError(behavior, thrown);
    return behavior.onFault?.(message) === 'failMessage'
      ? this.fail(message, error)
      : this.supervise(message, error);
  }

  close(): void {
    for (const timer of this.retries) timer.cancel();
  }

  private async fail(message: ActorMessage, cause: Error): Promise<TroupeError | undefined> {
    const { actor } = this;
    const { cache, host } = actor;
    // The exception may come from a stale record, or the kind's code may have changed it in place.
    const { revision } = cache;
    cache.invalidate();
    if ((await cache.load()) !== revision) {
      // The activation must load the newer record itself, to start its work.
      cache.invalidate();
      return undefined;
    }
    const { origin } = message;
    const event = origin.type === 'timer' ? origin.deadline : message.event.type;
    const text = `${event}: ${cause.message}`;
    host.world.trace.log('error', 'step failed', {
      summary: summaryOf(actor.kind.behavior.name, actor.id, labelOf(message)),
      key: actor.key,
      event,
      message: text,
      stack: cause.stack,
    });
    if (cache.current) actor.decider.onStepFailed?.(cache.current.record, text);
    const error = new TroupeError('STEP_FAILED', text, { cause });
    // Timers, reports and reconciles are repeated by their sources, and a sending actor reports its own failure.
    const isLost = origin.type === 'result' ? !this.retry(message) : message.from === 'api';
    if (isLost) actor.deadLetter(actor.id, message, error);
    return error;
  }

  /** The result counts as an effect in flight, so the next owner of the actor repeats the effect. */
  private retry(result: ActorMessage): boolean {
    if (this.retries.size >= MAX_RETRIED_RESULTS) return false;
    const failures = this.failures.get(result) ?? 0;
    this.failures.set(result, failures + 1);
    const end = this.actor.begin();
    const timer = this.actor.host.world.clock.after(backOff(failures, FIRST_RETRY_MS, MAX_RETRY_MS), () => {
      this.retries.delete(timer);
      this.actor.deliver(result);
      end();
    });
    this.retries.add(timer);
    return true;
  }

  private async supervise(message: ActorMessage, error: Error): Promise<TroupeError | undefined> {
    const { world } = this.actor.host;
    const verdict = this.supervision.recordFailure(world.clock.monotonic());
    const event = message.event.type;
    const fields = {
      key: this.actor.key,
      event,
      message: error.message,
      verdict: verdict.type,
      stack: error.stack,
    };
    world.trace.log('error', 'step failed', fields);
    if (verdict.type === 'retry') {
      await world.clock.sleep(verdict.delayMs);
      this.actor.cache.invalidate();
      return undefined;
    }
    this.supervision.reset();
    const fault = new TroupeError('QUARANTINED', `${event}: ${error.message}`, { cause: error });
    if (this.actor.cache.current) await this.quarantine(message, error);
    this.actor.deadLetter(this.actor.id, message, fault);
    return fault;
  }

  /** Keeps the state, drops the deadlines and stores the reason. */
  private async quarantine(failed: ActorMessage, { message }: Error): Promise<void> {
    const { actor } = this;
    const { cache, host } = actor;
    const { behavior, counts } = actor.kind;
    const before = cache.current!.record;
    const quarantine = { since: timestamp(host.world.clock.now()), event: failed.event.type, message };
    const marked = {
      object: behavior.markQuarantined?.(before.object, quarantine) ?? before.object,
      actor: { ...before.actor, deadlines: {}, quarantine },
    };
    const record = cache.versioned(stamped(marked, { id: failed.id }));
    actor.stored(record, await actor.write(() => cache.store(record)));
    actor.decider.work?.loaded(cache.current, true);
    counts.quarantines += 1;
    const fact = { fact: 'quarantined', event: quarantine.event, message };
    host.facts.announce(actor.id, behavior.name, fact, { record, revision: 0 });
    actor.decider.onStepFailed?.(record, `${quarantine.event}: ${message}`, quarantine);
  }
}

/** Returns an error that is safe to log. For a confidential kind it drops the message, which may quote the object. */
export function redactError({ name, isConfidential }: Behavior, error: unknown): Error {
  const fault = error instanceof Error ? error : new Error(String(error));
  return isConfidential ? new Error(`${fault.name} (its text is withheld: it may quote a ${name})`) : fault;
}
