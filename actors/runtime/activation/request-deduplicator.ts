// Deduplicates the requests of one activation: looks each one up in the outcome table, and records its outcome.

import { HEADER, isReply, statusOf } from '../../../messaging/envelope.ts';
import { asFinal, staleStamp, staleStampRevision, withStampAge } from '../../../messaging/outcome.ts';
import { type Identity, mayHaveDuplicates } from '../../../messaging/session.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { Decision } from '../behavior.ts';
import { ackEntries, acksIn, deliveryHeader, named, outboxLedger, UNSTORED } from '../ledger/deliveries.ts';
import type { Duplicate, Ledger, Result } from '../ledger/ledger.ts';
import {
  type CurrentRequest,
  type GroupedRequest,
  hasOutcome,
  type Outcomes,
  requestEntry,
  requestLedger,
  stopsCopies,
} from '../ledger/outcomes.ts';
import { ParkedRequests } from '../ledger/parked-requests.ts';
import {
  type Completion,
  completedEntry,
  isCopyOf,
  type PendingRequest,
  pendingRequestOf,
} from '../ledger/pending.ts';
import { MAX_REPLY_BYTES } from '../ledger/receipts.ts';
import { digestOfRequest, refusalOfOtherRequest, storedTypeOf } from '../ledger/request-shape.ts';
import { streamLedger } from '../ledger/stream-marks.ts';
import { type ActorMessage, type ActorReply, hasKey, type Origin, termOfKey, verbOf } from '../message.ts';
import { RecentCache } from '../store/recent.ts';
import { AckRecovery } from './ack-recovery.ts';
import type { ActivationHost } from './activation-host.ts';
import type { ActiveActor } from './cached-record.ts';
import { JoinedRequests, retryReply } from './joined-requests.ts';
import { ReceiptBook } from './receipt-book.ts';
import { repeatedReply, storedRefusal, unfinishedReply } from './repeated-requests.ts';
import { stamped } from './stamp.ts';

type Earlier = ActorReply | 'joined' | undefined;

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
  private book: ReceiptBook | undefined;
  private joined: JoinedRequests | undefined;
  private recovery: AckRecovery | undefined;

  constructor(actor: ActiveActor) {
    this.actor = actor;
  }

  get receipts(): ReceiptBook {
    this.book ??= new ReceiptBook(this.actor);
    return this.book;
  }

  /** Call it before the kind's code gets the event, which may modify it. */
  withDigest(message: ActorMessage): ActorMessage {
    if (message.digest !== undefined || !hasKey(message.origin)) return message;
    // An event that is too deep for this is refused in its turn.
    const digest = orElse(undefined, () => digestOfRequest(message, this.actor.kind.behavior.inputOf));
    return { ...message, digest };
  }

  /** Makes the reply to a message with acks tell what the table has stored. */
  withDeliveryHeader(message: ActorMessage): ActorMessage {
    const { origin } = message;
    if (origin.type !== 'outbox') return message;
    const answer = (reply: ActorReply) => {
      if (!reply.ok) return message.answer(reply);
      const acks = orElse(undefined, () => acksIn(message));
      const header =
        acks &&
        deliveryHeader(
          this.actor.cache.outcomes?.deliveries,
          origin.identity,
          acks,
          this.isReadOnly(message),
        );
      message.answer(header ? { ...reply, headers: { ...reply.headers, [HEADER.delivery]: header } } : reply);
    };
    return { ...message, answer };
  }

  /** Call it when a table with senders is loaded or committed. */
  recoverAcks(): void {
    if (!this.actor.host.readsAllKinds) return;
    this.recovery ??= new AckRecovery(this.actor);
    this.recovery.schedule();
  }

  close(): void {
    this.release('closed');
    this.recovery?.close();
  }

  /** Returns true if the request must wait for its predecessor. {@link resumeParked} delivers it again. */
  park(message: ActorMessage): boolean {
    const { identity } = message.origin;
    if (typeof identity !== 'object' || identity.after === undefined) return false;
    this.parked ??= new ParkedRequests(this.actor.host.world.clock);
    return this.parked.park(message, this.actor.cache.outcomes);
  }

  /** Call it when a duplicate has been answered or has joined its first copy. The next event may wait for it. */
  skip({ origin: { type, identity } }: ActorMessage): void {
    if (type !== 'request' || typeof identity !== 'object' || !identity.isRetry) return;
    if (hasOutcome(this.actor.cache.outcomes, identity)) return;
    this.parked ??= new ParkedRequests(this.actor.host.world.clock);
    this.parked.skip(identity);
  }

  get hasParked(): boolean {
    return !!this.parked?.size;
  }

  resumeParked(): void {
    for (const message of this.parked?.takeReady(this.actor.cache.outcomes) ?? [])
      this.actor.deliver(message);
  }

  /** Precedes {@link earlierReply}. Returns a promise only if it needs the store. Errors: `UNAVAILABLE`. */
  prepare(message: ActorMessage): Promise<void> | undefined {
    return hasKey(message.origin) || this.book || this.actor.cache.outcomes?.receipts
      ? this.receipts.prepare(message)
      : undefined;
  }

  /** Undefined if the request is new; `joined` if it waits for its first copy. Errors: those of {@link Ledger.find}. */
  earlierReply(message: ActorMessage): Earlier | Promise<Earlier> {
    const { decider } = this.actor;
    // A request can be pending for longer than the table remembers it.
    const pending = decider.pending && this.pendingFor(message);
    const refused =
      pending && refusalOfOtherRequest({ type: storedTypeOf(pending), digest: pending.digest }, message);
    if (refused) return refused;
    if (pending && decider.joins?.(message) !== false) {
      const join = (): Earlier => {
        this.join(message, pending.id);
        return 'joined';
      };
      return this.mayRerun(message) ? this.storeNumber(message).then(join) : join();
    }
    const reply = this.book && hasKey(message.origin) && this.book.earlierReply(message);
    if (reply)
      return this.actor.kind.behavior.keyRetention?.rerunFailed
        ? reply.then((found) => this.replyUnlessRerun(message, found))
        : reply;
    if (pending) return { ok: true, value: { kind: 'Reply' } };
    return this.replyToCopy(message);
  }

  /** See `ActorHandle.mayRerun`. */
  mayRerun(message: ActorMessage): boolean {
    const { origin } = message;
    const { kind, cache } = this.actor;
    if (!kind.behavior.keyRetention?.rerunFailed || termOfKey(message) !== 'lasting') return false;
    return typeof origin.identity === 'object' && !stopsCopies(cache.outcomes, origin.identity);
  }

  private async replyUnlessRerun(message: ActorMessage, found: ActorReply | undefined): Promise<Earlier> {
    // Another repeat has replaced the exception first, and has failed too.
    if (found?.ok === false && message.replaces && this.mayRerun(message)) await this.storeNumber(message);
    return found ?? this.replyToCopy(message);
  }

  /** For a repeat that gets the outcome of another request's run. Errors: those of a commit. */
  private storeNumber({ origin, id }: ActorMessage): Promise<void> {
    const { host } = this.actor;
    const { stamp, until } = requestEntry(origin.identity, id, host.world.clock.now());
    return this.actor.write(() => this.commitTable(host.nextId(), { stamp, until }));
  }

  private replyToCopy(message: ActorMessage): ActorReply | Promise<ActorReply> | undefined {
    const duplicate = this.findEarlier(message);
    return duplicate && repeatedReply(this.actor, message, duplicate);
  }

  private pendingFor(message: ActorMessage): PendingRequest | undefined {
    return this.actor.decider.pending?.().find((request) => isCopyOf(request, message));
  }

  /** Holds the sender until the pending request with this ID has its outcome. */
  join(message: ActorMessage, id: string): void {
    this.joined ??= new JoinedRequests(this.actor.host.world.clock);
    this.joined.add(message, id);
    if (this.actor.closed) this.release('closed');
  }

  /** Call it once the completions are committed. */
  complete(completions: readonly Completion[]): void {
    for (const completion of completions) this.joined?.complete(completion);
  }

  /** Answers the senders whose requests are no longer pending here. After a load, another host may have the outcome. */
  release(after: 'committed' | 'loaded' | 'closed'): void {
    if (!this.joined) return;
    const pending = after === 'closed' ? [] : (this.actor.decider.pending?.() ?? []);
    this.joined.keepOnly(pending, after === 'committed' ? unfinishedReply : retryReply);
  }

  /** True if the request is no duplicate, and the table has room for it. */
  isNew(message: ActorMessage): boolean {
    if ((hasKey(message.origin) && this.receipts.mayHave(message)) || this.pendingFor(message)) return false;
    try {
      return !this.findEarlier(message);
    } catch {
      return false;
    }
  }

  private findEarlier(message: ActorMessage): Duplicate | undefined {
    const { origin, id } = message;
    const { key, cache, host } = this.actor;
    const { revision, outcomes, current } = cache;
    const lookup = { message, key, revision, nowMs: host.world.clock.now(), commits: current?.record.actor };
    // Its reader must first go back to the messages that the store has lost, which this one would overtake.
    if (origin.type === 'stream' && origin.identity.since < host.view.epoch)
      throw staleStamp(key, host.view.epoch);
    if (origin.type === 'outbox') acksIn(message, host.view.epoch);
    try {
      const duplicate = ledgerOf(origin).find(outcomes, origin.identity, lookup);
      if (duplicate) return duplicate;
    } catch (error) {
      const forgotten = origin.type === 'request' ? staleStampRevision(error) : undefined;
      if (forgotten === undefined) throw error;
      throw withStampAge(error as TroupeError, host.revisionAges.ageMs(forgotten), lookup.nowMs);
    }
    // Later events may have followed a skipped number, so it cannot be applied after its key has expired.
    const wasSkipped = typeof origin.identity === 'object' && this.parked?.isSkipped(origin.identity);
    if (wasSkipped || (isFirstAttempt(origin.identity) && unstoredByHost.get(host)?.has(id)))
      throw new TroupeError('TIMEOUT', `this request to "${key}" was answered already`);
    if (this.mayRepeatFormerRefusal(message)) throw staleStamp(key, revision);
    if (this.book && hasKey(origin)) this.book.checkRoom(message);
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
    if (result.outcome) return this.entryOfOutcome(message, result.outcome);
    const { origin, event } = message;
    const others = result.completes?.flatMap((completion) => this.entriesOf(completion));
    if (!origin.identity && !verbOf(event) && !this.actor.kind.behavior.storesResult?.(message))
      return others && { others };
    const nowMs = this.actor.host.world.clock.now();
    let entry = ledgerOf(origin).entry(origin.identity, message, result.isPending ? {} : result, nowMs);
    if (entry.key && hasKey(origin)) entry = this.receipts.entryWith(entry, message, result);
    if (others || result.isPending) entry = { ...entry, others, isPending: result.isPending || undefined };
    return origin.type === 'outbox' ? this.withAcks(entry, message) : entry;
  }

  private entryOfOutcome(message: ActorMessage, result: Completion['result']): CurrentRequest | undefined {
    const request = pendingRequestOf(message, true);
    // The entry of a delivery holds its result, and a sender without a stamp or a key cannot ask for it again.
    if (request.isFromOutbox || !(request.stamp || request.hasKey))
      return this.entryFor(message, 'error' in result ? { refusal: statusOf(result.error) } : result);
    return { others: this.entriesOf({ request, result }) };
  }

  private withAcks(entry: CurrentRequest, message: ActorMessage): CurrentRequest {
    const acks = acksIn(message);
    if (!acks) return entry;
    const { cache, host } = this.actor;
    let { delivery, others } = entry;
    if (delivery && message.from && host.readsAllKinds)
      delivery = [delivery[0], named(cache.outcomes?.deliveries, delivery[1], message.from)];
    if (acks.length > 0) others = [...ackEntries(acks), ...(others ?? [])];
    return { ...entry, delivery, others };
  }

  private entriesOf(completion: Completion): GroupedRequest[] {
    const { request } = completion;
    const entry = completedEntry(completion, this.actor.cache.outcomes, this.actor.host.world.clock.now());
    if (request.hasKey || request.name !== undefined) return this.receipts.completionWith(entry, completion);
    return request.stamp ? [entry] : [];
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
    if (isStored) return asFinal(refusal);
    if (message.origin.type !== 'outbox' || !this.isReadOnly(message)) return refusal;
    // An outbox repeats a message until its outcome is final. No copy of this one can change anything.
    const { code, cause, details } = refusal;
    return asFinal(
      new TroupeError(code, refusal.message, { cause, details: { ...details, [UNSTORED]: true } }),
    );
  }

  private isReadOnly(message: ActorMessage): boolean {
    return this.actor.kind.behavior.isReadOnly?.(message) === true;
  }

  /** For a request that succeeded without changing anything. Errors: those of a commit. */
  async recordUnchanged(message: ActorMessage, decision: Decision): Promise<void> {
    await this.commitOutcome(message, decision);
  }

  /** Commits only the outcome, if the request may have duplicates. The object and its revision do not change. */
  private async commitOutcome(message: ActorMessage, result: Result): Promise<boolean> {
    const { cache, host } = this.actor;
    // Without a commit, only a quorum read can prove that this host is not on the minority side of a partition.
    if (this.isReadOnly(message)) {
      await cache.confirm();
      return false;
    }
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
    await this.commitTable(message.id, entry);
    return true;
  }

  /** Commits the remembered replies. Never rejects, since a repeat can still find its reply in history. */
  async storeRemembered(): Promise<void> {
    const { actor, receipts } = this;
    if (!actor.cache.isLoaded || actor.closed) return;
    try {
      await receipts.prepare();
      if (receipts.hasUnstored) await actor.write(() => this.commitTable(actor.host.nextId()));
    } catch (error) {
      actor.host.world.trace.log('debug', 'failed to store a reply', {
        key: actor.key,
        message: String(error),
      });
    }
    actor.cache.invalidateIfStale();
  }

  private async commitTable(id: string, entry?: CurrentRequest): Promise<void> {
    const { cache } = this.actor;
    const request = { ...entry, isOutcomeOnly: true } as const;
    const record = cache.current && cache.versioned(stamped(cache.current.record, { id }));
    this.actor.stored(
      record,
      await (record ? cache.store(record, request) : cache.remove(id, undefined, request)),
    );
  }
}

function isFirstAttempt(identity: Identity | undefined): boolean {
  return typeof identity === 'object' && !identity.isRetry;
}
