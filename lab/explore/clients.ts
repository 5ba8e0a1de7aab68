// Sends the events of one run as a client, and records their outcomes and the errors of their steps.
import { asCaller, isPresenceEvent, messageOf, readStored } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import type { ActorRef, TypedKind } from '../../client/handle.ts';
import type { ErrorHook } from '../../messaging/error-hook.ts';
import { RESERVED_EVENT } from '../../messaging/user-event.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Actors } from './actors.ts';
import { watchingFields } from './bare-events.ts';
import { assignerCode } from './code.ts';
import { callersOf, Followers } from './followers.ts';
import type { ExploredCall, SampleEvent } from './options.ts';
import { PLACEHOLDER } from './samples-file.ts';
import { isMistake, isUnstorable, type RunScope, show } from './scope.ts';
import type { SendStep } from './steps.ts';

type Outcome = Pick<ExploredCall, 'outcome' | 'reply'>;

export class Clients {
  readonly calls: ExploredCall[] = [];
  /** The labels of the actors that a client has created. */
  readonly created = new Set<string>();
  pending = 0;
  accepted = 0;
  readonly #run: RunScope;
  readonly #actors: Actors;
  readonly #followers: Followers;

  constructor(run: RunScope, actors: Actors) {
    this.#run = run;
    this.#actors = actors;
    this.#followers = new Followers(run, actors);
  }

  create(definition: DurableKind, id: string, spec: object): void {
    const { kind } = definition.kind;
    const label = `${kind} ${id}`;
    if (this.created.has(label) || this.#actors.find(label)) return;
    this.created.add(label);
    this.#run.tell(() => `a client creates ${label} with ${show(spec)}`);
    const applied = this.#handle(definition, id).apply(spec as never);
    void this.#track(
      `the spec of ${label}`,
      kind,
      applied.then(() => ({ outcome: 'accepted' })),
    );
  }

  send(definition: DurableKind, step: SendStep): void {
    const { app, knowledge, tell, bare } = this.#run;
    const { kind, id, caller = callersOf(app)[0] } = step;
    const event: SampleEvent = readStored(step.event);
    const { type, ...fields } = event;
    const [label, subject] = [`${kind} ${id}`, `${kind}.${type}`];
    // The event would create another actor, which the user's fakes could not tell from the first.
    if (this.#actors.deleted.some((one) => one.label === label)) return;
    const hasSpec = app.specs?.[kind] || knowledge.sources.hasInput(definition);
    if (hasSpec && !this.created.has(label) && !this.#actors.find(label)) return;
    if (isPresenceEvent(definition, type)) return void this.#follow(definition, step, caller);
    // A replay draws nothing, so only its steps show that a handler gets its input.
    if (fields.input !== undefined) knowledge.described.add(subject);
    if (step.fields === 'none' && !app.events?.[kind])
      asCaller(caller, () => this.#findFields(definition, step));
    if (!knowledge.maySend(app, kind, type)) return;
    if (step.fields === 'none' && !app.events?.[kind]) bare.noteSent(subject);
    this.#actors.sent.add(`${label} ${type}`);
    const who = caller ?? 'a client';
    tell(() =>
      definition.handlers
        ? `${who} calls ${type}(${fields.input === undefined ? '' : show(fields.input)}) on ${label}`
        : `${who} sends ${type}${Object.keys(fields).length > 0 ? ` ${show(fields)}` : ''} to ${label}`,
    );
    const call = { kind, id, event, ...(caller && { caller }) };
    const at = this.calls.push({ ...call, outcome: 'unknown' }) - 1;
    const request = this.#request(definition, call).catch((error) => {
      const cause =
        hasCode(error, 'STEP_FAILED') &&
        asCaller(caller, () => this.#probe(definition, id, () => definition.decodeEvent(step.event)));
      if (isMistake(cause)) this.#failStep(kind, id, type, cause);
      else if (hasCode(error, 'TOO_LARGE') && !error.details.applied) this.#failStep(kind, id, type, error);
      throw error;
    });
    void this.#track(`${type} for ${label}`, subject, request).then((outcome) => {
      this.calls[at] = { ...call, ...outcome };
    });
  }

  async #follow(
    definition: DurableKind,
    { kind, id, event: { type } }: SendStep,
    caller?: string,
  ): Promise<void> {
    if (!caller) return;
    this.#run.knowledge.described.add(`${kind}.${type}`);
    this.#actors.sent.add(`${kind} ${id} ${type}`);
    if (await this.#followers.set(definition, id, caller, type === definition.presence!.joined))
      this.accepted += 1;
  }

  readonly onError: ErrorHook = (cause, { type, kind, id, name }) => {
    if (type !== 'step') return;
    const { app, knowledge } = this.#run;
    const [label, subject] = [`${kind} ${id}`, `${kind}.${name}`];
    this.#actors.noteError(label, { cause, code: this.#assignerOf(subject, cause) });
    // No sender gets this error.
    if (app.kinds.some((one) => one.kind.kind === kind && isPresenceEvent(one, name)))
      return this.#failStep(kind, id, name, cause);
    const isStart = this.created.has(label) && !this.#actors.find(label);
    if (isStart && (isMistake(cause) || isUnstorable(cause)))
      return this.#failStep(kind, id, 'its creation', cause);
    // The step of a timer or a result leaves its actor stuck, which has a check of its own.
    const isSent = this.#actors.sent.has(`${label} ${name}`);
    if (!isUnstorable(cause) || RESERVED_EVENT.test(name) || !(isSent || knowledge.internal.has(subject)))
      return;
    const hasHandlers = app.kinds.some((one) => one.kind.kind === kind && one.handlers);
    if (hasHandlers && isSent && !app.events?.[kind] && !knowledge.described.has(subject))
      knowledge.needsSample.set(subject, `fails without an input ("${messageOf(cause)}")`);
    else this.#failStep(kind, id, name, cause);
  };

  /** The fields that the machine reads from an empty input. With `mustStart`, one that throws needs a sample. */
  inputFields(definition: DurableKind, id: string, mustStart: boolean): readonly string[] {
    const { knowledge, world } = this.#run;
    const { kind } = definition.kind;
    if (knowledge.inputs.has(kind)) return knowledge.inputs.get(kind)!;
    const read = new Set<string>();
    const spec = initialSpecOf(definition, id) ?? {};
    const start = (input: object) => definition.stepper.start(input, world.clock.now(), id);
    const error = this.#attempt(() => start(watchingFields(spec, (field) => read.add(field))));
    if (error && read.size > 0 && mustStart) knowledge.noteReads(kind, [...read]);
    // A machine that copies its whole input reads the fields later, from its context.
    if (read.size + Object.keys(spec).length === 0)
      this.#attempt(() => {
        if (JSON.stringify(start({ [PLACEHOLDER]: true }).context).includes(PLACEHOLDER))
          read.add(PLACEHOLDER);
      });
    knowledge.inputs.set(kind, [...read]);
    return [...read];
  }

  #failStep(kind: string, id: string, type: string, cause: unknown): void {
    const [label, subject] = [`${kind} ${id}`, `${kind}.${type}`];
    const context = this.#actors.find(label)?.record.actor.context;
    if (this.#run.bare.explains(cause, kind, `the step of ${type}`, context)) return;
    const message = isUnstorable(cause)
      ? `${label} cannot store its step on ${type}: ${messageOf(cause)}`
      : `${label} throws on ${type}: ${cause}`;
    this.#run.fail({ check: 'exception', subject, cause, message, code: this.#assignerOf(subject, cause) });
  }

  #assignerOf(subject: string, cause: unknown): unknown {
    const field = /context\.(\w+)/.exec(messageOf(cause))?.[1];
    return field && assignerCode(this.#actors.selected.get(subject) ?? [], field);
  }

  async #request(
    definition: DurableKind,
    { id, event, caller }: Omit<ExploredCall, 'outcome'>,
  ): Promise<Outcome> {
    const actor = this.#handle(definition, id);
    if (!definition.replies?.[event.type])
      return { outcome: (await actor.send(event, { caller })) ? 'accepted' : 'refused' };
    const reply: unknown = await actor.ask(event, { caller });
    const isHandler = definition.handlers?.names.has(event.type);
    return { outcome: 'accepted', reply: isHandler ? (reply as { output?: unknown }).output : reply };
  }

  async #track(what: string, subject: string, request: Promise<Outcome>): Promise<Outcome> {
    const { tell, knowledge } = this.#run;
    this.pending += 1;
    try {
      const result = await request;
      if (result.outcome === 'accepted') this.accepted += 1;
      else tell(() => `  ${what} is ignored`);
      if (result.reply !== undefined) tell(() => `  ${what} returns ${show(result.reply)}`);
      knowledge.invalid.set(subject, undefined);
      return result;
    } catch (error) {
      tell(() => `  ${what} fails: ${messageOf(error)}`);
      const isInvalid = hasCode(error, 'BAD_REQUEST', 'INVALID');
      if (!isInvalid || !knowledge.invalid.has(subject))
        knowledge.invalid.set(subject, isInvalid ? messageOf(error) : undefined);
      return {
        outcome: isInvalid || hasCode(error, 'CONFLICT', 'STEP_FAILED', 'NOT_FOUND') ? 'refused' : 'unknown',
      };
    } finally {
      this.pending -= 1;
    }
  }

  #handle(definition: DurableKind, id: string): ActorRef<KubeObject, SampleEvent> {
    return this.#run.world.client.actor(definition as TypedKind<KubeObject, SampleEvent>, { id });
  }

  /** Without a schema, only the machine shows whether an event has fields. A guessed value could be a false alarm. */
  #findFields(definition: DurableKind, { kind, id, event: { type } }: SendStep): void {
    const read = new Set<string>();
    this.#probe(definition, id, () => watchingFields({ type }, (field) => read.add(field)));
    if (read.size > 0) this.#run.knowledge.noteReads(`${kind}.${type}`, [...read]);
  }

  /** Computes the machine's step without committing it, and returns what it throws. */
  #probe(definition: DurableKind, id: string, event: () => SampleEvent): unknown {
    const { stepper, layout, kind, handlers } = definition;
    if (handlers) return undefined;
    const [actor, nowMs] = [this.#actors.find(`${kind.kind} ${id}`), this.#run.world.clock.now()];
    return this.#attempt(() => {
      const spec = actor ? undefined : initialSpecOf(definition, id);
      const object = { metadata: { name: id }, spec } as KubeObject;
      stepper.step(
        actor ? layout.stateOf(actor.record) : stepper.start(layout.inputOf(object), nowMs, id),
        event(),
        nowMs,
      );
    });
  }

  #attempt(step: () => void): unknown {
    this.#actors.isProbing = true;
    try {
      step();
      return undefined;
    } catch (error) {
      return error;
    } finally {
      this.#actors.isProbing = false;
    }
  }
}

export function initialSpecOf({ initialSpec, kind }: DurableKind, id: string): object | undefined {
  return initialSpec?.({ plural: kind.plural, namespace: 'default', name: id }) as object | undefined;
}
