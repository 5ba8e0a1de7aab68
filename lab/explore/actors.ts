// Follows the commits of the user's actors in one run: their states, their paths and what they wait for.
import {
  type HandlersContext,
  isOutdated,
  type Microstep,
  nodesOf,
  scheduledEvent,
  upgradeStep,
  withNewFields,
} from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import {
  type ActorRecord,
  EMPTY_LOG,
  inNewestVersion,
  positionsOf,
  slotsOf,
} from '../../actors/runtime/index.ts';
import { isActive, stateLabel } from '../../dashboard/model/states.ts';
import { idOfKey } from '../../messaging/identity.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import { type DeadLetterSpec, deadLetterKind } from '../../schemas/dead-letter.ts';
import { orElse } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { refuse } from '../../schemas/options.ts';
import { awaitedBy, cycleFrom } from '../engine/actor-problems.ts';
import { activeNodes, chartOf, type Edge, type KindChart, type Transitions } from './chart.ts';
import type { ExploredActor } from './options.ts';
import type { Finding } from './result.ts';
import type { Reviews } from './reviews.ts';
import { type RunScope, show } from './scope.ts';

export interface TrackedActor {
  readonly key: string;
  readonly kind: string;
  readonly id: string;
  /** Such as `Booking a`. */
  readonly label: string;
  /** Of the newest release that has the kind. */
  readonly definition: DurableKind;
  readonly record: ActorRecord;
  /** All entries that it has appended. */
  readonly appended: readonly unknown[];
}

type ActorError = Pick<Finding, 'cause' | 'code'> & { readonly work?: string };

/** Concurrent work can fail before one commit, so the error that stops an actor need not be its last. */
const MAX_ERRORS = 16;

export interface Deadline {
  readonly actor: TrackedActor;
  /** The same each time that the timer is set again. */
  readonly name: string;
  readonly atMs: number;
  readonly isExpiry: boolean;
  readonly isBackOff: boolean;
}

export const labelOf = (object: KubeObject): string => `${object.kind} ${idOf(object)}`;

/** Each entry is in the record of the commit that appends it. */
function appendedAfter(before: TrackedActor | undefined, { object, actor }: ActorRecord): unknown[] {
  const all = before && before.record.object.metadata.uid === object.metadata.uid ? [...before.appended] : [];
  for (const { first, entries } of actor.outgoing?.log?.tail ?? [])
    for (const [index, entry] of entries.entries()) all[first - 1 + index] = entry;
  return all;
}

const logOf = (actor?: TrackedActor) => actor?.record.actor.outgoing?.log ?? EMPTY_LOG;

function logChanges(before: TrackedActor | undefined, actor: TrackedActor): string[] {
  const known = before?.appended.length ?? 0;
  const log = logOf(actor);
  const added = (entry: unknown) => `log += ${show(entry)}`;
  if (!log.positions) return actor.appended.slice(known).map(added);
  const slots = slotsOf(log, actor.appended).filter((slot) => slot > known);
  const dropped = positionsOf(logOf(before)).last + slots.length - positionsOf(log).last;
  return [
    ...(dropped > 0 ? [`log -= ${dropped} newest`] : []),
    ...slots.map((slot) => added(actor.appended[slot - 1])),
  ];
}

export class Actors {
  /** By key. */
  readonly live = new Map<string, TrackedActor>();
  readonly deleted: TrackedActor[] = [];
  readonly deadLetters: string[] = [];
  readonly charts: ReadonlyMap<DurableKind, KindChart>;
  /** By label: the names of the transitions that the actor has committed. */
  readonly paths = new Map<string, string[]>();
  /** The label of the receiver and the type of each event that a client has sent. */
  readonly sent = new Set<string>();
  /** By label: the last cycle of waiting actors that the actor was in. */
  readonly cycles = new Map<string, string>();
  /** By label: the errors of its work and its steps, the latest first. */
  readonly errors = new Map<string, ActorError[]>();
  /** By `Kind.type`: the transitions that the event has selected last. */
  readonly selected = new Map<string, Transitions>();
  /** Grows with each commit that holds a message to an actor. */
  messages = 0;
  /** Set while the explorer tries a step that the actor does not take. */
  isProbing = false;
  readonly #run: RunScope;
  readonly #reviews: Reviews;
  readonly #definitions: readonly DurableKind[];
  /** By label: the transitions since the actor's last commit. */
  readonly #uncommitted = new Map<string, Set<Edge>>();
  readonly #views = new WeakMap<TrackedActor, ExploredActor>();

  constructor(run: RunScope, reviews: Reviews) {
    this.#run = run;
    this.#reviews = reviews;
    this.#definitions = [...run.app.kinds, ...(run.app.from ?? [])];
    this.charts = new Map(this.#definitions.map((one) => [one, chartOf(one)]));
    for (const one of this.#definitions.filter(({ handlers }) => !handlers))
      one.stepper.charts.onMicrostep = (id, microstep) => this.#onMicrostep(one, id, microstep);
    for (const one of run.app.kinds) this.#observeSelection(one);
  }

  close(): void {
    for (const { stepper } of this.#definitions) stepper.charts.onMicrostep = undefined;
    for (const { machine } of this.#run.app.kinds) Reflect.deleteProperty(machine, 'getTransitionData');
  }

  noteError(label: string, error: ActorError): void {
    this.errors.set(label, [error, ...(this.errors.get(label) ?? [])].slice(0, MAX_ERRORS));
  }

  find(label: string): TrackedActor | undefined {
    for (const one of this.live.values()) if (one.label === label) return one;
    return undefined;
  }

  /** Errors: `BAD_REQUEST` for an unknown kind. */
  views<Context>(kind: string, among: Iterable<TrackedActor> = this.live.values()): ExploredActor<Context>[] {
    const names = new Set(this.#definitions.map((one) => one.kind.kind));
    if (!names.has(kind))
      refuse('actors(kind)', `"${kind}" must be one of the names ${[...names].join(', ')}`);
    return [...among]
      .filter((one) => one.kind === kind)
      .map((one) => this.view(one) as ExploredActor<Context>);
  }

  /** As the newest release would load it, so that an invariant needs to know only that release. */
  view(actor: TrackedActor): ExploredActor {
    if (this.#views.has(actor)) return this.#views.get(actor)!;
    const { definition } = actor;
    const { layout, handlers } = definition;
    const { value, context: stored } = orElse(layout.stateOf(actor.record), () => {
      const record = inNewestVersion(actor.record, definition, actor.key);
      const needsUpgrade = this.#run.app.from && !handlers && isOutdated(record, definition);
      return needsUpgrade
        ? upgradeStep(record, definition, this.#run.world.clock.now())
        : layout.stateOf(record);
    });
    const context = layout.readContext(
      handlers ? withNewFields(stored as HandlersContext, handlers.initial) : stored,
    );
    const log = slotsOf(logOf(actor), actor.appended).map((slot) => actor.appended[slot - 1]);
    const matches = (state: string): boolean => {
      this.#checkState(actor, state);
      return isActive(state, value);
    };
    this.#views.set(actor, { id: actor.id, value, context, log, matches });
    return this.#views.get(actor)!;
  }

  /** A misspelled state would never match. Errors: `BAD_REQUEST` unless a release of the kind has the state. */
  #checkState({ kind }: TrackedActor, state: string): void {
    const paths = this.#definitions
      .filter((one) => one.kind.kind === kind)
      .flatMap(({ handlers, machine }) =>
        handlers ? ['idle', 'running'] : nodesOf(machine.root).map(({ path }) => path.join('.')),
      )
      .filter(Boolean);
    if (!paths.includes(state))
      refuse('matches(state)', `${kind} has no state "${state}"; it has ${[...new Set(paths)].join(', ')}`);
  }

  /** The timers that are not due yet, the earliest first. */
  deadlines(): Deadline[] {
    const nowMs = this.#run.world.clock.now();
    const of = (actor: TrackedActor) =>
      Object.entries(actor.record.actor.deadlines).map(([id, atMs]) => {
        const event = actor.record.actor.machine?.timers?.[id]?.event as { type: string } | undefined;
        return {
          actor,
          atMs,
          name: `${actor.label} ${event?.type ?? id}`,
          isBackOff: (event?.type ?? id).includes('xstate.after.backOff.'),
          isExpiry: id.startsWith('troupe.expire.'),
        };
      });
    return [...this.live.values()]
      .flatMap(of)
      .filter(({ atMs }) => atMs > nowMs)
      .sort((left, right) => left.atMs - right.atMs);
  }

  /** The labels along the cycle of waiting actors that this one is in. */
  cycleOf(key: string): string[] | undefined {
    return cycleFrom(key, (one) => awaitedBy(this.live.get(one)?.record))?.map(
      (one) => this.live.get(one)!.label,
    );
  }

  /** Drops the transitions that a crash has kept from being committed. */
  noteCrash(): void {
    this.#uncommitted.clear();
  }

  /** Returns the actor, if it is the user's. */
  onRecord(key: string, record: ActorRecord | undefined): TrackedActor | undefined {
    if (record?.object.kind === deadLetterKind.kind) {
      const spec = record.object.spec as DeadLetterSpec;
      if (spec.review) this.#reviews.onEntry(spec);
      else this.#onDeadLetter(spec);
    }
    const [definition, before] = [this.#definitionAt(key), this.live.get(key)];
    if (!definition) return undefined;
    if (!record) {
      if (!before) return undefined;
      this.live.delete(key);
      this.deleted.push(before);
      this.#run.tell(() => `${before.label} is deleted`);
      return before;
    }
    const { object } = record;
    const appended = appendedAfter(before, record);
    const actor = {
      key,
      kind: object.kind,
      id: idOf(object),
      label: labelOf(object),
      definition,
      record,
      appended,
    };
    this.live.set(key, actor);
    const edges = [...(this.#uncommitted.get(actor.label) ?? [])];
    this.#uncommitted.delete(actor.label);
    if (edges.length > 0)
      this.paths.set(actor.label, [...(this.paths.get(actor.label) ?? []), ...edges.map(({ name }) => name)]);
    this.#learn(actor);
    if (definition.handlers) this.#learnTimers(actor);
    this.#run.tell(() => this.#changeText(before, actor, edges));
    return actor;
  }

  #definitionAt(key: string): DurableKind | undefined {
    return this.#definitions.find(({ kind }) => key.startsWith(`${kind.plural}.`));
  }

  #learn({ key, definition, record }: TrackedActor): void {
    const { reached, internal, receivers } = this.#run.knowledge;
    const { states } = this.charts.get(definition)!;
    for (const node of definition.handlers ? [] : activeNodes(definition.machine.root, record.actor.value))
      reached.add(states.get(node) ?? '');
    const { messages } = record.actor.outgoing ?? {};
    if (!messages) return;
    for (const message of messages) {
      if (!('to' in message)) continue;
      const kind = this.#definitionAt(message.to)?.kind.kind ?? '';
      internal.add(`${kind}.${message.event.type}`);
      receivers.add(kind);
      this.messages += 1;
    }
    const cycle = this.cycleOf(key) ?? [];
    for (const label of cycle) this.cycles.set(label, cycle.join(' → '));
  }

  /** A method that a client has called on this actor does not count, as nothing else may start its timer. */
  #learnTimers({ kind, label, definition, record: { actor } }: TrackedActor): void {
    const { internal, timed } = this.#run.knowledge;
    for (const id of Object.keys(actor.deadlines)) {
      const timer = actor.machine?.timers?.[id];
      const event = (timer?.event as { type: string } | undefined) ?? scheduledEvent(id, definition);
      if (!event || timer?.to || this.sent.has(`${label} ${event.type}`)) continue;
      for (const names of [internal, timed]) names.add(`${kind}.${event.type}`);
    }
  }

  /** `refuse` and `defer` end a step before its microstep is reported. The machine is Troupe's private copy. */
  #observeSelection(definition: DurableKind): void {
    const { machine } = definition;
    const { edges } = this.charts.get(definition)!;
    const select = machine.getTransitionData.bind(machine);
    machine.getTransitionData = (snapshot, event) => {
      const selected = select(snapshot, event);
      this.selected.set(`${definition.kind.kind}.${event.type}`, selected);
      for (const one of this.isProbing ? [] : selected)
        this.#run.knowledge.reached.add(edges.get(one)?.name ?? '');
      return selected;
    };
  }

  #onMicrostep(definition: DurableKind, id: string | undefined, microstep: Microstep): void {
    if (this.isProbing) return;
    const { event, snapshot, _transitions: transitions } = microstep;
    const { app, knowledge } = this.#run;
    const { states, edges } = this.charts.get(definition)!;
    const { kind } = definition.kind;
    const [label, release] = [`${kind} ${id}`, app.kinds.includes(definition) ? '' : 'earlier '];
    this.#run.bare.noteReceived(`${kind}.${event.type}`, event);
    const taken = this.#uncommitted.get(label) ?? new Set();
    this.#uncommitted.set(label, taken);
    for (const transition of transitions.filter((one) => edges.has(one))) {
      taken.add(edges.get(transition)!);
      knowledge.reached
        .add(release + edges.get(transition)!.name)
        .add(release + states.get(transition.source));
      if (transition.source.machine === definition.machine && !this.sent.has(`${label} ${event.type}`))
        knowledge.internal.add(`${kind}.${event.type}`);
    }
    for (const node of snapshot._nodes) knowledge.reached.add(release + (states.get(node) ?? ''));
  }

  #onDeadLetter({ origin, type, receiver, sender, message, code }: DeadLetterSpec): void {
    // A client has got the error.
    if (origin === 'client') return;
    const kind = this.#definitions.find(({ crd }) => crd!.metadata.name === receiver?.kind)?.kind.kind;
    const from = sender ? ` from ${this.live.get(sender)?.label ?? idOfKey(sender).name}` : '';
    const text = `${type}${from}${receiver ? ` to ${kind ?? receiver.kind} ${receiver.name}` : ''}: ${message}`;
    this.deadLetters.push(text);
    this.#run.tell(() => `dead letter: ${text}`);
    if (code === 'TOO_LARGE')
      this.#run.fail({
        check: 'exception',
        subject: `${kind}.${type}`,
        message: `A step cannot be stored: ${text}`,
      });
    this.#run.knowledge.warn(`letter ${kind} ${receiver && type}`, `A message became a dead letter: ${text}`);
  }

  /** Empty if nothing has changed that the user would see. */
  #changeText(before: TrackedActor | undefined, actor: TrackedActor, edges: readonly Edge[]): string {
    const [was, now] = [before && this.view(before), this.view(actor)];
    const [from, to] = [was ? stateLabel(was.value) : '', stateLabel(now.value)];
    const fields = Object.keys({ ...was?.context, ...now.context })
      .filter(
        (name) =>
          name !== 'object' &&
          (was ? show(was.context[name]) !== show(now.context[name]) : !actor.definition.handlers),
      )
      .map((name) => `${name} = ${show(now.context[name])}`);
    const changes = [
      ...(from === to || actor.definition.handlers ? [] : [`${from} → ${to}`.trim()]),
      ...fields,
      ...logChanges(before, actor),
    ].join(', ');
    const cause = edges.map(({ trigger }) => trigger).join(', ');
    return cause || changes ? `  ${actor.label}${cause && ` on ${cause}`}${changes && `: ${changes}`}` : '';
  }
}
