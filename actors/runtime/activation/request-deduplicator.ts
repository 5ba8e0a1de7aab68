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
  digestOf,
  type GroupedRequest,
  type Outcomes,
  requestLedger,
} from '../ledger/outcomes.ts';
import { ParkedRequests } from '../ledger/parked-requests.ts';
import { MAX_REPLY_BYTES, storedReplyOf } from '../ledger/receipts.ts';
import { streamLedger } from '../ledger/stream-marks.ts';
import { type ActorMessage, type ActorReply, type Origin, verbOf } from '../message.ts';
import { RecentCache } from '../store/recent.ts';
import { objectRevisionOf } from '../store/record.ts';
import type { ActivationHost } from './activation-host.ts';
import type { ActiveActor } from './cached-record.ts';
import { ReceiptPages } from './receipt-pages.ts';
import { repeatedReply, storedRefusal } from './repeated-requests.ts';
import { stamped } from './stamp.ts';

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
  private parked: ParkedRequests | undefined;
  /** Created if the kind keeps receipts, or if an earlier release of it has. */
  private receipts: ReceiptPages | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
  }

  /** Returns true if the request must wait for its predecessor. {@link resumeParked} delivers it again. */
  park(message: ActorMessage): boolean {
    const { identity } = message.origin;
    if (typeof identity !== 'object' || identity.after === undefined) return false;
    this.parked ??= new ParkedRequests(this.actor.host.world.clock);
    return this.parked.park(message, this.actor.cache.outcomes);
  }

  get hasParked(): boolean {
    return !!this.parked?.size;
  }

  resumeParked(): void {
    for (const message of this.parked?.takeReady(this.actor.cache.outcomes) ?? [])
      this.actor.deliver(message);
  }

  /** Precedes {@link earlierReply}. Returns a promise only if it needs the store. Errors: `UNAVAILABLE`. */
  prepare({ origin }: ActorMessage): Promise<void> | undefined {
    if (this.actor.kind.behavior.keyRetention || this.actor.cache.outcomes?.receipts)
      this.receipts ??= new ReceiptPages(this.actor);
    return this.receipts?.prepare(hasKey(origin));
  }

  /** Undefined if the request is new. Errors: those of {@link Ledger.find}. */
  earlierReply(message: ActorMessage): ActorReply | Promise<ActorReply> | undefined {
    const key = this.receiptKeyOf(message);
    const receipt = key === undefined ? undefined : this.receipts!.find(key);
    if (receipt !== undefined) return this.receipts!.replyTo(message, key!, receipt);
    const duplicate = this.findEarlier(message);
    return duplicate && repeatedReply(this.actor, message, duplicate);
  }

  /** True if the request is no duplicate, and the table has room for it. */
  isNew(message: ActorMessage): boolean {
    const key = this.receiptKeyOf(message);
    if (key !== undefined && (!this.receipts!.isIndexed || this.receipts!.find(key) !== undefined))
      return false;
    try {
      return !this.findEarlier(message);
    } catch {
      return false;
    }
  }

  private receiptKeyOf({ origin, id }: ActorMessage): string | undefined {
    return this.receipts && hasKey(origin) ? digestOf(id) : undefined;
  }

  private findEarlier(message: ActorMessage): Duplicate | undefined {
    const { origin, id } = message;
    const { key, cache, host } = this.actor;
    const { revision, outcomes, current } = cache;
    const lookup = { message, key, revision, nowMs: host.world.clock.now(), commits: current?.record.actor };
    // Its reader must first go back to the messages that the store has lost, which this one would overtake.
    if (origin.type === 'stream' && origin.identity.since < host.view.epoch)
      throw staleStamp(key, host.view.epoch);
    const duplicate = ledgerOf(origin).find(outcomes, origin.identity, lookup);
    if (duplicate) return duplicate;
    if (isFirstAttempt(origin.identity) && unstoredByHost.get(host)?.has(id))
      throw new TroupeError('TIMEOUT', `this request to "${key}" was answered already`);
    if (this.mayRepeatFormerRefusal(message)) throw staleStamp(key, revision);
    const { keyRetention } = this.actor.kind.behavior;
    if (keyRetention && hasKey(origin)) this.receipts!.checkRoom(keyRetention);
    return undefined;
  }

  /**
   * True for a client's first attempt that a former owner may have refused, if the record has changed since. A client
   * that still waits sends it again with a newer stamp, and a duplicate has no sender to do so.
   */
  private mayRepeatFormerRefusal({ origin: { identity }, from }: ActorMessage): boolean {
    if (from !== 'api' || typeof identity !== 'object' || mayHaveDuplicates(identity)) return false;
    const { since } = identity;
    return (
      since > 0 &&
      since < this.actor.cache.revision &&
      since <= this.actor.host.ownership.acquiredAt(this.actor.id)
    );
  }

  /** The outcome entry to store with a decision; undefined if nothing is stored about the message. */
  entryFor(message: ActorMessage, result: Result & Partial<Decision>): CurrentRequest | undefined {
    const { origin, event } = message;
    if (!origin.identity && !verbOf(event) && !this.actor.kind.behavior.storesResult?.(message))
      return undefined;
    const nowMs = this.actor.host.world.clock.now();
    const entry = ledgerOf(origin).entry(origin.identity, message, result, nowMs);
    const { keyRetention } = this.actor.kind.behavior;
    if (!keyRetention || !hasKey(origin)) return entry;
    const { current } = this.actor.cache;
    const objectRevision = result.record
      ? result.record.actor.objectRevision
      : current && objectRevisionOf(current);
    const until = Math.ceil(nowMs + keyRetention.retentionMs);
    return { ...entry, key: undefined, receipt: [entry.key!, until, storedReplyOf(result, objectRevision)] };
  }

  /** The entry of a request that shares its commit with later ones. A delivery and a receipt have the reply already. */
  groupedEntry(message: ActorMessage, result: Result): GroupedRequest {
    const entry = this.entryFor(message, result);
    const hasReply = message.origin.type === 'outbox' || entry?.receipt?.[2];
    const value = !hasReply && isReply(result.value) ? result.value.value : undefined;
    return Object.assign({ id: message.id, value }, entry);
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
    const { cache, host } = this.actor;
    // Without a commit, only a quorum read can prove that this host is not on the minority side of a partition.
    if (message.from === 'api' && !mayHaveDuplicates(message.origin.identity)) await cache.confirm();
    if (isFirstAttempt(message.origin.identity)) {
      const unstored = unstoredByHost.get(host) ?? new RecentCache<true>(UNSTORED_BYTES);
      unstoredByHost.set(host, unstored);
      unstored.set(message.id, true, message.id.length + ENTRY_BYTES);
    }
    if (!mayHaveDuplicates(message.origin.identity)) return false;
    const before = cache.current?.record;
    // A tombstone has no state from which the reply to a query could be rebuilt, so it is stored as in a group.
    const needsReply = !before && message.origin.type === 'request' && isReply(result.value);
    const grouped = needsReply ? this.groupedEntry(message, result) : undefined;
    const fits = grouped && Buffer.byteLength(JSON.stringify(grouped)) <= MAX_REPLY_BYTES;
    const entry = fits ? { others: [grouped] } : this.entryFor(message, result);
    const request = { ...entry, isOutcomeOnly: true } as const;
    const record = before && cache.versioned(stamped(before, { id: message.id }));
    const revision = await (record
      ? cache.store(record, request)
      : cache.remove(message.id, undefined, request));
    this.actor.stored(record, revision);
    return true;
  }
}

/** True for a request that its caller has given an ID. */
function hasKey({ type, identity }: Origin): boolean {
  return (
    type === 'request' && (identity === 'key' || (typeof identity === 'object' && identity.hasKey === true))
  );
}

function isFirstAttempt(identity: Identity | undefined): boolean {
  return typeof identity === 'object' && !identity.isRetry;
}
