// An xstate system for one step: the root machine and its descendants, restored from a record. A system whose only
// children are invocations can be reopened for the actor's next step.
//
// The actors are xstate's own, so events pass between machines in the same order as under `createActor`. The system
// intercepts everything impure. Timers become deadlines and actions become effects. A promise, callback or observable
// is replaced by a stand-in, and invocations.ts runs the real one after the commit.

import {
  type ActorOptions,
  type AnyActorLogic,
  type AnyEventObject,
  createActor,
  type ExecutableActionObject,
} from 'xstate';
import type { Ref, StoredChild, StoredMachine } from '../../runtime/index.ts';
import { ROOT, type State } from '../record/stored-machine.ts';
import { Actions } from './actions.ts';
import { type ChildName, REF_BASE, type StepNames } from './causes.ts';
import type { Charts, Microstep } from './charts.ts';
import {
  isInvocation,
  isMachine,
  isStopped,
  type XActor,
  type XInspection,
  type XSystem,
} from './internals.ts';
import { copyJson, fromJson, REF, refOf } from './json.ts';
import { LOG, LOG_TARGET, PUBLISH, REPORT, type ReportEvent } from './protocol.ts';
import { Scheduler } from './scheduler.ts';
import { type Member, restoreChildren, restoreSnapshot } from './snapshots.ts';
import type { KindLimits } from './step.ts';
import { MAX_EVENTS, StepOutput, tooManyEvents } from './step-output.ts';
import { atStepTime } from './step-time.ts';

export interface SystemOptions {
  readonly charts: Charts;
  /** True if the root's context has the `object`, as for a kind with a spec. */
  readonly hasObject: boolean;
}

export class System {
  readonly members = new Map<Ref, Member>();
  actions!: Actions;
  scheduler!: Scheduler;
  /** The root's state value after each of its transitions. */
  microsteps: unknown[] = [];
  sequence = 0;
  /**
   * Is added to the stored sequence and to counted refs, once a ref was derived. An object lists small integer keys
   * first, which would put such a child before its parent.
   */
  sequenceBase = 0;
  /** Undefined for a step that is not stored, which counts its refs. */
  createNames: (() => StepNames) | undefined;
  limits: KindLimits | undefined;
  /** Set once the step has started a child or sent a message. */
  names: StepNames | undefined;
  /** True once any action has been requested. */
  hasActed = false;
  /** True once any machine has taken a transition with a target. */
  hasMoved = false;
  private readonly options: SystemOptions;
  private nowMs: number | undefined;
  private phase: 'restoring' | 'running' | 'sealed' = 'running';
  /** The first exception that fails the whole step. xstate would report it as the error of one actor. */
  private fault: { readonly error: unknown } | undefined;
  private events = 0;
  private output: StepOutput | undefined;
  /** True once a child has a subscriber, which a restore would drop. */
  private hasSubscriber = false;
  /** The actor's ID, which the root machine reads as `self.id`. */
  private id: string | undefined;
  /** The stored child that is being recreated, and the snapshot to fill in when all actors exist. */
  private restoring: (ChildName & { readonly snapshot: object }) | undefined;

  constructor(options: SystemOptions, stored: StoredMachine | undefined, nowMs?: number) {
    this.options = options;
    this.beginStep(stored, nowMs);
  }

  private beginStep(stored: StoredMachine | undefined, nowMs: number | undefined): void {
    const { charts } = this.options;
    this.microsteps = [];
    this.hasActed = this.hasMoved = false;
    this.events = 0;
    this.output = undefined;
    this.nowMs = nowMs;
    this.sequence = (stored?.sequence ?? 0) % REF_BASE;
    this.sequenceBase = (stored?.sequence ?? 0) - this.sequence;
    this.names = undefined;
    this.actions = new Actions(charts.effects, charts.isStrict);
    const nextNumber = () => ++this.sequence;
    this.scheduler = new Scheduler({ stored: stored?.timers, nextNumber, actorOf: this.actorOf });
  }

  get root(): Member {
    return this.members.get(ROOT)!;
  }

  readonly actorOf = (ref: Ref): XActor | undefined => this.members.get(ref)?.actor;

  /** Enters the initial state. */
  start(input: unknown, id?: string): void {
    this.id = id;
    const root = this.createRoot(input);
    root.start();
  }

  /** Recreates the actors of a stored state, without running any of the user's code. */
  restore({ id, value, context, machine = {} }: State): void {
    this.id = id;
    this.phase = 'restoring';
    this.restoring = { ref: ROOT, snapshot: { status: 'active' } };
    this.createRoot(undefined);
    const children = Object.entries(machine.actors ?? {}).map(
      ([ref, child]) => [Number(ref), child] as const,
    );
    for (const [ref] of children) this.restoreChild(ref, machine.actors!);
    this.restoring = undefined;
    const fill = (ref: Ref, stored: Parameters<typeof restoreSnapshot>[0], decoded: unknown) => {
      const { actor, chart } = this.members.get(ref)!;
      const snapshot = restoreSnapshot(stored, decoded, chart, this.actorOf);
      if (Object.assign(actor.getSnapshot(), snapshot).status === 'active') actor.start();
      else actor._stop();
    };
    fill(ROOT, { ...machine, value }, this.rootContext(context));
    for (const [ref, child] of children) fill(ref, child, fromJson(child.context, this.actorOf));
    this.scheduler.restore();
    this.phase = 'running';
  }

  /**
   * Prepares for {@link reopen}, and drops the children that the step has not stored. Returns false if an effect can
   * still use its actors after the commit, or if it has a child whose state only a restore can reset.
   */
  suspend(machine: StoredMachine | undefined): boolean {
    if (this.actions.mayUseActors || this.hasSubscriber) return false;
    if (this.members.size === 1) return true;
    for (const { ref, actor, chart } of this.members.values()) {
      const stored = machine?.actors?.[ref];
      if (ref !== ROOT && (chart || (stored && !(stored.isInvocation && actor.src === stored.src))))
        return false;
    }
    for (const ref of this.members.keys())
      if (ref !== ROOT && !machine?.actors?.[ref]) this.members.delete(ref);
    this.root.actor.getSnapshot().children = restoreChildren(machine?.children ?? {}, this.actorOf);
    return true;
  }

  /**
   * Begins another step on the state that the last one has left. Contexts, inputs and timers come from their
   * stored form, so that the machine cannot tell this system from a restored one.
   */
  reopen({ context, machine }: State, nowMs: number | undefined): void {
    this.beginStep(machine, nowMs);
    const decoded = this.rootContext(context) as Record<string, unknown>;
    for (const field of machine?.unset ?? []) decoded[field] = undefined;
    this.root.actor.getSnapshot().context = decoded;
    for (const ref in machine?.actors) {
      const child = machine.actors[Number(ref)]!;
      const snapshot = restoreSnapshot(child, fromJson(child.context, this.actorOf), undefined, this.actorOf);
      Object.assign(this.actorOf(Number(ref))!.getSnapshot(), snapshot);
    }
    this.scheduler.restore();
    this.phase = 'running';
  }

  /** Sends an event to an actor of this system or, through an effect, to an actor of another object. */
  relay(target: unknown, event: AnyEventObject): void {
    const to = refOf(target);
    if (this.phase === 'sealed') {
      // An action with a body has sent it, after the commit.
      this.actions.runtime?.report(
        to === undefined ? { type: 'address', to: target, event } : { type: 'event', to, event },
      );
    } else if (this.phase === 'running' && !this.fault) {
      const actor = to === undefined ? undefined : this.actorOf(to);
      if (target === LOG_TARGET) this.actions.effects.push({ type: LOG, params: event });
      else if (++this.events > MAX_EVENTS) this.fail(tooManyEvents());
      else if (to === undefined)
        this.actions.send(
          target,
          event,
          event?.type === PUBLISH ? undefined : this.named()?.message(target, event?.type),
        );
      else if (actor && !isStopped(actor)) actor._send(event);
    }
  }

  /** Ends the step. Throws if the root machine has thrown, or if a child cannot be stored. */
  seal(): void {
    this.phase = 'sealed';
    // A system that is kept must not keep the message.
    this.createNames = undefined;
    if (this.fault) throw this.fault.error;
  }

  private fail(error: unknown): void {
    this.fault ??= { error };
  }

  /** Counts an action, or else a new child. Beyond a limit, it ends the transition and fails the whole step. */
  private count(action?: ExecutableActionObject): void {
    this.output ??= new StepOutput(this.limits);
    try {
      if (action) this.output.addAction(action);
      else this.output.addStored();
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  private rootContext(context: Readonly<Record<string, unknown>>): unknown {
    if (!this.options.hasObject) return fromJson(context, this.actorOf);
    const { object, ...own } = context;
    return { ...(fromJson(own, this.actorOf) as object), object: copyJson(object, 'context.object') };
  }

  private createRoot(input: unknown): XActor {
    // xstate announces an actor before it computes the first snapshot, which may already spawn children.
    const inspect = (event: unknown) => {
      const { actorRef } = event as XInspection;
      this.takeOver(actorRef.system);
      this.adopt(actorRef);
    };
    const root = createActor(this.options.charts.root.machine, { input, inspect }) as unknown as XActor;
    // Without an observer, xstate rethrows the error from a timer.
    root.subscribe({ error: () => {} });
    return root;
  }

  private restoreChild(ref: Ref, stored: Readonly<Record<Ref, StoredChild>>): void {
    if (this.members.has(ref)) return;
    const { id, src, parent, systemId, syncSnapshot, status, cause } = stored[ref]!;
    this.restoreChild(parent, stored);
    const { actor, chart } = this.members.get(parent)!;
    const logic = chart?.sources.get(src);
    if (!logic && !status)
      throw new Error(`the stored child "${id}" runs the actor "${src}", which the machine no longer has`);
    this.restoring = { ref, cause, snapshot: { status: 'active' } };
    createActor(logic ?? MISSING, {
      id,
      src,
      parent: actor,
      systemId,
      syncSnapshot,
    } as unknown as ActorOptions<AnyActorLogic>);
  }

  private takeOver(system: XSystem): void {
    const guarded = (run: () => void) => {
      try {
        if (this.phase === 'running') run();
      } catch (error) {
        this.fail(error);
      }
    };
    system._bookId = () => `x:${this.restoring?.ref ?? ++this.sequence}`;
    system._relay = (_source: unknown, target: unknown, event: AnyEventObject) => this.relay(target, event);
    system._sendInspectionEvent = (inspection) => {
      const { type, actorRef, snapshot, _transitions: transitions } = inspection;
      if (type === '@xstate.actor') this.adopt(actorRef);
      if (type !== '@xstate.microstep') return;
      if (actorRef[REF] === ROOT) this.microsteps.push(snapshot!.value);
      this.options.charts.onMicrostep?.(this.id, inspection as unknown as Microstep);
      this.hasMoved ||= transitions!.some(({ target }) => target);
    };
    system.scheduler = {
      schedule: (...args: Parameters<Scheduler['schedule']>) =>
        guarded(() => this.scheduler.schedule(...args)),
      cancel: (source: XActor, id: string) => guarded(() => this.scheduler.cancel(source, id)),
      cancelAll: (source: XActor) => guarded(() => this.scheduler.cancelAll(source)),
    };
  }

  /** Registers a new actor, and redirects its logic and its actions. */
  private adopt(actor: XActor): void {
    const parent = this.members.get(refOf(actor._parent) ?? -1);
    if (parent && this.phase === 'running') this.count();
    const logic = actor.logic === MISSING ? undefined : actor.logic;
    const { charts } = this.options;
    const chart = !parent ? charts.root : isMachine(logic) ? charts.of(logic) : undefined;
    const src = parent ? this.sourceName(actor, parent) : '';
    const { ref, cause }: ChildName = parent
      ? (this.restoring ?? this.newName(src, actor.logic))
      : { ref: ROOT };
    if (!parent) Object.assign(actor, { id: this.id ?? 'x:0', sessionId: 'x:0' });
    // A child without an ID has got its session ID as one.
    else actor.sessionId = /^x:\d+$/.test(actor.id) ? actor.id : `x:${ref}`;
    actor[REF] = ref;
    this.members.set(ref, { ref, cause, actor, parent, src, logic, chart });
    actor.logic = this.logicFor(ref, chart?.machine ?? actor.logic);
    const scope = actor._actorScope;
    const execute = scope.actionExecutor;
    scope.actionExecutor = (action) => {
      this.hasActed = true;
      const isBuiltIn = action.type.startsWith('xstate.');
      if (isBuiltIn && this.phase === 'running') this.count(action);
      execute(isBuiltIn ? action : { ...action, exec: () => this.actions.request(ref, action) });
    };
    scope.logger = (...values) => this.actions.local((runtime) => runtime.log(values));
    // As under `createActor`, the events that children emit do not reach the root's listeners.
    if (!parent) scope.emit = (event) => this.actions.emit(event, ++this.sequence);
    else this.noteSubscribers(actor);
  }

  private noteSubscribers(child: XActor): void {
    const { subscribe } = child;
    child.subscribe = (...args) => {
      this.hasSubscriber = true;
      return subscribe.apply(child, args);
    };
  }

  private named(): StepNames | undefined {
    this.names ??= this.createNames?.();
    return this.names;
  }

  private newName(src: string, logic: AnyActorLogic): ChildName {
    const name = this.named()?.child(src, logic);
    if (!name) return { ref: this.sequenceBase + this.sequence };
    this.sequenceBase = REF_BASE;
    return this.members.has(name.ref) ? this.newName(src, logic) : name;
  }

  private sourceName({ src, logic }: XActor, { chart }: Member): string {
    if (typeof src === 'string') return src;
    for (const [name, source] of chart?.sources ?? []) if (source === logic) return name;
    const machine = `the machine "${chart?.machine.id}"`;
    this.fail(
      new Error(`${machine} spawns logic that cannot be found after a restart; add it to setup({ actors })`),
    );
    return '';
  }

  private logicFor(ref: Ref, given: AnyActorLogic): AnyActorLogic {
    const logic = isInvocation(given) ? this.standIn(ref) : given;
    const restored = this.restoring?.snapshot;
    return {
      getInitialSnapshot: (scope, input) =>
        restored ?? atStepTime(this.nowMs, () => logic.getInitialSnapshot(scope, input)),
      getPersistedSnapshot: (snapshot) => snapshot,
      start: restored ? undefined : logic.start,
      transition: (snapshot, event, scope) => {
        try {
          return atStepTime(this.nowMs, () => logic.transition(snapshot, event, scope));
        } catch (error) {
          if (ref === ROOT) this.fail(error);
          throw error;
        }
      },
    };
  }

  private standIn(ref: Ref): AnyActorLogic {
    return {
      getInitialSnapshot: (_scope, input) => ({
        status: 'active',
        output: undefined,
        error: undefined,
        input,
      }),
      getPersistedSnapshot: (snapshot) => snapshot,
      start: () => this.actions.control('start', ref),
      transition: (snapshot, event: ReportEvent) => {
        const report = event[REPORT];
        if (report?.type === 'snapshot') return { ...snapshot, context: report.value };
        const ended = { ...snapshot, input: undefined };
        if (report?.type === 'done') return { ...ended, status: 'done', output: report.value };
        if (report?.type === 'error') return { ...ended, status: 'error', error: report.value };
        const isStop = event.type === 'xstate.stop';
        if (isStop) this.actions.control('stop', ref);
        else this.actions.local((runtime) => runtime.forward(ref, event));
        return isStop ? { ...ended, status: 'stopped' } : snapshot;
      },
    };
  }
}

/** The logic of a finished child that a later release of the machine no longer has. */
const MISSING: AnyActorLogic = {
  getInitialSnapshot: () => ({}),
  getPersistedSnapshot: (snapshot) => snapshot,
  transition: (snapshot) => snapshot,
};
