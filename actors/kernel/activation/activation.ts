// An activation is one actor in the memory of one host. This file is the heart of Troupe; the rest of the
// kernel serves it. One message at a time goes through five steps:
//
//   load     the record, if it is not in memory, from the stream's leader
//   decide   purely: state and message give the state after and the effects it wants (decide.ts, step.ts)
//   commit   by compare-and-set on the record's revision
//   answer   the sender, so that an acknowledged change is a stored change
//   perform  the effects, after the commit and never before
//
// Everything rests on the commit. Leases say who should own an actor, but they may be wrong for a moment: two
// hosts may both hold an activation. Only one of them can win the compare-and-set. The loser learns it as
// STALE_REVISION, forgets what it believed and loads again. So there is one writer, whoever believes to be
// the owner, and since effects follow the commit, nobody ever hears of a decision that lost. A write whose
// reply was lost is settled by commit.ts before anything else is decided.
//
// A request can arrive more than once. Its commit records it in the table of outcomes (store/outcomes.ts), and a later
// copy gets the first reply again. Once a request has a second copy, even a refusal is committed, so that the other
// copy cannot be applied afterwards.
//
// Effects have no outbox. What a state wants from the world is asked for on entry and asked again by the state's
// own named delay; and it is asked again here when an unsettled record is loaded, because the host that
// committed it may have died before it performed. Every effect carries the record's revision as a fence, and
// receivers refuse one lower than they have seen: what a deposed owner still sends is not obeyed.
//
// An exception from the machine is not an answer but a fault: the state is kept and supervision.ts judges.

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
  /** Effects that have not come to an end. */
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

  /** True when nothing waits and nothing is under way. */
  get idle(): boolean {
    return !this.working && this.mailbox.depth === 0 && this.underWay === 0;
  }

  /** True when the actor wants nothing from the world, as far as this host knows, or nothing of it is in memory. */
  get settled(): boolean {
    return this.held.now?.record.actor.settled ?? true;
  }

  get workload(): { mailbox: number; effects: number; failures: number } {
    const failures = this.supervision.recentFailures(this.host.world.clock.monotonic());
    return { mailbox: this.mailbox.depth, effects: this.underWay, failures };
  }

  /** An effect begins; the returned function says that it has ended. */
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

  /** The view has seen a revision of this record. A higher one than ours was written by somebody else. */
  noticed(revision: number): void {
    this.held.noticed(revision);
    if (!this.working) this.held.forgetOld();
  }

  /** Ends the activation; what waits is answered with UNAVAILABLE, so that its senders ask the new owner. */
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

  /** Decides on the message again for as long as its commit loses the compare-and-set. */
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

  /** Throws when the message should not be decided on here, or no more. */
  private checkWanted(mail: Mail): void {
    if (this.closed || !this.host.owns(this.id)) throw moved(this.key);
    if (mail.untilMs !== undefined && mail.untilMs < this.host.world.clock.monotonic()) {
      throw new TroupeError('TIMEOUT', `the request to "${this.key}" expired before it was processed`);
    }
  }

  /** `outcome`: for a write verb, what admission made of it. */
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

  /** Reads the record; an unsettled one is asked what it wants, since its last host may have died on the way. */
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
    // Both come after the commit. The sender waits and the world does not, so the answer leaves first; the
    // effects follow in the same turn, before the next message is looked at.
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
    // A deadline that is not due, or no longer there: the index was wrong.
    if (now && mail.event.type === DEADLINE) this.host.committed(this, now.record, now.revision);
    if (now) this.perform(decision.effects, now, false);
    this.answer(mail, decision);
  }

  private resumeEffects(record: ActorRecord, revision: number): void {
    if (record.actor.settled || record.actor.quarantine) return;
    this.perform(this.kind.stepper.resume(stateOf(record)).effects, { record, revision }, true);
  }

  /** Returns true when the message is to be tried again. */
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
