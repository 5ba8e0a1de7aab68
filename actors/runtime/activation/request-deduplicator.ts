// Deduplicates the requests of one activation: looks each one up in the outcome table, and records its outcome.

import { isReply } from '../../../messaging/envelope.ts';
import { asFinal, staleStamp } from '../../../messaging/outcome.ts';
import { type Identity, mayHaveDuplicates } from '../../../messaging/session.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../behavior.ts';
import { outboxLedger } from '../ledger/deliveries.ts';
import type { Duplicate, Ledger, Result } from '../ledger/ledger.ts';
import {
  type CurrentRequest,
  type GroupedRequest,
  type Outcomes,
  requestLedger,
} from '../ledger/outcomes.ts';
import { ParkedRequests } from '../ledger/parked-requests.ts';
import { streamLedger } from '../ledger/stream-marks.ts';
import { type ActorMessage, type ActorReply, type Origin, verbOf } from '../message.ts';
import { RecentCache } from '../store/recent.ts';
import type { ActivationHost, ActiveActor } from './activation-host.ts';
import type { CachedRecord } from './cached-record.ts';
import { repeatedReply, storedRefusal } from './repeated-requests.ts';

const UNSTORED_BYTES = 1024 * 1024;
const ENTRY_BYTES = 64;

/**
 * By host, the IDs of first attempts that were answered without a commit. NATS never duplicates a message, but the lab
 * can.
 */
const unstoredByHost = new WeakMap<ActivationHost, RecentCache<true>>();

function ledgerOf({ type }: Origin): Ledger<Identity | undefined, Outcomes, CurrentRequest> {
  return type === 'outbox' ? outboxLedger : type === 'stream' ? streamLedger : requestLedger;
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
    const { identity } = message.origin;
    if (typeof identity !== 'object' || identity.after === undefined) return false;
    this.parked ??= new ParkedRequests(this.host.world.clock);
    return this.parked.park(message, this.cache.outcomes);
  }

  get hasParked(): boolean {
    return !!this.parked?.size;
  }

  resumeParked(): void {
    for (const message of this.parked?.takeReady(this.cache.outcomes) ?? []) this.actor.deliver(message);
  }

  /** Undefined if the request is new. Errors: those of {@link Ledger.find}. */
  earlierReply(message: ActorMessage): ActorReply | Promise<ActorReply> | undefined {
    const duplicate = this.findEarlier(message);
    return duplicate && repeatedReply(this.host, this.actor, message, duplicate);
  }

  /** True if the request is no duplicate, and the table has room for it. */
  isNew(message: ActorMessage): boolean {
    try {
      return !this.findEarlier(message);
    } catch {
      return false;
    }
  }

  private findEarlier(message: ActorMessage): Duplicate | undefined {
    const { origin, id } = message;
    const {
      actor: { key },
      cache,
      host,
    } = this;
    const { revision, outcomes, current } = cache;
    const lookup = { message, key, revision, nowMs: host.world.clock.now(), commits: current?.record.actor };
    const duplicate = ledgerOf(origin).find(outcomes, origin.identity, lookup);
    if (duplicate) return duplicate;
    if (isFirstAttempt(origin.identity) && unstoredByHost.get(host)?.has(id))
      throw new TroupeError('TIMEOUT', `this request to "${key}" was answered already`);
    if (this.mayRepeatFormerRefusal(message)) throw staleStamp(key, revision);
    return undefined;
  }

  /**
   * True for a client's first attempt that a former owner may have refused, if the record has changed since. A client
   * that still waits sends it again with a newer stamp, and a duplicate has no sender to do so.
   */
  private mayRepeatFormerRefusal({ origin: { identity }, from }: ActorMessage): boolean {
    if (from !== 'api' || typeof identity !== 'object' || mayHaveDuplicates(identity)) return false;
    const { since } = identity;
    return since > 0 && since < this.cache.revision && since <= this.host.ownership.acquiredAt(this.actor.id);
  }

  /** The outcome entry to store with a decision; undefined if nothing is stored about the message. */
  entryFor(message: ActorMessage, result: Result): CurrentRequest | undefined {
    const { origin, event } = message;
    if (!origin.identity && !verbOf(event) && !this.actor.kind.behavior.storesResult?.(message))
      return undefined;
    return ledgerOf(origin).entry(origin.identity, message, result, this.host.world.clock.now());
  }

  /** The entry of a request that shares its commit with later ones. The entry of a delivery has its reply already. */
  groupedEntry(message: ActorMessage, result: Result): GroupedRequest {
    const value = message.origin.type !== 'outbox' && isReply(result.value) ? result.value.value : undefined;
    return Object.assign({ id: message.id, value }, this.entryFor(message, result));
  }

  /** Records a rejection and returns the error to reply with. Errors: those of a commit. */
  async recordRefusal(message: ActorMessage, refusal: TroupeError): Promise<TroupeError> {
    const isStored = await this.commitOutcome(message, { refusal: storedRefusal(refusal) });
    return isStored ? asFinal(refusal) : refusal;
  }

  /** For a request that succeeded without changing anything. Errors: those of a commit. */
  async recordUnchanged(message: ActorMessage, decision: Decision): Promise<void> {
    await this.commitOutcome(message, decision);
  }

  /** Commits only the outcome, if the request may have duplicates. The object and its revision do not change. */
  private async commitOutcome(message: ActorMessage, result: Result): Promise<boolean> {
    const { cache, host } = this;
    // Without a commit, only a quorum read can prove that this host is not on the minority side of a partition.
    if (message.from === 'api' && !mayHaveDuplicates(message.origin.identity)) await cache.confirm();
    if (isFirstAttempt(message.origin.identity)) {
      const unstored = unstoredByHost.get(host) ?? new RecentCache<true>(UNSTORED_BYTES);
      unstoredByHost.set(host, unstored);
      unstored.set(message.id, true, message.id.length + ENTRY_BYTES);
    }
    if (!mayHaveDuplicates(message.origin.identity)) return false;
    const request = { ...this.entryFor(message, result), isOutcomeOnly: true } as const;
    const before = cache.current?.record;
    const actor = before && { ...before.actor, applied: message.id, user: undefined, traceparent: undefined };
    const record = before && cache.versioned({ object: before.object, actor: actor! });
    const revision = await (record
      ? cache.store(record, request)
      : cache.remove(message.id, undefined, request));
    this.actor.stored(record, revision);
    return true;
  }
}

function isFirstAttempt(identity: Identity | undefined): boolean {
  return typeof identity === 'object' && !identity.isRetry;
}
