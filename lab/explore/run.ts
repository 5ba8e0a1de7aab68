// One run of an application: it takes steps, lets the actors come to rest, and applies the checks.

import { isPromise } from 'node:util/types';
import { messageOf } from '../../actors/machines/index.ts';
import type { ActorRecord, StuckCause } from '../../actors/runtime/index.ts';
import type { Timer } from '../../messaging/ports.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { awaitedBy, haltOf } from '../engine/actor-problems.ts';
import { ignoredResult, ignoredResultText, isEmptyResult } from '../engine/rule-result.ts';
import { openStreams } from '../sim/kind-steps.ts';
import { actionSimulator } from './actions.ts';
import { Actors, type TrackedActor } from './actors.ts';
import { BareEvents } from './bare-events.ts';
import { deadEndOf } from './chart.ts';
import { Clients } from './clients.ts';
import { identityOf } from './findings.ts';
import { noting, thrownBy } from './invariants.ts';
import type { Knowledge } from './knowledge.ts';
import { type AppSource, type CheckedApp, checkApp, type ExploredState } from './options.ts';
import { Replicas } from './replicas.ts';
import type { ExploreFailure, Finding } from './result.ts';
import { Reviews } from './reviews.ts';
import type { RunScope } from './scope.ts';
import type { Choice, ChoiceStep, Step } from './steps.ts';
import { UserTimers } from './timers.ts';
import { Work } from './work.ts';
import { ExploreWorld } from './world.ts';

/** The actors have settled if nothing is in progress, and nothing has changed for this long. */
const QUIET_MS = 10;
/** A message that stays undelivered for this long waits for its receiver. */
const BLOCKED_MS = 20_000;
/** A run ends if this many commits follow one step. */
const MAX_COMMITS = 2_000;
/** The timers of the simulation that one run may use. */
const MAX_TIMERS = 50_000;
/** A timer is periodic if it fires this often at the end of a run, or three times for an unchanged actor. */
const PERIODIC_COUNT = 15;
const MAX_FINAL_TIMERS = 200;
/** A run continues after these findings, so that they hide no other. */
const SURVIVABLE: readonly Finding['check'][] = ['repeated-work', 'exception'];

export const REAL_WAIT =
  'Virtual time does not wait for real I/O: replace it with a fake, which can use the sleep of explore.';

/** The observer of a kind's transitions belongs to one run, and concurrent tests can share kinds. */
const inTurn = serialQueue();

export interface RunOptions {
  readonly source: AppSource;
  readonly knowledge: Knowledge;
  readonly steps: readonly Step[];
  /** Takes further steps after those. */
  readonly extend?: (run: Run) => Promise<void>;
  /** Gets each moment at which a fault can happen. */
  readonly onChoice?: (subject: string, choices: readonly Choice[]) => void;
  /** The identity of a finding that ends the run. */
  readonly target?: string;
  /** Only builds the application: no replica starts, and no invariant is checked. */
  readonly isDry?: boolean;
  readonly tellsStory?: boolean;
}

export type Execute = (options: Omit<RunOptions, 'source' | 'knowledge'>) => Promise<Run>;

export class Run implements RunScope {
  readonly app: CheckedApp;
  readonly world: ExploreWorld;
  readonly knowledge: Knowledge;
  readonly actors: Actors;
  readonly clients: Clients;
  readonly replicas: Replicas;
  readonly work: Work;
  readonly state: ExploredState;
  /** Taking these steps again repeats the run. */
  readonly steps: Step[] = [];
  readonly story: ExploreFailure['story'][number][] = [];
  /** By identity. */
  readonly findings = new Map<string, Finding>();
  readonly bare: BareEvents;
  surprises = 0;
  /** Makes the choices that no step has made. */
  chooser: ((choices: readonly Choice[]) => Choice | undefined) | undefined;
  /** True once all work, messages and timers have finished. */
  isAtRest = false;
  readonly #armed: { readonly step: ChoiceStep; skip: number }[] = [];
  /** By subject: the moments of this step that have passed since the last choice. */
  readonly #passed = new Map<string, number>();
  readonly #sleeps = new Set<Timer>();
  readonly #timers: UserTimers;
  readonly #options: RunOptions;
  /** `state`, for invariants. */
  readonly #inspected: ExploredState;
  #hasFailed = false;
  #tellsStory = false;
  #isClosed = false;
  #startMs = 0;
  #changedMs = 0;
  /** The commits since the last step, and the time of the first. */
  #commits = 0;
  #burstMs = 0;

  /** Errors: `BAD_REQUEST` for the application's options, and those of `serve`. */
  static execute(options: RunOptions): Promise<Run> {
    return inTurn(async () => {
      const { source } = options;
      const world = new ExploreWorld();
      let run: Run | undefined;
      const tools = {
        now: () => world.clock.now(),
        sometimes: (what: string) => (run ? run.#sometimes(String(what)) : false),
        sleep: (ms: number) => (run ? run.#sleep(ms) : Promise.resolve()),
      };
      const app = typeof source === 'function' ? await source(tools) : source;
      checkApp(app);
      run = new Run(app, world, options);
      await run.#perform(options).finally(() => run.#close());
      return run;
    });
  }

  private constructor(app: CheckedApp, world: ExploreWorld, options: RunOptions) {
    this.app = app;
    this.world = world;
    this.#options = options;
    this.knowledge = options.knowledge;
    this.knowledge.serial += 1;
    this.bare = new BareEvents(this.knowledge);
    const reviews = new Reviews(this);
    const actors = new Actors(this, reviews);
    this.actors = actors;
    this.clients = new Clients(this, actors);
    this.work = new Work(this, actors, reviews, () => this.#crash(false));
    this.#timers = new UserTimers(this, this.work.waitingSinceMs);
    this.replicas = new Replicas(this, this.work.prepare);
    this.state = {
      actors: (kind) => actors.views(kind),
      deleted: (kind) => actors.views(kind, actors.deleted),
      calls: this.clients.calls,
      deadLetters: actors.deadLetters,
    };
    this.#inspected = noting(this.state, this.knowledge.inspected);
    world.hooks = {
      onError: (error, source) => {
        this.clients.onError(error, source);
        reviews.onError(error, source);
      },
      onMutation: this.work.onMutation,
      simulateInvocation: this.work.simulate,
      simulateAction: actionSimulator(this, this.work.done, this.replicas, () => this.#crash(false)),
    };
    world.onRecord = (key, record) => this.#onRecord(key, record);
  }

  get isOver(): boolean {
    return (
      this.#isClosed ||
      this.#hasFailed ||
      this.#commits > MAX_COMMITS ||
      this.world.timeline.steps > MAX_TIMERS
    );
  }

  readonly tell = (line: () => string): void => {
    const text = this.#tellsStory && !this.isOver && line();
    if (text) this.story.push({ atMs: this.world.clock.now() - this.#startMs, text });
  };

  readonly fail = (finding: Finding): void => {
    if (this.isOver || this.knowledge.noteIfAccepted(finding)) return;
    const ids = [...this.actors.live.values(), ...this.actors.deleted].map(({ id }) => id);
    const identity = identityOf(finding, [...ids, ...Object.values(this.app.ids ?? {}).flat()]);
    if (!this.findings.has(identity)) this.findings.set(identity, finding);
    this.#hasFailed = identity === this.#options.target || !SURVIVABLE.includes(finding.check);
  };

  readonly choose = (subject: string, choices: readonly Choice[]): Choice | undefined => {
    if (this.isOver) return undefined;
    this.#options.onChoice?.(subject, choices);
    const armed = this.#armed.find(({ step }) => step.subject === subject);
    if (armed) {
      if (armed.skip-- > 0) return undefined;
      this.#armed.splice(this.#armed.indexOf(armed), 1);
      return choices.find((one) => one === armed.step.choice);
    }
    const [choice, skip] = [this.chooser?.(choices), this.#passed.get(subject) ?? 0];
    this.#passed.set(subject, choice ? 0 : skip + 1);
    if (choice) this.steps.splice(-1, 0, { type: 'choice', subject, choice, skip });
    return choice;
  };

  readonly noteChange = (): void => {
    this.#changedMs = this.world.clock.now();
    this.#checkInvariant('always');
  };

  /** The step that waits for the next timer of an actor or of users' code. An expiry does not count. */
  timerStep(): Step | undefined {
    const [next] = this.actors.deadlines();
    const { nextMs } = this.#timers;
    if (nextMs < (next?.atMs ?? Infinity)) return { type: 'wait', ms: nextMs - this.world.clock.now() };
    return next && !next.isExpiry ? { type: 'timer', earlyMs: 0 } : undefined;
  }

  /** Takes the steps until `withRetry` has succeeded or given up, while a simulated fault fails its attempts. */
  async waitOutRetries(): Promise<void> {
    for (let before = -1; before < this.work.failedAttempts && this.actors.deadlines()[0]?.isBackOff; ) {
      before = this.work.failedAttempts;
      await this.take({ type: 'timer', earlyMs: 0 });
      await this.take({ type: 'settle' });
    }
  }

  async take(step: Step): Promise<void> {
    if (this.isOver) return;
    this.steps.push(step);
    this.#passed.clear();
    this.#commits = 0;
    const { clients, replicas, world } = this;
    const definition = 'kind' in step && replicas.kinds.find(({ kind }) => kind.kind === step.kind);
    switch (step.type) {
      case 'earlier':
        return this.tell(() => 'the earlier release runs');
      case 'choice':
        return void this.#armed.push({ step, skip: step.skip });
      case 'send':
        this.work.endOutages(`${step.kind} ${step.id}`);
        if (definition) clients.send(definition, step);
        return this.#advance(0);
      case 'create':
        if (definition) clients.create(definition, step.id, step.spec);
        return this.#advance(QUIET_MS);
      case 'wait':
        return this.#advance(step.ms);
      case 'timer':
        await this.#advance(QUIET_MS);
        return this.#advance((this.actors.deadlines()[0]?.atMs ?? 0) - step.earlyMs - world.clock.now());
      case 'settle':
        return this.#settle();
      case 'crash':
      case 'replace':
        this.#crash(step.type === 'replace');
        return this.#advance(0);
      case 'deploy':
        replicas.deploy();
        return this.#advance(0);
      case 'rollback':
        replicas.rollBack();
        return this.#advance(0);
    }
  }

  async #perform({ steps, extend, isDry, tellsStory = false }: RunOptions): Promise<void> {
    if (isDry) return;
    const { world, app } = this;
    await world.openStore();
    await openStreams(world, app, [...app.kinds, ...(app.from ?? [])]);
    await world.timeline.until(this.replicas.start(steps[0]?.type === 'earlier'));
    this.#startMs = world.clock.now();
    this.#tellsStory = tellsStory;
    this.#timers.open();
    for (const step of steps) await this.take(step);
    await extend?.(this);
    this.chooser = undefined;
    await this.#settle();
    if (this.replicas.isEarlier && !this.isOver) {
      this.replicas.deploy();
      await this.#settle();
    }
    this.isAtRest = await this.#fireTimers();
    if (this.isAtRest) this.#checkAtRest();
  }

  #close(): void {
    this.#isClosed = true;
    this.#timers.close();
    this.actors.close();
    this.world.crash();
  }

  /** Even without time passing, it runs all promise callbacks, so that nothing happens between two steps. */
  async #advance(ms: number): Promise<void> {
    const { timeline } = this.world;
    await timeline.advance(Math.max(0, ms), () => !this.isOver);
  }

  /** Waits for work, messages and replicas, but not for timers. */
  async #settle(): Promise<void> {
    const { world, work, actors, clients } = this;
    this.#changedMs = world.clock.now();
    let [waiting, sinceMs] = ['', 0];
    for (let waitMs = QUIET_MS; !this.isOver; ) {
      await this.#advance(waitMs);
      const nowMs = world.clock.now();
      const dueMs = Math.min(this.#timers.awaitedMs, ...[...work.jobs].map((job) => job.dueMs ?? Infinity));
      // The wait grows while nothing happens.
      waitMs = Math.max(QUIET_MS, Math.min(Math.ceil((nowMs - this.#changedMs) / 2), dueMs - nowMs));
      if (dueMs < Infinity || this.#sleeps.size > 0 || world.isChanging) waiting = '';
      else if (nowMs - this.#changedMs >= QUIET_MS) {
        const senders = [...actors.live.values()].filter(({ record }) => record.actor.outgoing?.messages);
        const acting = [...actors.live.values()].filter((one) => this.#isAboutToAct(one));
        if (senders.length + acting.length + clients.pending === 0) return this.#checkIdle();
        const oldest = senders.map(({ key, record }) => key + record.actor.outgoing!.messages![0]!.sequence);
        const now = `${clients.pending} ${oldest}`;
        if (now !== waiting) [waiting, sinceMs] = [now, nowMs];
        const leftMs = sinceMs + BLOCKED_MS - nowMs;
        if (leftMs > 0) waitMs = Math.min(waitMs, leftMs);
        else if (acting.length === 0 || leftMs < -BLOCKED_MS) return this.#checkDeadlock(senders);
      }
    }
  }

  /** True if a timer of the actor is due, or if its invocations may not have started again after a crash. */
  #isAboutToAct({ record: { actor } }: TrackedActor): boolean {
    const nowMs = this.world.clock.now();
    if (!actor.stuck && Object.values(actor.deadlines).some((atMs) => atMs <= nowMs)) return true;
    return this.replicas.isRecovering && !actor.settled;
  }

  /** Fires timers until only expiries and periodic ones are left. Returns false if there are too many. */
  async #fireTimers(): Promise<boolean> {
    const counts = new Map<string, number>();
    const stateOf = (name: string, { record: { actor } }: TrackedActor) =>
      JSON.stringify([
        name,
        actor.value,
        actor.context,
        Object.keys(actor.deadlines).length,
        Object.values(actor.machine?.actors ?? {}).map(({ context }) => context),
      ]);
    for (let fired = 0; fired < MAX_FINAL_TIMERS + this.work.failedAttempts && !this.isOver; fired += 1) {
      const next = this.actors
        .deadlines()
        .find(
          ({ name, actor, isExpiry }) =>
            !isExpiry &&
            (counts.get(name) ?? 0) < PERIODIC_COUNT &&
            (counts.get(stateOf(name, actor)) ?? 0) < 3,
        );
      if (this.#timers.nextMs < (next?.atMs ?? Infinity)) {
        await this.#advance(this.#timers.nextMs - this.world.clock.now());
        await this.#settle();
        continue;
      }
      if (!next) return true;
      const { failedAttempts } = this.work;
      const pending = () =>
        this.actors.deadlines().filter(({ actor }) => actor.key === next.actor.key).length;
      const before = pending();
      await this.#advance(next.atMs - this.world.clock.now());
      await this.#settle();
      // An actor that has fewer timers than before is on its way to rest, as is one that waits out a fault.
      if (pending() < before || this.work.failedAttempts > failedAttempts) continue;
      for (const one of [next.name, stateOf(next.name, next.actor)])
        counts.set(one, (counts.get(one) ?? 0) + 1);
    }
    return false;
  }

  #crash(deploys: boolean): void {
    if (!this.replicas.mayCrash) return;
    for (const timer of this.#sleeps) timer.cancel();
    this.#sleeps.clear();
    this.#timers.cancelAll();
    this.work.jobs.clear();
    this.actors.noteCrash();
    this.replicas.crash(deploys);
  }

  #sometimes(what: string): boolean {
    const happens = this.choose(what, ['sometimes']) !== undefined;
    if (!happens) return false;
    this.surprises += 1;
    this.tell(() => what);
    return true;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.world.clock.after(ms, () => {
        this.#sleeps.delete(timer);
        this.#changedMs = this.world.clock.now();
        resolve();
      });
      this.#sleeps.add(timer);
    });
  }

  #onRecord(key: string, record: ActorRecord | undefined): void {
    const actor = this.isOver ? undefined : this.actors.onRecord(key, record);
    if (!actor) return;
    // A later event can end a refusal, and a deploy follows each rollback.
    this.#checkHalt(
      actor,
      ({ reason }) => reason !== 'Refused' && !(reason === 'Unreadable' && this.replicas.hasRolledBack),
    );
    this.noteChange();
    // A commit takes 1 ms, so a loop through a timer or through outside work is slower.
    if (this.#commits === MAX_COMMITS && this.world.clock.now() - this.#burstMs < 2 * MAX_COMMITS)
      this.fail({
        check: 'endless',
        subject: 'commits',
        message: `${actor.label} is in a loop: ${MAX_COMMITS} commits followed one step, without a pause`,
      });
    if (this.#commits++ === 0) this.#burstMs = this.world.clock.now();
  }

  #checkHalt({ label, kind, record }: TrackedActor, counts: (cause: StuckCause) => boolean): void {
    const halt = haltOf(record, counts);
    if (!halt) return;
    const error = this.actors.errors
      .get(label)
      ?.find(({ cause }) => halt.text.includes(messageOf(cause).slice(0, 100)));
    if (error) this.bare.explains(error.cause, kind, 'a later step', record.actor.context);
    // readline throws this when standard input has ended, which says nothing about the machine.
    if (error?.work && Object(error.cause).code === 'ERR_USE_AFTER_CLOSE') {
      const message = `${error.work} of ${label} reads from a terminal.\n${REAL_WAIT}`;
      this.fail({ ...error, check: 'untested', subject: error.work, message });
      return;
    }
    // Each error that reaches the same missing `onError` is the same bug.
    const subject = halt.check === 'stopped' ? `${kind} ${error?.work ?? ''}` : undefined;
    this.fail({ check: halt.check, subject, message: `${label} ${halt.text}`, ...error });
  }

  #checkDeadlock(senders: readonly TrackedActor[]): void {
    const cycle = senders.map(({ key }) => this.actors.cycleOf(key)).find(Boolean);
    if (cycle) this.fail({ check: 'deadlock', message: `Actors wait for each other: ${cycle.join(' → ')}` });
  }

  #checkIdle(): void {
    if (!this.app.whenIdle || this.work.jobs.size > 0) return;
    // A handler that waits for its next attempt has made calls, but has not committed its state.
    for (const actor of this.actors.live.values())
      if (actor.definition.handlers && this.actors.view(actor).matches('running')) return;
    this.knowledge.wasIdle = true;
    this.#checkInvariant('whenIdle');
  }

  #checkDeadEnd(actor: TrackedActor): void {
    const { definition, label, kind, record } = actor;
    const hasTimer = this.actors.deadlines().some((one) => one.actor === actor && !one.isExpiry);
    if (definition.handlers || !record.actor.settled || hasTimer) return;
    const state = deadEndOf(definition.machine.root, this.actors.view(actor).value);
    if (state)
      this.fail({
        check: 'deadlock',
        subject: `${kind}.${state}`,
        code: this.actors.errors.get(label)?.[0]?.code,
        message: `${label} can never leave ${state}: its invoke has failed, and onError has not left the state`,
      });
  }

  #checkAtRest(): void {
    for (const { label, name } of this.work.jobs)
      if (awaitedBy(this.actors.find(label)?.record).length === 0)
        this.fail({
          check: 'untested',
          subject: name,
          message: `${name} of ${label} never ends.\n${REAL_WAIT}`,
        });
    for (const actor of this.actors.live.values()) {
      this.#checkHalt(actor, () => true);
      this.#checkDeadEnd(actor);
    }
    this.#checkInvariant('always');
    this.#checkInvariant('atRest');
  }

  #checkInvariant(check: 'always' | 'whenIdle' | 'atRest'): void {
    if (this.isOver) return;
    try {
      const verdict = this.app[check]?.(this.#inspected);
      const ignored = !isEmptyResult(verdict) && ignoredResult(verdict);
      if (isPromise(verdict)) {
        verdict.catch(() => {});
        this.fail({ check: 'untested', message: `${check} returned a promise, but must be synchronous` });
      } else if (ignored)
        this.fail({
          check: 'untested',
          subject: check,
          code: this.app[check],
          message: ignoredResultText(check, ignored),
        });
      else if (verdict === false || typeof verdict === 'string')
        this.fail({
          check,
          code: this.app[check],
          message: `${check} does not hold${verdict ? `: ${verdict}` : ''}`,
        });
    } catch (cause) {
      this.fail({ ...thrownBy(check, cause), code: this.app[check] });
    }
  }
}
