// Deduplicates the requests of one activation: looks each one up in the outcome table, and records its outcome.

import { HEADER } from '../../../messaging/envelope.ts';
import { asFinal, staleStamp } from '../../../messaging/outcome.ts';
import { isReply } from '../../../messaging/reply.ts';
import { type Identity, mayHaveDuplicates } from '../../../messaging/session.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type Decision, isRequest } from '../../machines/decisions/decide.ts';
import { deliveryChange, deliveryStamp, RELEASE, repeatedDelivery } from '../../machines/outbox/replies.ts';
import { findDelivery } from '../ledger/deliveries.ts';
import { type CurrentRequest, type GroupedRequest, outcomeOf, requestEntry } from '../ledger/outcomes.ts';
import { findStreamOutcome, markChange, streamStamp } from '../ledger/stream-marks.ts';
import { RecentCache } from '../store/recent.ts';
import type { ActivationHost, ActiveActor } from './activation-host.ts';
import type { CachedRecord } from './cached-record.ts';
import type { ActorMessage, ActorReply } from './mailbox.ts';
import { ParkedRequests } from './parked-requests.ts';
import { repeatedReply, storedRefusal, storedReply } from './repeated-requests.ts';

/**
 * How long a create request from an effect is deduplicated. An actor repeats the request after any outage of its host,
 * and must not recreate an object that was deleted meanwhile.
 */
const CREATION_WINDOW_MS = 3_600_000;
const UNSTORED_BYTES = 1024 * 1024;
const ENTRY_BYTES = 64;

/**
 * By host, the IDs of first attempts that were answered without a commit. NATS never duplicates a message, but the lab
 * can.
 */
const unstoredByHost = new WeakMap<ActivationHost, RecentCache<true>>();

/** True if a rejection or no-op reply must first be committed or confirmed with a quorum. */
export function awaitsOutcome({ identity, from }: ActorMessage): boolean {
  return identity !== undefined || from === 'api';
}

export class RequestDeduplicator {
  private readonly actor: ActiveActor;
  private readonly cache: CachedRecord;
  private readonly host: ActivationHost;
  private parked: ParkedRequests | undefined;

  constructor(actor: ActiveActor, cache: CachedRecord, host: ActivationHost) {
    this.actor = actor;
    this.cache = cache;
    this.host = host;
  }

  /** Returns true if the request must wait for its predecessor. {@link resumeParked} delivers it again. */
  park(message: ActorMessage): boolean {
    if (typeof message.identity !== 'object' || message.identity.after === undefined) return false;
    this.parked ??= new ParkedRequests(this.host.world.clock);
    return this.parked.park(message, this.cache.outcomes);
  }

  get hasParked(): boolean {
    return !!this.parked?.size;
  }

  resumeParked(): void {
    for (const message of this.parked?.takeReady(this.cache.outcomes) ?? []) this.actor.deliver(message);
  }

  /** Undefined if the request is new. Errors: those of {@link outcomeOf}. */
  earlierReply(message: ActorMessage): ActorReply | Promise<ActorReply> | undefined {
    return this.findEarlier(message)?.();
  }

  /** True if the request is no duplicate, and the table has room for it. */
  isNew(message: ActorMessage): boolean {
    try {
      return !this.findEarlier(message);
    } catch {
      return false;
    }
  }

  private findEarlier(message: ActorMessage): (() => ActorReply | Promise<ActorReply>) | undefined {
    const { identity, id } = message;
    const { actor, host } = this;
    const { current: now } = this.cache;
    const stamp = deliveryStamp(message);
    if (stamp) {
      const entry =
        message.event.type !== RELEASE && findDelivery(this.cache.outcomes ?? {}, stamp, actor.key);
      return entry ? () => repeatedDelivery(message, entry, now) : undefined;
    }
    const streamed = streamStamp(message);
    if (streamed) {
      const table = { ...this.cache.outcomes, revision: this.cache.revision };
      const { sequence } = streamed;
      const found = findStreamOutcome(table, streamed, actor.key);
      const entry = found?.refusal ? ([-sequence, found] as const) : ([sequence] as const);
      return found && (() => repeatedDelivery(message, entry, now));
    }
    // Other messages are idempotent, so only an immediate duplicate is detected.
    const storedId = identity
      ? isEffectCreation(message) && now?.record.actor.createdBy
      : now?.record.actor.applied;
    if (storedId === id) return () => storedReply(actor.definition, message, now!.record, now!.revision);
    if (!identity) return undefined;
    const outcome = outcomeOf(this.cache.outcomes, identity, {
      id,
      key: actor.key,
      nowMs: host.world.clock.now(),
    });
    if (outcome && isEffectCreation(message))
      throw new TroupeError(
        'CONFLICT',
        `"${actor.key}" was created by this request and has since been deleted`,
      );
    if (outcome) return () => repeatedReply(host, actor, message, outcome);
    if (isFirstAttempt(identity) && unstoredByHost.get(host)?.has(id))
      throw new TroupeError('TIMEOUT', `this request to "${actor.key}" was answered already`);
    if (this.mayRepeatFormerRefusal(message)) throw staleStamp(actor.key, this.cache.revision);
    return undefined;
  }

  /**
   * True for a client's first attempt that a former owner may have refused, if the record has changed since. A client
   * that still waits sends it again with a newer stamp, and a duplicate has no sender to do so.
   */
  private mayRepeatFormerRefusal({ identity, from }: ActorMessage): boolean {
    if (from !== 'api' || typeof identity !== 'object' || mayHaveDuplicates(identity)) return false;
    const { since } = identity;
    return since > 0 && since < this.cache.revision && since <= this.host.ownership.acquiredAt(this.actor.id);
  }

  /** The outcome entry to store with a decision; undefined if the message is not a request. */
  entryFor(message: ActorMessage, { headers, value }: Partial<Decision>): CurrentRequest | undefined {
    const stamp = deliveryStamp(message);
    if (stamp) return deliveryChange(message, stamp, { value });
    const streamed = streamStamp(message);
    if (streamed) return { mark: markChange(streamed) };
    if (!isRequest(message, this.actor.definition)) return undefined;
    const windowMs = isEffectCreation(message) ? CREATION_WINDOW_MS : undefined;
    const reply = { result: headers?.[HEADER.result], warning: headers?.[HEADER.warning] };
    return Object.assign(
      requestEntry(message.identity, message.id, this.host.world.clock.now(), windowMs),
      reply,
    );
  }

  /** The entry of a request that shares its commit with later ones. The entry of a delivery has its reply already. */
  groupedEntry(message: ActorMessage, decision: Decision): GroupedRequest {
    const value = !deliveryStamp(message) && isReply(decision.value) ? decision.value.value : undefined;
    return Object.assign({ id: message.id, value }, this.entryFor(message, decision));
  }

  refusalEntry(message: ActorMessage, error: TroupeError): CurrentRequest {
    const refusal = storedRefusal(error);
    const streamed = streamStamp(message);
    if (streamed) return { mark: markChange(streamed, refusal) };
    const stamp = deliveryStamp(message);
    return stamp ? deliveryChange(message, stamp, { refusal }) : { ...this.entryFor(message, {}), refusal };
  }

  /** Records a rejection and returns the error to reply with. Errors: those of a commit. */
  async recordRefusal(message: ActorMessage, refusal: TroupeError): Promise<TroupeError> {
    const isStored = await this.commitOutcome(message, () => this.refusalEntry(message, refusal));
    return isStored ? asFinal(refusal) : refusal;
  }

  /** For a request that succeeded without changing anything. Errors: those of a commit. */
  async recordUnchanged(message: ActorMessage, decision: Decision): Promise<void> {
    await this.commitOutcome(message, () => this.entryFor(message, decision));
  }

  /** Commits only the outcome, if the request may have duplicates. The object and its resourceVersion do not change. */
  private async commitOutcome(
    message: ActorMessage,
    entry: () => CurrentRequest | undefined,
  ): Promise<boolean> {
    const { cache, host } = this;
    // Without a commit, only a quorum read can prove that this host is not on the minority side of a partition.
    if (message.from === 'api' && !mayHaveDuplicates(message.identity)) await cache.confirm();
    if (isFirstAttempt(message.identity)) {
      const unstored = unstoredByHost.get(host) ?? new RecentCache<true>(UNSTORED_BYTES);
      unstoredByHost.set(host, unstored);
      unstored.set(message.id, true, message.id.length + ENTRY_BYTES);
    }
    if (!mayHaveDuplicates(message.identity)) return false;
    const request = { ...entry(), isOutcomeOnly: true } as const;
    const before = cache.current?.record;
    const actor = before && { ...before.actor, applied: message.id, user: undefined, traceparent: undefined };
    const record = before && cache.versioned({ object: before.object, actor: actor! });
    const revision = await (record
      ? cache.store(record, request)
      : cache.remove(message.id, undefined, request));
    cache.set(record, revision);
    host.committed(this.actor, record, revision);
    return true;
  }
}

function isFirstAttempt(identity: Identity | undefined): boolean {
  return typeof identity === 'object' && !identity.isRetry;
}

function isEffectCreation({ identity, event }: ActorMessage): boolean {
  return identity === 'effect' && event.type === 'object.create';
}
