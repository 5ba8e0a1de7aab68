// Accounts for the calls of one run of an effect (failures/reviews.ts). The end of an effect has no commit of its own,
// so an entry is stored before the machine gets the result. If a crash comes first, an entry effect runs again.

import type { AnyEventObject } from 'xstate';
import type { ReviewReason } from '../../../schemas/dead-letter.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type ActorRecord, isErasure } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { CallNote, EffectAccount } from '../definition/outbox-protocol.ts';
import { shortMessageOf } from '../effects/user-code.ts';
import { storeUntilStopped } from '../failures/dead-letters.ts';
import { failureMessage, letterOfFailure } from '../failures/failed-calls.ts';
import { reviewIdOf, reviewOf, withdrawReview } from '../failures/reviews.ts';
import { appliedFrom, type ListedCall } from '../record/applied-calls.ts';
import { CALL_LIMITS, type CallLogs, withoutPacks } from '../record/stored-calls.ts';
import { outboxOf } from '../record/stored-machine.ts';
import type { Effect } from '../xstate/step.ts';
import { watchAwait } from './call-notes.ts';
import { isRunActive, runOfEffect } from './runs.ts';

export class EffectCalls implements EffectAccount {
  private readonly owner: DurableOwner;
  private readonly record: ActorRecord;
  private readonly effect: Effect;
  /** An effect can run for ever, so only its first calls are kept. */
  private readonly outcomes = new Map<CallNote, ListedCall['outcome']>();
  private hasEnded = false;

  constructor(owner: DurableOwner, record: ActorRecord, effect: Effect) {
    this.owner = owner;
    this.record = record;
    this.effect = effect;
  }

  watch<T>(reply: Promise<T>, note: CallNote): Promise<T> {
    if (this.outcomes.size >= CALL_LIMITS.count) return reply;
    this.outcomes.set(note, 'unknown');
    const onError = (error: unknown) => {
      if (error instanceof TroupeError && (error.details.applied || error.details.moved)) return;
      this.outcomes.set(note, 'failed');
      note.error = error;
      if (this.hasEnded) void this.list('UnawaitedCall', unawaited([note]), this.owner.host.nextId());
    };
    reply.then(() => this.outcomes.set(note, 'applied'), onError);
    return watchAwait(reply, note);
  }

  end(hasThrown: boolean, signal: AbortSignal | undefined): Promise<unknown> | undefined {
    const { owner, record, outcomes } = this;
    this.hasEnded = true;
    if (owner.actor.closed || (outcomes.size === 0 && !outboxOf(record)?.calls)) return undefined;
    const run = runOfEffect(record, this.effect.slot)?.id;
    const current = owner.actor.current?.record;
    // Another start of the same run has replaced this one.
    if (signal?.aborted && run && current && isRunActive(current, run)) return undefined;
    const earlier = run ? outboxOf(record)?.calls?.[run] : undefined;
    // A run that returns because its state was left has not taken another branch.
    const unaccounted = earlier && (hasThrown || !signal?.aborted) ? this.skipped(earlier) : [];
    for (const [{ label, isQuery }, outcome] of hasThrown ? outcomes : [])
      if (!isQuery && outcome !== 'failed') unaccounted.push({ label, outcome });
    const failed = unawaited(outcomes.keys());
    const idOf = () => `${record.object.metadata.uid} ${run ?? owner.host.nextId()}`;
    if (earlier && !hasThrown) void withdrawReview(owner, reviewIdOf(idOf(), 'PartlyApplied'));
    if (unaccounted.length + failed.length === 0) return undefined;
    return Promise.all([
      this.list(hasThrown ? 'PartlyApplied' : 'SkippedCall', unaccounted, idOf()),
      this.list('UnawaitedCall', failed, idOf()),
    ]);
  }

  private skipped(earlier: CallLogs): ListedCall[] {
    if (this.outcomes.size >= CALL_LIMITS.count) return [];
    const counts = new Map<string | undefined, number>();
    for (const { name } of this.outcomes.keys()) counts.set(name, (counts.get(name) ?? 0) + 1);
    return Object.entries(withoutPacks(earlier)).flatMap(([name, log]) =>
      appliedFrom(log, counts.get(name) ?? 0),
    );
  }

  /** Never rejects. */
  private async list(reason: ReviewReason, calls: readonly ListedCall[], id: string): Promise<void> {
    if (calls.length === 0) return;
    const { owner } = this;
    const { actor, host } = owner;
    const entry = await host.bucket.get(actor.key).catch(() => undefined);
    if (entry && isErasure(entry)) return;
    const event: AnyEventObject = { type: this.effect.type };
    const message = failureMessage(actor, reviewOf(owner, { id, event, from: actor.key }, reason, calls));
    const letter = letterOfFailure(actor.id, message, this.record.object.metadata.uid!);
    // No machine must get the name of an effect as an event.
    await storeUntilStopped(host, { ...letter, event: undefined, type: event.type });
  }
}

function unawaited(notes: Iterable<CallNote>): ListedCall[] {
  const calls: ListedCall[] = [];
  for (const { label, error, isAwaited, isQuery } of notes)
    if (error && !isAwaited && !isQuery)
      calls.push({ label, outcome: 'failed', message: shortMessageOf(error) });
  return calls;
}
