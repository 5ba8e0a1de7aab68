// An activation is one actor in the memory of one host. It processes one message at a time, in five steps:
//
//   load     read the record from the stream's leader, unless it is in memory
//   decide   compute the next state and its effects, without I/O (decide.ts, step.ts)
//   commit   write the record with a compare-and-set on its revision
//   reply    answer the sender, so an acknowledged change is always stored
//   perform  run the effects, only after the commit
//
// Correctness depends on the commit alone. Leases assign actors to hosts, but a lease can be wrong for a moment, so two
// hosts may both have an activation. Only one can win the compare-and-set. The other gets STALE_REVISION, discards its
// cached record and loads it again. Because effects follow the commit, a decision that lost is never visible. If the
// reply to a write is lost, commit.ts resolves its outcome before the next decision.
//
// The events that wait for a user's actor can share one commit (commit-group.ts).
//
// A request can arrive more than once. Its commit records it in the outcome table (store/outcomes.ts), and a duplicate
// gets the first reply again. Once a request has been retried, even a rejection is committed, so that the other copy
// cannot be applied afterwards.
//
// The host that committed a record may have crashed before its effects, so loading an unsettled one repeats them.
// Each carries the record's revision as a fence, so receivers can reject late messages from a former owner.
//
// An exception from the machine is a fault: the state is kept, and failed-steps.ts decides what follows.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { asFinal, isRefusal } from '../../../messaging/outcome.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { DEADLINE, type Decision, factEffect, type LoadedRecord } from '../../machines/decisions/decide.ts';
import { eventsDueBefore } from '../../machines/decisions/decide-durable.ts';
import { MachineWork } from '../../machines/invocations/machine-work.ts';
import { isOutdated, UPGRADE } from '../../machines/lifecycle/release.ts';
import { Outbox } from '../../machines/outbox/outbox.ts';
import { decideOnCached } from '../../resources/as-resource.ts';
import { type ActorDefinition, redactError } from '../../resources/definition/definition.ts';
import { RECONCILE } from '../../resources/definition/observation.ts';
import { Reconciler } from '../../resources/reconcile/reconciler.ts';
import { withFacts } from '../facts/stored-facts.ts';
import { actorMovedError, commitFailedError, LostCommit } from '../messages/retry-errors.ts';
import { type ActorRecord, stateOf } from '../store/record.ts';
import { commitAttributes, messageSpan, withTrace } from '../telemetry/actor-spans.ts';
import type { ActivationHost, ActorKind } from './activation-host.ts';
import { CachedRecord } from './cached-record.ts';
import { type CommitGroup, type Decided, failGroup, gatherGroup, groupOfOne } from './commit-group.ts';
import { FailedSteps } from './failed-steps.ts';
import { Fences } from './fences.ts';
import { type ActorMessage, Mailbox } from './mailbox.ts';
import { replyOf } from './reply.ts';
import { awaitsOutcome, RequestDeduplicator } from './request-deduplicator.ts';

export class Activation {
  readonly id: ActorId;
  readonly key: string;
  readonly definition: ActorDefinition;
  /** Monotonic time of the last message. */
  usedAt: number;
  span: Span | undefined;
  /** The invocations of a user's machine. */
  readonly work: MachineWork | undefined;
  closed = false;
  readonly outbox: Outbox | undefined;
  /** The number of effects in flight. */
  private pendingEffects = 0;
  private readonly kind: ActorKind;
  private readonly host: ActivationHost;
  private readonly mailbox: Mailbox;
  private readonly failedSteps: FailedSteps;
  private readonly fences = new Fences();
  private readonly cache: CachedRecord;
  private readonly requests: RequestDeduplicator;
  private reconciler: Reconciler | undefined;
  private isProcessing = false;
  private wasLoaded = false;

  constructor(id: ActorId, kind: ActorKind, host: ActivationHost) {
    this.id = id;
    this.key = keyOf(id);
    this.definition = kind.definition;
    this.kind = kind;
    this.host = host;
    this.cache = new CachedRecord(id, this.key, kind.definition, host);
    this.requests = new RequestDeduplicator(this, this.cache, host);
    this.work = kind.definition.stepper && new MachineWork(this, host);
    this.outbox = kind.definition.isHosted ? new Outbox(this, host, kind.counts) : undefined;
    this.mailbox = new Mailbox(kind.limits.mailbox);
    this.failedSteps = new FailedSteps(this, kind, this.cache, host);
    this.usedAt = host.world.clock.monotonic();
  }

  /** True if no message is queued or being processed and no effect is in flight. */
  get idle(): boolean {
    return !this.isProcessing && this.mailbox.depth === 0 && this.pendingEffects === 0;
  }

  /** True if the cached record is in a settled state, or if no record is cached. */
  get settled(): boolean {
    return !this.work?.isRunning && (this.cache.current?.record.actor.settled ?? true);
  }

  get workload(): { mailbox: number; effects: number; failures: number } {
    return { mailbox: this.mailbox.depth, effects: this.pendingEffects, failures: this.failedSteps.recent };
  }

  /** Counts an effect as in flight until the returned function is called. */
  begin(): () => void {
    this.pendingEffects += 1;
    return () => {
      this.pendingEffects -= 1;
      if (this.idle) this.host.onIdle(this);
    };
  }

  deliver(message: ActorMessage): void {
    if (this.closed) {
      message.answer({ ok: false, error: actorMovedError(this.key) });
      return;
    }
    this.usedAt = this.host.world.clock.monotonic();
    const logged = this.host.inspector.log?.received(this.key, message, this.cache);
    if (this.mailbox.push(logged ?? message) && !this.isProcessing) void this.drainMailbox();
  }

  /** Reports a revision of this record from the view. A higher one than the cached one means another host wrote it. */
  observeRevision(revision: number): void {
    this.cache.observeRevision(revision);
    if (!this.isProcessing) this.cache.invalidateIfStale();
  }

  /** Deactivates. Queued messages fail with UNAVAILABLE, so that their senders retry with the new owner. */
  close(): void {
    this.closed = true;
    this.failedSteps.close();
    this.work?.close();
    for (const message of this.mailbox.takeAll())
      message.answer({ ok: false, error: actorMovedError(this.key) });
  }

  private async drainMailbox(): Promise<void> {
    this.isProcessing = true;
    for (let message = this.mailbox.shift(); message; message = this.mailbox.shift()) {
      this.kind.counts.messages += 1;
      const span = this.startSpan(message);
      try {
        await this.process(message);
      } catch (error) {
        span?.fail(error);
        if (!(error instanceof TroupeError)) {
          this.cache.invalidate();
          const fault = redactError(this.definition, error);
          const fields = { key: this.key, event: message.event.type, message: String(fault) };
          this.host.world.trace.log('error', 'message failed', fields);
        }
        message.answer({ ok: false, error: asTroupeError(error) });
      }
      span?.end();
      this.requests.resumeParked();
      this.cache.invalidateIfStale();
    }
    this.isProcessing = false;
    if (this.idle) this.host.onIdle(this);
  }

  startSpan(message: ActorMessage): Span | undefined {
    this.span = messageSpan(this.host.world, this.id, message);
    return this.span;
  }

  private async process(message: ActorMessage): Promise<void> {
    // Not retry(): a message is decided again after a lost compare-and-set, and also without an error or a limit.
    for (let attempt = 1; ; attempt += 1) {
      this.checkProcessable(message);
      const isPresumed = !this.cache.isLoaded && attempt === 1 && this.cache.presumeAbsent(message);
      if (!this.cache.isLoaded) await this.load(attempt === 1);
      try {
        if (this.definition.isHosted && !(await this.attemptDueEvents(message))) continue;
        if (await this.attempt(message, attempt === 1)) return;
      } catch (error) {
        if (!(error instanceof LostCommit)) throw error;
        this.kind.counts.conflicts += 1;
        if (attempt >= this.host.limits.commitAttempts) throw commitFailedError(this.key, error.cause);
      } finally {
        // Only a commit confirms that the key was absent.
        if (isPresumed && !this.cache.current) this.cache.invalidate();
      }
    }
  }

  /** Commits the kernel's events that are due before a message. Returns false if the record must be loaded again. */
  private async attemptDueEvents(message: ActorMessage): Promise<boolean> {
    for (const event of eventsDueBefore(message, this.cache, this.definition, this.host.world.clock)) {
      try {
        if (!(await this.attempt({ event, id: this.host.nextId(), answer: () => {} }))) return false;
        if (event.type === UPGRADE) await this.load(true);
      } catch (error) {
        if (!hasCode(error, 'STEP_FAILED')) throw error;
      }
    }
    return true;
  }

  /** Answers the message from the loaded record. Returns false if its step failed and is to be retried. */
  private async attempt(received: ActorMessage, mayGroup = false): Promise<boolean> {
    const { cache, requests } = this;
    const earlier = requests.earlierReply(received);
    if (earlier) {
      received.answer(await earlier);
      return true;
    }
    if (requests.park(received)) return true;
    let message = received;
    let decision: Decision;
    try {
      this.fences.check(message, cache.current?.record);
      if (message.event.type === RECONCILE) {
        this.reconciler ??= new Reconciler(this, this.host);
        message = this.reconciler.observe(message, cache.current, this.host.world.clock.now());
      }
      const decided = decideOnCached(this, this.kind, cache, this.host, message);
      decision = decided instanceof Promise ? await decided : decided;
    } catch (thrown) {
      const error = thrown instanceof TroupeError ? thrown : await this.failedSteps.handle(message, thrown);
      if (!error) return false;
      throw isRefusal(error) && awaitsOutcome(message)
        ? await this.write(() => requests.recordRefusal(message, error))
        : error;
    }
    if (decision.record) await this.commit({ message, decision, span: this.span }, mayGroup);
    else {
      if (awaitsOutcome(message)) await this.write(() => requests.recordUnchanged(message, decision));
      this.answerUnchanged(message, decision);
    }
    return true;
  }

  /** Throws if this host no longer owns the actor or the message has expired. */
  private checkProcessable(message: ActorMessage): void {
    if (this.closed || !this.host.owns(this.id)) throw actorMovedError(this.key);
    if (message.untilMs !== undefined && message.untilMs < this.host.world.clock.monotonic()) {
      throw new TroupeError('TIMEOUT', `the request to "${this.key}" expired before it was processed`);
    }
  }

  /** Reads the record and resumes the effects of an unsettled one, since its previous host may have crashed. */
  private async load(resume: boolean): Promise<void> {
    const known = this.cache.revision;
    const revision = await this.cache.load();
    const record = this.cache.current?.record;
    this.host.committed(this, record, revision);
    // No handover has run the effects of a quarantined actor. Those of an outdated one wait for its upgrade.
    this.wasLoaded ||= record?.actor.quarantine !== undefined;
    if (record && isOutdated(record, this.definition)) return;
    const wereAborted = this.work?.loaded(this.cache.current, revision !== known);
    if (!record) return;
    const isHandedOver = !this.wasLoaded && !this.host.mustResumeEffects(this.id);
    this.wasLoaded = true;
    if ((resume && !isHandedOver) || wereAborted) this.resumeEffects(record, revision);
  }

  private async commit(first: Decided, mayGroup: boolean): Promise<void> {
    const { kind, cache, host, requests, mailbox, fences } = this;
    const group = mayGroup
      ? gatherGroup(first, { actor: this, kind, host, mailbox, cache, requests, fences })
      : groupOfOne(first, requests);
    const { message, decision, span } = group.last;
    const record = decision.record!;
    this.span = span;
    let revision: number;
    try {
      revision = await this.write(() =>
        decision.remove
          ? cache.remove(message.id, record.actor.user, group.request)
          : cache.store(withTrace(withFacts(record, decision, host.view), span), group.request),
      );
    } catch (error) {
      this.span = first.span;
      for (const listener of decision.afterCommit ?? [])
        listener(hasCode(error, 'TIMEOUT') ? 'unsure' : undefined);
      throw failGroup(group, mailbox, error);
    }
    this.applyCommitted(group, revision);
  }

  /** Sends a write. Invalidates the cached record if the write fails, since it may then be stale. */
  async write<T>(send: () => Promise<T>): Promise<T> {
    try {
      // Loading and admission take time: this host may have been paused meanwhile.
      if (this.closed || !this.host.owns(this.id)) throw actorMovedError(this.key);
      return await send();
    } catch (error) {
      this.cache.invalidate();
      throw hasCode(error, 'STALE_REVISION') ? new LostCommit(error.message, { cause: error }) : error;
    }
  }

  private applyCommitted({ members, last: { decision } }: CommitGroup, revision: number): void {
    this.cache.set(decision.remove ? undefined : decision.record, revision);
    if (decision.remove) this.fences.clear();
    this.kind.counts.commits += 1;
    this.kind.counts.messages += members.length - 1;
    this.host.committed(this, this.cache.current?.record, revision);
    if (decision.afterCommit) for (const listener of decision.afterCommit) listener(revision);
    for (const member of members) {
      member.span?.set(commitAttributes(this.cache.current?.record, revision));
      if ('refusal' in member) member.message.answer({ ok: false, error: asFinal(member.refusal) });
      else this.answerCommitted(member, revision);
      if (member !== members[0]) member.span?.end();
    }
  }

  /** The waiting sender gets its reply first. The effects start before the next message is processed. */
  private answerCommitted({ message, decision }: Decided, revision: number): void {
    const { record } = decision;
    message.answer(replyOf(decision, this.cache.current, revision));
    if (!record) return;
    const effects = decision.fact ? [factEffect(decision.fact), ...decision.effects] : decision.effects;
    if (effects.length === 0 && !this.work) return;
    const perform = () => this.perform(effects, { record, revision }, true);
    queueMicrotask(this.work?.afterCommit({ record, revision }, decision.remove, perform) ?? perform);
  }

  private perform(
    effects: Decision['effects'],
    { record, revision }: LoadedRecord,
    isCommitted: boolean,
  ): void {
    for (const effect of effects) {
      if (this.work?.perform(effect)) continue;
      const work = this.host.effectRunner.perform(this, effect, record, revision);
      this.reconciler?.track(effect, work, isCommitted);
    }
  }

  private answerUnchanged(message: ActorMessage, decision: Decision): void {
    const { current: now } = this.cache;
    // The deadline is not due or no longer exists, so correct the deadline index.
    if (now && message.event.type === DEADLINE) this.host.committed(this, now.record, now.revision);
    if (now) this.perform(decision.effects, now, false);
    message.answer(replyOf(decision, now));
  }

  private resumeEffects(record: ActorRecord, revision: number): void {
    if (record.actor.settled || record.actor.quarantine) return;
    this.perform(
      this.kind.stepper.resume(stateOf(record, this.definition)).effects,
      { record, revision },
      true,
    );
  }
}
