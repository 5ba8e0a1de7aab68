// Sends the events of one run as a client, and records their outcomes.
import { asDurable, messageOf, readStored } from '../../actors/machines/index.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import type { ActorRef, TypedKind } from '../../client/handle.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Actors } from './actors.ts';
import type { ExploredCall, SampleEvent } from './options.ts';
import { isMistake, type RunScope, show } from './scope.ts';
import type { SendStep } from './steps.ts';

type Outcome = Pick<ExploredCall, 'outcome' | 'reply'>;

/** The fields that xstate and Troupe look for in any event. */
const NOT_FIELDS = /^(toJSON|then|constructor|[$_].*)$/;

export class Clients {
  readonly calls: ExploredCall[] = [];
  /** The labels of the actors that a client has created. */
  readonly created = new Set<string>();
  pending = 0;
  accepted = 0;
  readonly #run: RunScope;
  readonly #actors: Actors;

  constructor(run: RunScope, actors: Actors) {
    this.#run = run;
    this.#actors = actors;
  }

  create(definition: ActorDefinition, id: string, spec: object): void {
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

  send(definition: ActorDefinition, step: SendStep): void {
    const { app, knowledge, tell, fail } = this.#run;
    const { kind, id } = step;
    const event: SampleEvent = readStored(step.event);
    const { type, ...fields } = event;
    const [label, subject] = [`${kind} ${id}`, `${kind}.${type}`];
    // The event would create another actor, which the user's fakes could not tell from the first.
    if (this.#actors.deleted.some((one) => one.label === label)) return;
    if (app.specs?.[kind] && !this.created.has(label) && !this.#actors.find(label)) return;
    if (step.fields === 'none' && !app.events?.[kind]) this.#findFields(definition, step);
    if (!knowledge.maySend(app, kind, type)) return;
    this.#actors.sent.add(`${label} ${type}`);
    tell(() =>
      definition.handlers
        ? `a client calls ${type}(${fields.input === undefined ? '' : show(fields.input)}) on ${label}`
        : `a client sends ${type}${Object.keys(fields).length > 0 ? ` ${show(fields)}` : ''} to ${label}`,
    );
    const at = this.calls.push({ kind, id, event, outcome: 'unknown' }) - 1;
    const request = this.#request(definition, id, event).catch((error) => {
      const cause =
        hasCode(error, 'STEP_FAILED') &&
        this.#probe(definition, id, () => definition.decodeEvent(step.event));
      if (isMistake(cause))
        fail({ check: 'exception', subject, cause, message: `${label} throws on ${type}: ${cause}` });
      throw error;
    });
    void this.#track(`${type} for ${label}`, subject, request).then((outcome) => {
      this.calls[at] = { kind, id, event, ...outcome };
    });
  }

  async #request(definition: ActorDefinition, id: string, event: SampleEvent): Promise<Outcome> {
    const actor = this.#handle(definition, id);
    if (!definition.replies?.[event.type])
      return { outcome: (await actor.send(event)) ? 'accepted' : 'refused' };
    const reply: unknown = await actor.ask(event);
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

  #handle(definition: ActorDefinition, id: string): ActorRef<KubeObject, SampleEvent> {
    return this.#run.world.client.actor(definition as TypedKind<KubeObject, SampleEvent>, { id });
  }

  /** Without a schema, only the machine shows whether an event has fields. A guessed value could be a false alarm. */
  #findFields(definition: ActorDefinition, { kind, id, event: { type } }: SendStep): void {
    const read = new Set<string>();
    const get = (target: object, field: string | symbol): unknown => {
      if (typeof field === 'string' && !(field in target) && !NOT_FIELDS.test(field)) read.add(field);
      return Reflect.get(target, field);
    };
    this.#probe(
      definition,
      id,
      () => new Proxy<SampleEvent>({ type, at: this.#run.world.clock.now() }, { get }),
    );
    if (read.size > 0)
      this.#run.knowledge.needsSample.set(`${kind}.${type}`, `reads ${[...read].join(', ')}`);
  }

  /** Computes the machine's step without committing it, and returns what it throws. */
  #probe(definition: ActorDefinition, id: string, event: () => SampleEvent): unknown {
    const { stepper, layout, kind, handlers, initialSpec } = asDurable(definition);
    if (handlers) return undefined;
    const [actor, nowMs] = [this.#actors.find(`${kind.kind} ${id}`), this.#run.world.clock.now()];
    this.#actors.isProbing = true;
    try {
      const spec = actor ? undefined : initialSpec?.({ plural: kind.plural, namespace: 'default', name: id });
      const object = { metadata: { name: id }, spec } as KubeObject;
      stepper.step(
        actor ? layout.stateOf(actor.record) : stepper.start(layout.inputOf(object), nowMs, id),
        event(),
        nowMs,
      );
      return undefined;
    } catch (error) {
      return error;
    } finally {
      this.#actors.isProbing = false;
    }
  }
}
