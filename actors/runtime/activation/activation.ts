// An activation is one actor in the memory of one host. It processes one message at a time, in five steps:
//
//   load     read the record from the stream's leader, unless it is in memory
//   decide   compute the next record and its effects, without I/O (the kind's Behavior)
//   commit   stamp the record with the message, and write it with a compare-and-set on its revision
//   reply    answer the sender, so an acknowledged change is always stored
//   perform  run the effects, only after the commit
//
// Correctness depends on the commit alone. Leases assign actors to hosts, but a lease can be wrong for a moment, so two
// hosts may both have an activation. Only one can win the compare-and-set. The other gets STALE_REVISION, discards its
// cached record and loads it again. Because effects follow the commit, a decision that lost is never visible. If the
// reply to a write is lost, commit.ts resolves its outcome before the next decision.
//
// While the host is unsure of its lease, the activation waits before each message and each commit. It loses nothing,
// and is closed only if another host has taken the shard.
//
// Waiting messages can share one commit (commit-group.ts).
//
// A request can arrive more than once. Its commit records it in the outcome table (ledger/), and a duplicate gets the
// first reply again. Once a request has been retried, even a rejection is committed, so that the other copy cannot be
// applied afterwards. A decision can also leave its request pending, and a later commit then stores the outcome.
//
// The host that committed a record may have crashed before its effects, so loading an unsettled one repeats them.
// Each carries the record's revision as a fence, so receivers can reject late messages from a former owner.
//
// An exception from the behavior is a fault: the record is kept, and failed-steps.ts decides what follows.

import { asTroupeError, HEADER, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf, shardOf } from '../../../messaging/identity.ts';
import { asFinal, isRefusal } from '../../../messaging/outcome.ts';
import { outsideRepeated } from '../../../messaging/system/repeated-work.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Behavior, Decider, Decision } from '../behavior.ts';
import { ANNOUNCE } from '../facts/facts.ts';
import { withFacts } from '../facts/stored-facts.ts';
import { type PendingRequest, pendingRequestOf } from '../ledger/pending.ts';
import type { RememberedReply } from '../ledger/receipts.ts';
import {
  type ActorEvent,
  type ActorMessage,
  type ActorReply,
  actorMovedError,
  commitFailedError,
  expiredError,
  hostMessage,
  isAwaited,
  UPGRADE,
  WAKE,
} from '../message.ts';
import type { ActorRecord, CommittedFact, LoadedRecord } from '../store/record/record.ts';
import { commitAttributes, messageSpan } from '../telemetry/actor-spans.ts';
import type { ActivationHost, ActorKind } from './activation-host.ts';
import { CachedRecord } from './cached-record.ts';
import {
  type CommitGroup,
  type Decided,
  failGroup,
  type GroupingActor,
  groupOf,
  LostCommit,
  type Member,
} from './commit-group.ts';
import { FailedSteps, redactError } from './failed-steps.ts';
import { Fences } from './fences.ts';
import { completedReply } from './joined-requests.ts';
import { Mailbox } from './mailbox.ts';
import { RequestDeduplicator } from './request-deduplicator.ts';
import { stamped } from './stamp.ts';

export class Activation implements GroupingActor {
  readonly id: ActorId;
  readonly key: string;
  /** @internal */
  readonly shard: number;
  readonly kind: ActorKind;
  readonly decider: Decider;
  /** Monotonic time of the last message. */
  usedAt: number;
  span: Span | undefined;
  closed = false;
  /** The number of effects in flight. */
  private pendingEffects = 0;
  private readonly behavior: Behavior;
  readonly host: ActivationHost;
  readonly mailbox: Mailbox;
  private readonly failedSteps: FailedSteps;
  readonly cache: CachedRecord;
  readonly requests: RequestDeduplicator;
  private fences: Fences | undefined;
  private isProcessing = false;
  /** A remembered reply must outlast this activation, so it gets a commit of its own once the mailbox is empty. */
  private hasRemembered = false;
  private wasLoaded = false;

  constructor(id: ActorId, kind: ActorKind, host: ActivationHost) {
    this.id = id;
    this.key = keyOf(id);
    this.shard = shardOf(id, host.limits.shards);
    this.kind = kind;
    this.behavior = kind.behavior;
    this.host = host;
    this.cache = new CachedRecord(id, this.key, kind.behavior.codec ?? {}, host);
    this.requests = new RequestDeduplicator(this);
    this.mailbox = new Mailbox(kind.limits.mailbox);
    this.failedSteps = new FailedSteps(this);
    this.decider = kind.behavior.attach(this);
    this.usedAt = host.world.clock.monotonic();
  }

  get current(): LoadedRecord | undefined {
    return this.cache.current;
  }

  /** True if no message is queued or being processed and no effect is in flight. */
  get idle(): boolean {
    return !this.isProcessing && this.mailbox.depth === 0 && this.pendingEffects === 0;
  }

  /** True if the cached record is in a settled state, or if no record is cached. */
  get settled(): boolean {
    return !this.decider.work?.isRunning && (this.current?.record.actor.settled ?? true);
  }

  get workload(): { mailbox: number; effects: number; failures: number } {
    return { mailbox: this.mailbox.depth, effects: this.pendingEffects, failures: this.failedSteps.recent };
  }

  begin(): () => void {
    this.pendingEffects += 1;
    return () => {
      this.pendingEffects -= 1;
      if (this.idle) this.host.onIdle(this);
    };
  }

  versioned(record: ActorRecord): ActorRecord {
    return this.cache.versioned(record);
  }

  bytesOf(object: unknown): number {
    return Buffer.byteLength(this.cache.encodeDecided(object));
  }

  pendingRequest(message: ActorMessage, name?: string): PendingRequest {
    return pendingRequestOf(message, this.decider.joins?.(message) !== false, name);
  }

  mayRerun(message: ActorMessage): boolean {
    return this.requests.mayRerun(message);
  }

  outcomeOf(name: string, type: string): Promise<ActorReply | undefined> {
    return this.requests.receipts.outcomeOf(name, type);
  }

  remember(name: string, type: string, reply: RememberedReply): void {
    if (!this.requests.receipts.remember(name, type, reply) || reply.term === 'brief') return;
    this.hasRemembered = true;
    if (!this.isProcessing) void outsideRepeated(() => this.drainMailbox());
  }

  deliver(given: ActorMessage): void {
    const message = this.requests.withDigest(given);
    // A paused shard may have a new owner, so a full mailbox proves nothing about the message.
    if (this.closed || (!this.mailbox.hasRoomFor(message) && this.isPaused)) {
      message.answer({ ok: false, error: actorMovedError(this.key) });
      return;
    }
    this.usedAt = this.host.world.clock.monotonic();
    const logged = this.host.messageLog?.received(this.key, message, this);
    const received = this.decider.receive?.(logged ?? message) ?? logged ?? message;
    const queued = received.options?.acks ? this.requests.withDeliveryHeader(received) : received;
    if (this.mailbox.push(queued) && !this.isProcessing) void outsideRepeated(() => this.drainMailbox());
  }

  deliverNext(...messages: ActorMessage[]): void {
    if (this.isProcessing && !this.closed) this.mailbox.putBack(messages);
    else for (const message of messages) this.deliver(message);
  }

  deadLetter(
    to: ActorId,
    { event, id, from }: Pick<ActorMessage, 'event' | 'id' | 'from'>,
    error: TroupeError,
  ): void {
    this.kind.counts.deadLetters += 1;
    const shown = this.behavior.isConfidential ? { type: event.type } : event;
    this.host.facts.deadLetter(to, { event: shown, id, from, reason: statusOf(error) });
  }

  /** Reports a revision of this record from the view. A higher one than the cached one means another host wrote it. */
  observeRevision(revision: number): void {
    this.cache.observeRevision(revision);
    if (!this.isProcessing) this.cache.invalidateIfStale();
  }

  /** Checks the cached record against the store before the next message. */
  doubt(): void {
    this.cache.isInDoubt = this.cache.isLoaded;
  }

  /**
   * Continues after a pause. If another host may have served the actor meanwhile, it may also have answered copies of
   * the queued requests, so their senders must retry.
   */
  resume(mayHaveMoved: boolean): void {
    this.doubt();
    if (mayHaveMoved) {
      for (const message of this.mailbox.takeAll()) {
        if (isAwaited(message.origin)) message.answer({ ok: false, error: actorMovedError(this.key) });
        else this.mailbox.putBack([message], this.mailbox.depth);
      }
    }
    // A commit that failed as the pause began has left its effects undone.
    if (!this.cache.isLoaded) this.deliver(hostMessage(this.host.nextId(), { type: WAKE }));
  }

  /** Deactivates. Queued messages fail with UNAVAILABLE, so that their senders retry with the new owner. */
  close(): void {
    this.closed = true;
    this.failedSteps.close();
    this.requests.close();
    this.decider.work?.close();
    for (const message of this.mailbox.takeAll())
      message.answer({ ok: false, error: actorMovedError(this.key) });
  }

  private async drainMailbox(): Promise<void> {
    this.isProcessing = true;
    while (this.mailbox.depth > 0 || this.hasRemembered) {
      if (this.isPaused) {
        await this.host.untilResumed(this.id);
        continue;
      }
      if (this.cache.isInDoubt) {
        await this.cache.verify();
        continue;
      }
      const message = this.mailbox.shift();
      if (!message) {
        this.hasRemembered = false;
        await this.requests.storeRemembered();
        continue;
      }
      this.kind.counts.messages += 1;
      const span = this.startSpan(message);
      try {
        await this.process(message);
      } catch (error) {
        span?.fail(error);
        if (!(error instanceof TroupeError)) {
          this.cache.invalidate();
          const fault = redactError(this.behavior, error);
          const fields = { key: this.key, event: message.event.type, message: String(fault) };
          this.host.world.trace.log('error', 'message failed', fields);
        }
        if (this.decider.fail) this.decider.fail(message, asTroupeError(error));
        else message.answer({ ok: false, error: asTroupeError(error) });
      }
      span?.end();
      this.cache.forgetDecided();
      this.requests.resumeParked();
      this.cache.invalidateIfStale();
    }
    this.isProcessing = false;
    if (this.idle) this.host.onIdle(this);
  }

  private startSpan(message: ActorMessage): Span | undefined {
    const { tracer } = this.host.world;
    this.span = tracer && messageSpan(tracer, this.behavior.name, this.id, message);
    return this.span;
  }

  private async process(message: ActorMessage): Promise<void> {
    const { cache, behavior } = this;
    // Not retry(): a message is decided again after a lost compare-and-set, and also without an error or a limit.
    for (let attempt = 1; ; attempt += 1) {
      // The first attempt starts in the turn in which the shard was found not to be paused.
      if (attempt > 1) while (this.isPaused) await this.host.untilResumed(this.id);
      this.checkOwnership();
      if (this.isExpired(message)) throw expiredError(this.key);
      const isPresumed =
        !cache.isLoaded && attempt === 1 && behavior.mayPresumeAbsent?.(message) && cache.presumeAbsent();
      if (!cache.isLoaded) await this.load(attempt === 1);
      try {
        if (behavior.dueBefore && !(await this.attemptDueEvents(message))) continue;
        if (await this.attempt(message, attempt === 1)) return;
      } catch (error) {
        if (!(error instanceof LostCommit)) throw error;
        this.kind.counts.conflicts += 1;
        if (attempt >= this.host.limits.commitAttempts) throw commitFailedError(this.key, error.cause);
      } finally {
        // Only a commit confirms that the key was absent.
        if (isPresumed && !cache.current) cache.invalidate();
      }
    }
  }

  private get isPaused(): boolean {
    return !this.closed && this.host.untilResumed(this.id) !== undefined;
  }

  /** Call it in the turn in which the shard was found not to be paused. */
  private checkOwnership(): void {
    if (this.closed || !this.host.hasShard(this.behavior.shardGroup, this.shard))
      throw actorMovedError(this.key);
  }

  isExpired({ untilMs }: ActorMessage): boolean {
    return untilMs !== undefined && untilMs < this.host.world.clock.monotonic();
  }

  /** Reads the record and resumes the effects of an unsettled one, since its previous host may have crashed. */
  private async load(resume: boolean): Promise<void> {
    const known = this.cache.revision;
    const revision = await this.cache.load();
    const { current } = this;
    this.observe(current?.record, revision);
    this.requests.release('loaded');
    // No handover has run the effects of a quarantined actor. Those of an outdated one wait for its upgrade.
    this.wasLoaded ||= current?.record.actor.quarantine !== undefined;
    if (current && this.behavior.release?.isOutdated(current.record)) return;
    const wereAborted = this.decider.work?.loaded(current, revision !== known);
    if (!current) return;
    const isHandedOver = !this.wasLoaded && !this.host.mustResumeEffects(this.id);
    this.wasLoaded = true;
    const { settled, quarantine } = current.record.actor;
    if (((resume && !isHandedOver) || wereAborted) && !settled && !quarantine)
      this.perform(this.behavior.effectsToResume?.(current.record) ?? [], current, true);
  }

  private dueBefore(message: ActorMessage): Iterable<ActorEvent> {
    return this.behavior.dueBefore?.(message, this) ?? [];
  }

  /** Commits the events that are due before a message. Returns false if the record must be loaded again. */
  private async attemptDueEvents(message: ActorMessage): Promise<boolean> {
    const { span } = this;
    for (const event of this.dueBefore(message)) {
      // The message has not caused it.
      this.span = undefined;
      try {
        if (!(await this.attempt(hostMessage(this.host.nextId(), event)))) return false;
        if (event.type === UPGRADE) await this.load(true);
      } catch (error) {
        if (!hasCode(error, 'STEP_FAILED')) throw error;
      } finally {
        this.span = span;
      }
    }
    return true;
  }

  /** Answers the message from the loaded record. Returns false if its step failed and is to be retried. */
  private async attempt(received: ActorMessage, mayGroup = false): Promise<boolean> {
    const { decider, requests } = this;
    // The refusal is not stored, since that would replace the erasure's tombstone.
    if (this.cache.erasedAt > 0 && this.precedesErasure(received))
      throw new TroupeError('GONE', `"${this.id.name}" has been erased, and so are its earlier dead letters`);
    const preparing = requests.prepare(received);
    if (preparing) await preparing;
    // The number of such a repeat can be stored, and its successors would then overtake its predecessor.
    if (requests.mayRerun(received) && requests.park(received)) return true;
    const found = requests.earlierReply(received);
    const earlier = found && found !== 'joined' ? await found : found;
    if (earlier) {
      if (earlier !== 'joined') received.answer(earlier);
      // A request with a `receipt` is delivered again, and its successors wait for that.
      if (earlier === 'joined' || !('receipt' in earlier)) requests.skip(received);
      return true;
    }
    if (requests.park(received)) return true;
    let message = received;
    let decision: Decision;
    try {
      this.checkFence(message);
      message = decider.prepare?.(message) ?? message;
      const decided = decider.decide(message);
      decision = this.withStamp(decided instanceof Promise ? await decided : decided, message);
    } catch (thrown) {
      const error = thrown instanceof TroupeError ? thrown : await this.failedSteps.handle(message, thrown);
      if (!error) return false;
      throw isRefusal(error) && isAwaited(message.origin)
        ? await this.write(() => requests.recordRefusal(message, error))
        : error;
    }
    if (decision.record) await this.commit({ message, decision, span: this.span }, mayGroup);
    else {
      if (isAwaited(message.origin)) await this.write(() => requests.recordUnchanged(message, decision));
      this.answerUnchanged(message, decision);
    }
    return true;
  }

  /** True for a redelivery, with the revision of its dead letter in `storedAt`, that would bring erased data back. */
  private precedesErasure({ options }: ActorMessage): boolean {
    return typeof options?.storedAt === 'number' && options.storedAt < this.cache.erasedAt;
  }

  private withStamp(decision: Decision, message: ActorMessage): Decision {
    if (!decision.record) return decision;
    return { ...decision, record: stamped(decision.record, message, this.cache.current?.record.actor) };
  }

  private checkFence({ from, fence }: ActorMessage): void {
    if (from === undefined || fence === undefined) return;
    this.fences ??= new Fences();
    this.fences.check(from, fence, this.current?.record);
  }

  private async commit(first: Decided, mayGroup: boolean): Promise<void> {
    const { cache } = this;
    const group = groupOf(this, first, mayGroup);
    const { message, decision, span } = group.last;
    this.span = span;
    let revision: number;
    try {
      revision = await this.write(() =>
        decision.remove
          ? cache.remove(message.id, decision.record!.actor.user, group.request)
          : cache.store(this.recordToStore(decision, span), group.request),
      );
    } catch (error) {
      this.span = first.span;
      for (const listener of decision.afterCommit ?? [])
        listener(hasCode(error, 'TIMEOUT') ? 'unsure' : undefined);
      throw failGroup(this, group, error);
    }
    this.applyCommitted(group, revision);
  }

  /** Adds the commit's facts, and its traceparent, with which any host can continue the trace. */
  private recordToStore(decision: Decision, span: Span | undefined): ActorRecord {
    const mayHaveFacts = decision.fact !== undefined || decision.effects.length > 0;
    const record = mayHaveFacts ? withFacts(decision.record!, decision, this.host.view) : decision.record!;
    const traceparent = span?.traceparent;
    if (record.actor.traceparent === traceparent) return record;
    return { object: record.object, actor: Object.assign({}, record.actor, { traceparent }) };
  }

  async write<T>(send: () => Promise<T>): Promise<T> {
    try {
      // Loading and admission take time: this host may have been paused meanwhile.
      while (this.isPaused) await this.host.untilResumed(this.id);
      this.checkOwnership();
      this.host.checkEpoch();
      return await send();
    } catch (error) {
      this.cache.writeFailed(error);
      throw hasCode(error, 'STALE_REVISION') ? new LostCommit(error.message, { cause: error }) : error;
    }
  }

  decideMember(message: ActorMessage): Member | undefined {
    for (const _ of this.dueBefore(message)) return undefined;
    if (this.cache.erasedAt > 0 && this.precedesErasure(message)) return undefined;
    const span = this.startSpan(message);
    try {
      this.checkFence(message);
      return { message, span, decision: this.withStamp(this.decider.decide(message) as Decision, message) };
    } catch (error) {
      // A decision has no side effects, so any other error recurs in the message's own turn, which handles it.
      return isRefusal(error) && error.code !== 'STEP_FAILED' ? { message, span, refusal: error } : undefined;
    }
  }

  private applyCommitted({ members, last: { decision } }: CommitGroup, revision: number): void {
    if (decision.remove) this.fences = undefined;
    this.kind.counts.commits += 1;
    this.kind.counts.messages += members.length - 1;
    this.stored(decision.remove ? undefined : decision.record, revision);
    if (decision.afterCommit) for (const listener of decision.afterCommit) listener(revision);
    for (const member of members) {
      member.span?.set(commitAttributes(this.current?.record, revision));
      if ('refusal' in member) {
        member.span?.fail(member.refusal);
        member.message.answer({ ok: false, error: asFinal(member.refusal) });
      } else this.answerCommitted(member, revision);
      if (member !== members[0]) member.span?.end();
    }
    if (this.decider.pending) this.requests.release('committed');
  }

  stored(record: ActorRecord | undefined, revision: number): void {
    this.cache.set(record, revision);
    this.observe(record, revision);
  }

  private observe(record: ActorRecord | undefined, revision: number): void {
    this.host.deadlines.set(this.key, record, revision);
    this.decider.work?.observe(record, revision);
    if (this.cache.outcomes?.deliveries?.senders) this.requests.recoverAcks();
  }

  /** The waiting sender gets its reply first. The effects start before the next message is processed. */
  private answerCommitted({ message, decision }: Decided, revision: number): void {
    const { record, fact, remove } = decision;
    const { work } = this.decider;
    if (decision.completes) this.requests.complete(decision.completes);
    if (decision.isPending) this.requests.join(message, message.id);
    else if (decision.outcome) message.answer(completedReply(decision.outcome));
    else message.answer(this.replyOf(message, decision, revision));
    if (!record) return;
    const effects = fact ? [{ type: ANNOUNCE, params: { fact } }, ...decision.effects] : decision.effects;
    const perform = () => this.perform(effects, { record, revision }, true);
    if (work) void Promise.resolve().then(() => work.committed({ record, revision }, remove, perform));
    else if (effects.length > 0) void Promise.resolve().then(perform);
  }

  private answerUnchanged(message: ActorMessage, decision: Decision): void {
    const { current } = this;
    // The deadline is not due or no longer exists, so correct the deadline index.
    if (current && message.origin.type === 'timer') this.observe(current.record, current.revision);
    if (current) this.perform(decision.effects, current, false);
    message.answer(this.replyOf(message, decision, current?.revision ?? 0));
  }

  /** `revision` is that of the record or, since a deletion leaves no record, of the commit. */
  private replyOf(
    { options }: ActorMessage,
    { object, value, headers }: Decision,
    revision: number,
  ): ActorReply {
    const version = this.current?.record.actor.objectRevision ?? revision;
    const shown = object && version > 0 ? this.behavior.present?.(object, version) : undefined;
    if (shown && options?.mustHandle)
      return { ok: true, value: shown, headers: { ...headers, [HEADER.revision]: `${revision}` } };
    return { ok: true, value: shown ?? object ?? value, headers };
  }

  private perform(effects: Decision['effects'], stored: LoadedRecord, isCommitted: boolean): void {
    for (const effect of effects) {
      if (effect.type === ANNOUNCE) {
        const fact = effect.params as CommittedFact;
        this.host.messageLog?.add('fact', this.key, '', fact.fact);
        this.host.facts.announce(this.id, this.behavior.name, fact, stored);
      } else this.decider.perform?.(effect, stored, isCommitted);
    }
  }
}
