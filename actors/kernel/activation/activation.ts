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
// A request can arrive more than once. Its commit records it in the outcome table (store/outcomes.ts), and a duplicate
// gets the first reply again. Once a request has been retried, even a rejection is committed, so that the other copy
// cannot be applied afterwards.
//
// Effects have no outbox. A state requests its effects on entry and again after its own named delay. They are also
// requested when an unsettled record is loaded, because the host that committed it may have crashed before it performed
// them. Every effect carries the record's revision as a fence, and receivers reject a lower one than they have seen, so
// late messages from a former owner have no effect.
//
// An exception from the machine is a fault: the state is kept, and supervision.ts chooses between retry and quarantine.

import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { isRefusal } from '../../../messaging/outcome.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { admitOnce } from '../admission/slow-results.ts';
import { checkObjectSize } from '../api/sizes.ts';
import type { VerbOutcome } from '../api/verbs.ts';
import { RECONCILE } from '../dispatch/observation.ts';
import { Reconciler } from '../dispatch/reconciler.ts';
import { withFacts } from '../events/fact-outbox.ts';
import { type ActorDefinition, tellable } from '../registry/definition.ts';
import { type ActorRecord, present, stateOf } from '../store/record.ts';
import { commitAttributes, messageSpan, withTrace } from '../telemetry/actor-spans.ts';
import type { ActivationHost, ActorKind } from './activation-host.ts';
import { announcement, DEADLINE, type Decision, decide, decideVerb, isVerb, type Loaded } from './decide.ts';
import { Fences } from './fences.ts';
import { HeldRecord } from './held-record.ts';
import { type Mail, Mailbox } from './mailbox.ts';
import { quarantined } from './quarantine.ts';
import { awaitsOutcome, Requests } from './requests.ts';
import { LostCommit, moved, unstored } from './retry-errors.ts';
import { Supervision } from './supervision.ts';

export class Activation {
  readonly id: ActorId;
  readonly key: string;
  readonly definition: ActorDefinition;
  /** Monotonic time of the last message. */
  usedAt: number;
  span: Span | undefined;
  /** The number of effects in flight. */
  private underWay = 0;
  private readonly kind: ActorKind;
  private readonly host: ActivationHost;
  private readonly mailbox: Mailbox;
  private readonly supervision: Supervision;
  private readonly fences = new Fences();
  private readonly held: HeldRecord;
  private readonly requests: Requests;
  private reconciler: Reconciler | undefined;
  private working = false;
  private wasLoaded = false;
  private closed = false;

  constructor(id: ActorId, kind: ActorKind, host: ActivationHost) {
    this.id = id;
    this.key = keyOf(id);
    this.definition = kind.definition;
    this.kind = kind;
    this.host = host;
    this.held = new HeldRecord(id, this.key, kind.definition, host);
    this.requests = new Requests(this, this.held, host);
    this.mailbox = new Mailbox(kind.limits.mailbox);
    this.supervision = new Supervision(kind.limits);
    this.usedAt = host.world.clock.monotonic();
  }

  /** True if no message is queued or being processed and no effect is in flight. */
  get idle(): boolean {
    return !this.working && this.mailbox.depth === 0 && this.underWay === 0;
  }

  /** True if the cached record is in a settled state, or if no record is cached. */
  get settled(): boolean {
    return this.held.now?.record.actor.settled ?? true;
  }

  get workload(): { mailbox: number; effects: number; failures: number } {
    const failures = this.supervision.recentFailures(this.host.world.clock.monotonic());
    return { mailbox: this.mailbox.depth, effects: this.underWay, failures };
  }

  /** Counts an effect as in flight until the returned function is called. */
  begin(): () => void {
    this.underWay += 1;
    return () => {
      this.underWay -= 1;
      if (this.idle) this.host.rested(this);
    };
  }

  deliver(mail: Mail): void {
    if (this.closed) {
      mail.answer({ ok: false, error: moved(this.key) });
      return;
    }
    this.usedAt = this.host.world.clock.monotonic();
    const logged = this.host.inspector.log?.received(this.key, mail, this.held);
    if (this.mailbox.push(logged ?? mail) && !this.working) void this.work();
  }

  /** Reports a revision of this record from the view. A higher one than the cached one means another host wrote it. */
  noticed(revision: number): void {
    this.held.noticed(revision);
    if (!this.working) this.held.forgetOld();
  }

  /** Deactivates. Queued messages fail with UNAVAILABLE, so that their senders retry with the new owner. */
  close(): void {
    this.closed = true;
    for (const mail of this.mailbox.empty()) mail.answer({ ok: false, error: moved(this.key) });
  }

  private async work(): Promise<void> {
    this.working = true;
    for (let mail = this.mailbox.shift(); mail; mail = this.mailbox.shift()) {
      this.kind.counts.messages += 1;
      this.span = messageSpan(this.host.world, this.id, mail);
      try {
        await this.process(mail);
      } catch (error) {
        this.span?.fail(error);
        if (!(error instanceof TroupeError)) {
          this.held.forget();
          const fault = tellable(this.definition, error);
          const fields = { key: this.key, event: mail.event.type, message: String(fault) };
          this.host.world.trace.log('error', 'message failed', fields);
        }
        mail.answer({ ok: false, error: asTroupeError(error) });
      }
      this.span?.end();
      this.held.forgetOld();
    }
    this.working = false;
    if (this.idle) this.host.rested(this);
  }

  /** Processes a message, and decides again each time its commit loses the compare-and-set. */
  private async process(mail: Mail): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      this.checkWanted(mail);
      const isPresumed = !this.held.isKnown && attempt === 1 && this.held.presumeAbsent(mail);
      if (!this.held.isKnown) await this.load(attempt === 1);
      try {
        if (await this.attempt(mail)) return;
      } catch (error) {
        if (!(error instanceof LostCommit)) throw error;
        this.kind.counts.conflicts += 1;
        if (attempt >= this.host.limits.commitAttempts) throw unstored(this.key, error.cause);
      } finally {
        // Only a commit confirms that the key was absent.
        if (isPresumed && !this.held.now) this.held.forget();
      }
    }
  }

  /** Answers the message from the loaded record. Returns false if its step failed and is to be retried. */
  private async attempt(received: Mail): Promise<boolean> {
    const { held, requests } = this;
    const earlier = requests.earlierReply(received);
    if (earlier) {
      received.answer(await earlier);
      return true;
    }
    let mail = received;
    let decision: Decision;
    try {
      this.fences.check(mail, held.now?.record);
      if (mail.event.type === RECONCILE) {
        this.reconciler ??= new Reconciler(this, this.host);
        mail = this.reconciler.observe(mail, held.now, this.host.world.clock.now());
      }
      decision = isVerb(mail.event)
        ? await admitOnce(this, mail, held.now, this.host, (outcome) => this.decide(mail, outcome))
        : this.decide(mail);
    } catch (error) {
      if (!(error instanceof TroupeError)) return !(await this.judge(mail, tellable(this.definition, error)));
      throw isRefusal(error) && awaitsOutcome(mail)
        ? await this.write(() => requests.refused(mail, error))
        : error;
    }
    if (decision.record) this.follow(mail, decision, await this.commit(mail, decision));
    else {
      if (awaitsOutcome(mail)) await this.write(() => requests.unchanged(mail, decision));
      this.answerUnchanged(mail, decision);
    }
    return true;
  }

  /** Throws if this host no longer owns the actor or the message has expired. */
  private checkWanted(mail: Mail): void {
    if (this.closed || !this.host.owns(this.id)) throw moved(this.key);
    if (mail.untilMs !== undefined && mail.untilMs < this.host.world.clock.monotonic()) {
      throw new TroupeError('TIMEOUT', `the request to "${this.key}" expired before it was processed`);
    }
  }

  /** `outcome` is the result of admission, for a write verb. */
  private decide(mail: Mail, outcome?: VerbOutcome): Decision {
    const { bus, clock } = this.host.world;
    const { id, definition, kind, held } = this;
    const context = { id, definition, stepper: kind.stepper, nowMs: clock.now() };
    const decision = outcome ? decideVerb(outcome, mail, held.now, context) : decide(mail, held.now, context);
    if (decision.object && mail.event.type !== 'object.delete') {
      checkObjectSize(id, this.held.now?.record.object, decision.object, bus.maxPayloadBytes);
    }
    const record = decision.record && held.versioned(decision.record);
    return record === decision.record ? decision : Object.assign({}, decision, { record });
  }

  /** Reads the record and resumes the effects of an unsettled one, since its previous host may have crashed. */
  private async load(resume: boolean): Promise<void> {
    const revision = await this.held.load();
    const record = this.held.now?.record;
    this.host.committed(this, record, revision);
    if (!record) return;
    const isAsked = !this.wasLoaded && !this.host.asksAgain(this.id);
    this.wasLoaded = true;
    if (resume && !isAsked) this.resumeEffects(record, revision);
  }

  private async commit(mail: Mail, decision: Decision): Promise<number> {
    const record = decision.record!;
    const request = this.requests.entryFor(mail, decision);
    try {
      return await this.write(() =>
        decision.remove
          ? this.held.remove(mail.id, record.actor.user, request)
          : this.held.store(withTrace(withFacts(record, decision, this.host.view), this.span), request),
      );
    } catch (error) {
      for (const listener of decision.afterCommit ?? [])
        listener(hasCode(error, 'TIMEOUT') ? 'unsure' : undefined);
      throw error;
    }
  }

  /** After a failed write, the record in memory may be out of date. */
  private async write<T>(send: () => Promise<T>): Promise<T> {
    try {
      // Loading and admission take time: this host may have been paused meanwhile.
      if (this.closed || !this.host.owns(this.id)) throw moved(this.key);
      return await send();
    } catch (error) {
      this.held.forget();
      throw hasCode(error, 'STALE_REVISION') ? new LostCommit(error.message, { cause: error }) : error;
    }
  }

  private follow(mail: Mail, decision: Decision, revision: number): void {
    const record = decision.record!;
    this.held.follow(decision.remove ? undefined : record, revision);
    if (decision.remove) this.fences.clear();
    this.kind.counts.commits += 1;
    this.span?.set(commitAttributes(this.held.now?.record, revision));
    this.host.committed(this, this.held.now?.record, revision);
    if (decision.afterCommit) for (const listener of decision.afterCommit) listener(revision);
    this.answer(mail, decision, revision);
    // The reply is sent first, because the sender is waiting. The effects start in the same turn, before the next
    // message is processed.
    const effects = decision.fact ? [announcement(decision.fact), ...decision.effects] : decision.effects;
    if (effects.length === 0) return;
    queueMicrotask(() => this.perform(effects, { record, revision }, true));
  }

  private perform(effects: Decision['effects'], { record, revision }: Loaded, isCommitted: boolean): void {
    for (const effect of effects) {
      const work = this.host.perform(this, effect, record, revision);
      this.reconciler?.track(effect, work, isCommitted);
    }
  }

  private answer(mail: Mail, decision: Decision, revision = this.held.now?.revision ?? 0): void {
    const { object } = decision;
    const version = this.held.now?.record.actor.objectRevision ?? revision;
    const value = object && version > 0 ? present(object, version) : (object ?? decision.value);
    mail.answer({ ok: true, value, headers: decision.headers });
  }

  private answerUnchanged(mail: Mail, decision: Decision): void {
    const { now } = this.held;
    // The deadline is not due or no longer exists, so correct the deadline index.
    if (now && mail.event.type === DEADLINE) this.host.committed(this, now.record, now.revision);
    if (now) this.perform(decision.effects, now, false);
    this.answer(mail, decision);
  }

  private resumeEffects(record: ActorRecord, revision: number): void {
    if (record.actor.settled || record.actor.quarantine) return;
    this.perform(this.kind.stepper.resume(stateOf(record)).effects, { record, revision }, true);
  }

  /** Applies supervision to a failed step. Returns true if the message should be retried. */
  private async judge(mail: Mail, error: Error): Promise<boolean> {
    const { world } = this.host;
    const verdict = this.supervision.failed(world.clock.monotonic());
    const fields = { key: this.key, event: mail.event.type, message: error.message, verdict: verdict.type };
    world.trace.log('error', 'step failed', fields);
    if (verdict.type === 'retry') {
      await world.clock.sleep(verdict.delayMs);
      this.held.forget();
      return true;
    }
    this.supervision.forgive();
    const fault = new TroupeError('QUARANTINED', `${mail.event.type}: ${error.message}`, { cause: error });
    if (this.held.now) await this.quarantine(mail, error);
    this.span?.fail(fault);
    this.kind.counts.deadLetters += 1;
    this.host.dead(this.id, mail, fault);
    mail.answer({ ok: false, error: fault });
    return false;
  }

  private async quarantine(mail: Mail, error: Error): Promise<void> {
    const nowMs = this.host.world.clock.now();
    const record = this.held.versioned(quarantined(this.held.now!.record, mail, error.message, nowMs));
    const written = await this.write(() => this.held.store(record));
    this.held.follow(record, written);
    this.host.committed(this, record, written);
    this.kind.counts.quarantines += 1;
    this.host.quarantined(this, record, mail, error);
  }
}
