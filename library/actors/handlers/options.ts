// The options of `defineHandlers`: their types, whose comments are the reference, and their validation.

import type { AnyStateMachine } from 'xstate';
import {
  type CallEvent,
  type LifecycleOptions,
  type Log,
  type PresenceEvents,
  type RetryPolicy,
  toJson,
} from '../../../actors/machines/index.ts';
import { KIND_OPTIONS, type UserKindOptions, type UserState } from '../../../actors/resources/index.ts';
import { isStandardSchema, type StandardSchema } from '../../../schemas/custom/standard-schema.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import {
  checkDefinition,
  fields,
  mandatory,
  mapOf,
  must,
  ofType,
  type Rule,
} from '../../../schemas/options.ts';
import { NO_PROMISE } from './mutations.ts';
import type {
  HandlerScope,
  MutationScope,
  MutationsOf,
  None,
  OwnCalls,
  QueryContext,
  QueryScope,
  Refusing,
  Synchronous,
  Timing,
  Validated,
} from './types.ts';

/** The options that are passed on to `defineKind`. */
const SHARED = [
  'kind',
  'group',
  'version',
  'plural',
  'shortNames',
  'categories',
  'namespaced',
  'selectableFields',
  'columns',
  'admission',
  'limits',
  'requestIds',
  'deadLetterRetention',
  'concurrency',
  'crashLimit',
  'upgrades',
  'subscribes',
  'publicProgress',
] as const;
type Shared = (typeof SHARED)[number];

export const HANDLERS_OPTIONS = fields<HandlersOptions<object, object>>({
  state: mandatory(must('a plain object', isPlainObject)),
  stateSchema: KIND_OPTIONS.fields.contextSchema,
  mutations: mapOf(ofType('function')),
  handlers: must('an object of functions', (all) => Object(all) === all),
  queries: mapOf(ofType('function')),
  inputs: mapOf(must('a Standard Schema', isStandardSchema)),
  log: KIND_OPTIONS.fields.log,
  publicLog: KIND_OPTIONS.fields.publicLog,
  expireAfter: KIND_OPTIONS.fields.expireAfter,
  schedules: KIND_OPTIONS.fields.schedules,
  presence: KIND_OPTIONS.fields.presence,
  createOnMessage: ofType('boolean'),
  retry: must('the options of withRetry', isPlainObject),
  publicState: ofType('function'),
  ...(Object.fromEntries(SHARED.map((name) => [name, KIND_OPTIONS.fields[name]])) as Record<Shared, Rule>),
});

/** TypeScript infers the names from this before it checks the functions, whose `timers` need them. */
type Named<Names extends string> = { readonly [Name in Names]?: unknown };

type KindOptions = Pick<UserKindOptions<undefined, AnyStateMachine, CallEvent, unknown>, Shared>;

/** The options besides `handlers`. `Names` are those of the handlers, and `MutationNames` those of the mutations. */
export interface CommonOptions<
  State,
  Public,
  Queries,
  Inputs,
  Entry,
  PublicEntry,
  Mutations,
  Names extends string,
  MutationNames extends string,
  Members extends string,
> extends KindOptions {
  /** A new actor starts with this state. Existing actors get each field that a later release adds, at any depth. */
  readonly state: State;
  /**
   * The state must fit this Standard Schema, and has its type. A call that breaks it fails, and a stored actor that
   * does not fit is never run. By default, `state` declares the fields.
   */
  readonly stateSchema?: StandardSchema;
  /**
   * These synchronous functions change the state, and must have no outside effects. Waiting calls share a commit, which
   * makes them faster than handlers. Default: none.
   */
  readonly mutations?: Mutations &
    Named<MutationNames> &
    MutationsOf<
      MutationScope<NoInfer<State>, NoInfer<Entry>, NoInfer<OwnCalls<Names | MutationNames, Inputs>>>,
      MutationNames,
      NoInfer<Members>,
      NoInfer<Inputs>
    > &
    NoInfer<Synchronous<Mutations>>;
  /** These synchronous functions read the committed state, so they do not wait for a running handler. Default: none. */
  readonly queries?: Queries &
    Readonly<Record<string, (context: QueryScope<NoInfer<State>>, input: never) => unknown>> &
    Validated<QueryScope<NoInfer<State>>, NoInfer<Inputs>>;
  /**
   * Each Standard Schema checks the input of the function with the same name. `app.handler()` reaches only these
   * functions. Default: none.
   */
  readonly inputs?: Inputs;
  /**
   * Each actor gets this log, for a list that would outgrow its state. Mutations and handlers have it as `log`.
   * Default: none.
   */
  readonly log?: Log<Entry>;
  /**
   * Returns what callers of `app.handler()` see of a log entry, or undefined to hide the entry. By default, they
   * cannot read the log.
   */
  readonly publicLog?: (entry: NoInfer<Plain<Entry>>) => PublicEntry | undefined;
  /**
   * Troupe deletes an actor when the time `idle` has passed since its last call or write, and it has no handler, timer
   * or delayed send left. `idle` can be a function of `{ state, id }`. By default, actors never expire.
   */
  readonly expireAfter?: LifecycleOptions<
    UserState<undefined, AnyStateMachine> & QueryContext<NoInfer<State>>
  >['expireAfter'];
  /**
   * Each named schedule makes a call to every actor at the times of `cron`. `cron` and `timeZone` can be functions of
   * `{ state, id }`, and the time zone is UTC unless you set it. Default: none.
   */
  readonly schedules?: LifecycleOptions<
    QueryContext<NoInfer<State>>,
    NoInfer<CallEvent<Names | MutationNames>>
  >['schedules'];
  /**
   * Troupe calls these two mutations when a caller starts or stops following the actor. Nobody else may call them, so
   * the actor can trust them. Default: none.
   */
  readonly presence?: PresenceEvents<Members> & NoInfer<PresenceEvents<MutationNames>>;
  /** If true, calling a mutation or a handler creates an actor that does not exist. Default: true. */
  readonly createOnMessage?: boolean;
  /** A handler that throws runs again by this policy, as with `withRetry`. Default: one attempt, without a timeout. */
  readonly retry?: RetryPolicy;
  /**
   * Sets how long a repeat with the same `requestId` gets the first outcome, instead of running again.
   * Default: 24 hours.
   */
  readonly requestIds?: NonNullable<KindOptions['requestIds']>;
  /**
   * No limit deletes a dead letter of this kind before it has this age, so you have that long to retry it. Default: 30
   * days.
   */
  readonly deadLetterRetention?: number | string;
  /**
   * Gets the state, and returns what callers of `app.handler()` see as the snapshot's context. By default they see
   * `{}`, so that the state stays private.
   */
  readonly publicState?: (state: NoInfer<State>) => Public;
}

export interface HandlersOptions<
  State,
  Handlers,
  Public = object,
  Queries = None,
  Inputs = None,
  Entry = unknown,
  PublicEntry = unknown,
  Mutations = None,
  Names extends string = never,
  MutationNames extends string = never,
  Members extends string = never,
> extends CommonOptions<
    State,
    Public,
    Queries,
    Inputs,
    Entry,
    PublicEntry,
    Mutations,
    Names,
    MutationNames,
    Members
  > {
  /**
   * These async functions can change the state, call other actors and do I/O. An actor runs one at a time. The option
   * is required unless the kind has `mutations`.
   */
  readonly handlers: Handlers &
    Named<Names> &
    Readonly<
      Record<
        string,
        (
          context: HandlerScope<NoInfer<State>, NoInfer<Entry>> &
            Refusing &
            Timing<NoInfer<OwnCalls<Names | MutationNames, Inputs>>>,
          input: never,
        ) => unknown
      >
    > &
    Validated<
      HandlerScope<NoInfer<State>, NoInfer<Entry>> &
        Refusing &
        Timing<NoInfer<OwnCalls<Names | MutationNames, Inputs>>>,
      NoInfer<Inputs>
    >;
}

type Paths = Pick<KindOptions, 'kind' | 'selectableFields' | 'columns'>;

const SELECTABLE_PATH = /^\.?(status\.phase$|status\.state\.|spec\.)/;
const COLUMN_PATH = /^\.(status(\.(phase|state|conditions)\b|$)|(metadata|spec|kind|apiVersion)\b)/;

/** Precedes the checks of `defineKind`, which do not know where the state is. They report values of a wrong type. */
function checkPaths({ kind, selectableFields, columns }: Paths): void {
  const problem = (option: string, path: string, root: string) => {
    const field = path.replace(/^\.?(status\b\.?)?((state|context)\b\.?)*/, '') || 'FIELD';
    return `${kind}: ${option}: "${path}" is not a field of the actor; for its state, write "${root}.${field}"`;
  };
  for (const path of [selectableFields].flat())
    if (typeof path === 'string' && !SELECTABLE_PATH.test(path))
      throw new TroupeError('INVALID', problem('selectableFields', path, 'status.state'));
  for (const path of [columns].flat().map((column) => column?.path))
    if (typeof path === 'string' && !COLUMN_PATH.test(path))
      throw new TroupeError('INVALID', problem('columns', path, '.status.state'));
}

/** Errors: `INVALID`. */
export function checkOptions(
  options: {
    kind: string;
    state: unknown;
    handlers?: object;
    mutations?: object;
    queries?: object;
    inputs?: object;
    presence?: PresenceEvents;
  } & Paths,
): void {
  checkPaths(options ?? {});
  // Deleting only the option would open each of its methods that has a schema.
  if (Object.hasOwn(options ?? {}, 'internal'))
    throw new TroupeError(
      'INVALID',
      `${options.kind}: HTTP reaches only the methods in inputs; ` +
        'delete the option internal, and remove its methods from inputs',
    );
  checkDefinition(HANDLERS_OPTIONS, options, options?.kind ?? 'defineHandlers');
  const refuse = (text: string) => new TroupeError('INVALID', `${options.kind}: ${text}`);
  try {
    toJson(options.state, 'state', () => {});
  } catch (error) {
    throw refuse((error as Error).message);
  }
  const { handlers = {}, mutations = {}, queries = {}, inputs = {} } = options;
  if (Object.keys({ ...handlers, ...mutations }).length === 0)
    throw refuse('mutations or handlers must be an object with at least one function');
  const sorts = new Map<string, string>();
  for (const [what, functions] of Object.entries({ handler: handlers, mutation: mutations, query: queries }))
    for (const [name, run] of Object.entries(functions)) {
      if (typeof run !== 'function') throw refuse(`the ${what} "${name}" must be a function`);
      // With a method `then`, awaiting the result of `of` would call it.
      if (!/^[A-Za-z_]\w*$/.test(name) || name === 'then') throw refuse(`"${name}" cannot name a ${what}`);
      if (run.length > 2) throw refuse(`the ${what} "${name}" takes several inputs; pass them as one object`);
      if (sorts.has(name)) throw refuse(`"${name}" names both a ${sorts.get(name)} and a ${what}`);
      sorts.set(name, what);
      if (what === 'handler' || run[Symbol.toStringTag] !== 'AsyncFunction') continue;
      const advice = what === 'query' ? 'work that waits belongs in a handler' : NO_PROMISE;
      throw refuse(`the ${what} "${name}" cannot be async; ${advice}`);
    }
  for (const [option, name] of Object.entries(options.presence ?? {})) {
    if (sorts.get(name) !== 'mutation') throw refuse(`presence.${option}: "${name}" is not a mutation`);
    if (Object.hasOwn(inputs, name)) throw refuse(`inputs has a schema for "${name}", which gets no input`);
  }
  for (const name of Object.keys(inputs))
    if (!sorts.has(name))
      throw refuse(
        `inputs has a schema for "${name}", which is neither a handler nor a query nor a mutation`,
      );
}
