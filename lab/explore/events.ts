// What a client can send to a kind: the user's samples, or the types of its chart with fields from its schema.
import { isPresenceEvent, toJson } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { eventSchemaOf } from '../../library/http/openapi.ts';
import type { Random } from '../../messaging/ports.ts';
import { RESERVED_EVENT } from '../../messaging/user-event.ts';
import type { CustomResourceDefinition } from '../../schemas/custom/definition.ts';
import { orElse } from '../../schemas/errors.ts';
import { refuse } from '../../schemas/options.ts';
import { initialNodes } from './chart.ts';
import { initialSpecOf } from './clients.ts';
import { hasInvariant, isEvent, type SampleEvent, type SampleTools } from './options.ts';
import type { Run } from './run.ts';
import type { ValueSources } from './sources.ts';
import type { CreateStep, SendStep } from './steps.ts';
import { type Dice, drawValue, pick, type Schema, type ValueSource } from './values.ts';

export const DEFAULT_IDS = ['a', 'b'];
const MAX_DRAWS = 100;

/** An event whose fields are drawn only if it is chosen. */
export interface Candidate {
  readonly type: string;
  draw(dice: Dice): Pick<SendStep, 'event' | 'fields'> | undefined;
}

const stored = <T>(value: T): T => JSON.parse(JSON.stringify(toJson(value, 'the sample', () => {})));

/** It is built in the first run, and serves the same kind of all later runs. */
export class KindEvents {
  /** The types that a client can send, each with the schemas that describe it. */
  readonly types = new Map<string, Schema[]>();
  readonly #definition: DurableKind;
  readonly #document: object;

  constructor(definition: DurableKind) {
    const { kind, machine, replies = {}, eventCodec } = definition;
    const root: Schema = eventCodec ? eventSchemaOf(definition) : {};
    this.#definition = definition;
    this.#document = { '#': { components: { schemas: { [`${kind.kind}Event`]: root } } } };
    const variantsOf = (schema: Schema): Schema[] =>
      schema.$ref
        ? variantsOf(this.#resolve(schema.$ref))
        : ((schema.anyOf ?? schema.oneOf)?.flatMap(variantsOf) ?? [schema]);
    for (const variant of variantsOf(root)) {
      const names = variantsOf(variant.properties?.type ?? {}).flatMap((one) => one.enum ?? one.const ?? []);
      for (const name of names.map(String)) this.types.set(name, [...(this.types.get(name) ?? []), variant]);
    }
    const hasTypes = this.types.size > 0;
    for (const type of Object.values(definition.presence ?? {})) this.types.set(type, []);
    if (hasTypes) return;
    for (const type of [...machine.events, ...Object.keys(replies)] as string[])
      if (
        type &&
        !type.endsWith('*') &&
        !RESERVED_EVENT.test(type) &&
        (eventCodec || this.#accepts({ type }))
      )
        this.types.set(type, eventCodec ? [root] : []);
  }

  /** True if a new actor does something without an event. */
  get startsByItself(): boolean {
    return initialNodes(this.#definition.machine.root).some(
      ({ invoke, after, always, entry, type }) =>
        invoke.length + after.length > 0 ||
        (this.types.size === 0 && (always || entry.length > 0 || type === 'final')),
    );
  }

  /** True if a new actor invokes nothing, and handles one of these events. */
  waitsFor(candidates: readonly Candidate[]): boolean {
    const nodes = initialNodes(this.#definition.machine.root);
    return (
      nodes.every(({ invoke }) => invoke.length === 0) &&
      nodes.some(({ transitions }) => candidates.some(({ type }) => transitions.has(type)))
    );
  }

  /** Adds the events that only a wildcard of the chart takes. */
  addNames(sources: ValueSources): this {
    for (const name of this.#definition.eventCodec ? [] : sources.namesOf(this.#definition)) {
      const type = name.slice(this.#definition.kind.kind.length + 1);
      if (type && !this.types.has(type) && this.knows(type) && this.#accepts({ type }))
        this.types.set(type, []);
    }
    return this;
  }

  knows(type: string): boolean {
    const matches = (known: string) => known.endsWith('*') && type.startsWith(known.slice(0, -1));
    return this.types.has(type) || this.#definition.machine.events.some(matches);
  }

  /** Errors: `BAD_REQUEST` for a sample. */
  candidates(run: Run, id: string, random: Random): Candidate[] {
    const { kind } = this.#definition.kind;
    return (run.app.events?.[kind] ?? [...this.types.keys()]).flatMap((sample, index): Candidate[] => {
      if (typeof sample === 'string')
        return [{ type: sample, draw: (dice) => this.#draw(run, sample, dice) }];
      const event = typeof sample === 'function' ? sample(toolsOf(run, id, random)) : sample;
      const [{ eventFunctions }, name] = [run.knowledge, `${kind}[${index}]`];
      if (typeof sample === 'function' && !eventFunctions.get(name))
        eventFunctions.set(name, event !== undefined);
      if (event === undefined) return [];
      if (!isEvent(event))
        refuse(`app.events.${kind}`, 'a function must return an event with a type, or nothing');
      return [{ type: event.type, draw: () => ({ event: stored(event) }) }];
    });
  }

  /** Undefined if a client does not or cannot create the actor. */
  spec(run: Run, id: string, dice: Dice): object | undefined {
    const { random } = dice;
    const { kind, crd, isPlain } = this.#definition;
    const samples = run.app.specs?.[kind.kind] ?? run.knowledge.sources.samples.get(kind.kind);
    if (samples) {
      const sample = pick(random, samples);
      const spec = typeof sample === 'function' ? sample(toolsOf(run, id, random)) : sample;
      return spec && stored(spec);
    }
    const { needsSample, sources } = run.knowledge;
    const typed = isPlain && sources.schemaOf(this.#definition, kind.kind);
    if (typed) {
      sources.drawn.add(kind.kind);
      return stored(drawValue(typed, this.#source(run, dice)) as object);
    }
    if (isPlain)
      return void needsSample.set(kind.kind, needsSample.get(kind.kind) ?? 'is not created by an event');
    const schema = (crd as CustomResourceDefinition).spec!.versions[0]!.schema!.openAPIV3Schema as Schema;
    return drawValue(schema.properties!.spec!, this.#source(run, dice)) ?? {};
  }

  #draw(run: Run, type: string, dice: Dice): ReturnType<Candidate['draw']> {
    const name = `${this.#definition.kind.kind}.${type}`;
    const { described, needsSample, sources } = run.knowledge;
    if (isPresenceEvent(this.#definition, type)) {
      described.add(name);
      return { event: { type } };
    }
    const samples = sources.samples.get(name);
    if (samples) {
      described.add(name);
      return { event: { ...pick(dice.random, samples), type } };
    }
    const own = this.types.get(type) ?? [];
    const hasSchema =
      own[0] && (!this.#definition.handlers || Object.keys(own[0].properties?.input ?? {}).length > 0);
    const typed = !hasSchema && sources.schemaOf(this.#definition, name);
    const schemas = typed ? typed.anyOf! : own;
    if (schemas.length === 0) return { event: { type }, fields: 'none' };
    for (let draws = 0; draws < MAX_DRAWS; draws += 1) {
      const event = stored({
        ...(drawValue(
          pick(dice.random, schemas),
          this.#source(run, draws < MAX_DRAWS / 2 ? dice : { ...dice, edgeRate: 0 }),
        ) as object),
        type,
      });
      if (!this.#accepts(event)) continue;
      if (hasSchema || typed) described.add(name);
      if (typed && Object.keys(event).length > 1) sources.drawn.add(name);
      return { event, fields: 'schema' };
    }
    if (!described.has(name)) needsSample.set(name, 'has a schema that refuses the generated values');
    return undefined;
  }

  #accepts(event: SampleEvent): boolean {
    return orElse(false, () => Boolean(this.#definition.decodeEvent(event)));
  }

  #resolve(ref: string): Schema {
    return ref.split('/').reduce<object>((parent, name) => Reflect.get(parent, name) ?? {}, this.#document);
  }

  /** A string is the ID of an actor: of the kind that its field names, or else of any. */
  #source({ app }: Run, dice: Dice): ValueSource {
    const words = (field: string) => {
      const names = app.kinds.map(({ kind }) => kind.kind);
      const named = names.filter((name) => field.toLowerCase().includes(name.toLowerCase()));
      const ids = (named.length > 0 ? named : names).flatMap((name) => app.ids?.[name] ?? DEFAULT_IDS);
      return ids.length > 0 ? ids : DEFAULT_IDS;
    };
    return { ...dice, words, resolve: (ref) => this.#resolve(ref) };
  }
}

/** The events of all kinds of an exploration. */
export class AppEvents {
  /** By release and kind. */
  readonly #events = new Map<string, KindEvents>();

  /** `Kind.type` of all events that a client could send. */
  names(run: Run): string[] {
    return run.app.kinds
      .filter(({ kind }) => !run.app.events?.[kind.kind])
      .flatMap((one) => [...this.of(run, one).types.keys()].map((type) => `${one.kind.kind}.${type}`));
  }

  /** Errors: `BAD_REQUEST` for a name in the file of samples that no kind has. */
  checkSamples(run: Run, file: string): void {
    const known = [...run.app.kinds, ...(run.app.from ?? [])].flatMap((one) => [
      one.kind.kind,
      ...[...this.of(run, one).types.keys()].map((type) => `${one.kind.kind}.${type}`),
    ]);
    for (const name of run.knowledge.sources.samples.keys())
      if (!known.includes(name))
        refuse(file, `there is no ${name}; the names are ${[...new Set(known)].join(', ')}`);
  }

  /** What a client can do with this actor now. Errors: `BAD_REQUEST` for a sample. */
  offers(
    run: Run,
    definition: DurableKind,
    id: string,
    dice: Dice,
  ): { creation?: CreateStep; candidates: Candidate[] } {
    const { app, actors, knowledge, clients } = run;
    const { kind } = definition.kind;
    const [events, actor] = [this.of(run, definition), actors.find(`${kind} ${id}`)];
    if (actors.deleted.some((one) => one.kind === kind && one.id === id)) return { candidates: [] };
    const hasSpec = app.specs?.[kind] || knowledge.sources.hasInput(definition);
    if (!actor && (!definition.initialSpec || hasSpec || knowledge.needsSample.has(kind))) {
      const spec = events.spec(run, id, dice);
      return { creation: spec && { type: 'create', kind, id, spec }, candidates: [] };
    }
    const candidates = events
      .candidates(run, id, dice.random)
      .filter(({ type }) => this.#isKnown(run, definition, type) && knowledge.maySend(app, kind, type));
    if (actor || definition.handlers || !definition.isPlain || !knowledge.mayStart(app, kind))
      return { candidates };
    // A kind that the test sends nothing to needs no sample.
    const mustStart = events.types.size > 0 || knowledge.sources.hasPlainMachines;
    if (clients.inputFields(definition, id, mustStart).length > 0)
      return { candidates: knowledge.needsSample.has(kind) ? [] : candidates };
    if (!events.startsByItself) return { candidates };
    // Invariants and lists of events can rely on each actor having had its first event.
    const mayRely = app.events?.[kind]?.length || hasInvariant(app);
    if (mayRely && events.waitsFor(candidates)) return { candidates };
    return {
      creation: { type: 'create', kind, id, spec: initialSpecOf(definition, id)!, isGuess: true },
      candidates,
    };
  }

  /** Errors: `BAD_REQUEST` if no release of the kind has the event. */
  #isKnown(run: Run, definition: DurableKind, type: string): boolean {
    const events = this.of(run, definition);
    if (events.knows(type)) return true;
    const { kind } = definition.kind;
    const releases = [...run.actors.charts.keys()].filter((one) => one.kind.kind === kind);
    if (releases.some((one) => this.of(run, one).knows(type))) return false;
    return refuse(
      `app.events.${kind}`,
      `it has no event "${type}"; it has ${[...events.types.keys()].join(', ')}`,
    );
  }

  of({ app, knowledge }: Run, definition: DurableKind): KindEvents {
    const name = `${app.kinds.includes(definition)} ${definition.kind.kind}`;
    if (!this.#events.has(name))
      this.#events.set(name, new KindEvents(definition).addNames(knowledge.sources));
    return this.#events.get(name)!;
  }
}

function toolsOf({ state, steps }: Run, id: string, random: Random): SampleTools {
  return { id, serial: steps.length + 1, actors: state.actors, pick: (choices) => pick(random, choices) };
}
