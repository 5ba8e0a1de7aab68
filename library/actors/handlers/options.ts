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
import { isStandardSchema } from '../../../schemas/custom/standard-schema.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import {
  arrayOf,
  checkDefinition,
  checkedLater,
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
  OptionFunction,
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
  'compatibility',
  'shortKeys',
] as const;
type Shared = (typeof SHARED)[number];

export const HANDLERS_OPTIONS = fields<HandlersOptions<object, object>>({
  state: mandatory(must('a plain object', isPlainObject)),
  mutations: mapOf(ofType('function')),
  handlers: must('an object of functions', (all) => Object(all) === all),
  queries: mapOf(ofType('function')),
  inputs: mapOf(must('a Standard Schema', isStandardSchema)),
  internal: arrayOf(ofType('string'), 'an array of strings'),
  log: KIND_OPTIONS.fields.log,
  publicLog: KIND_OPTIONS.fields.publicLog,
  expireAfter: KIND_OPTIONS.fields.expireAfter,
  schedules: KIND_OPTIONS.fields.schedules,
  presence: KIND_OPTIONS.fields.presence,
  createOnMessage: ofType('boolean'),
  retry: checkedLater('the options of withRetry'),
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
  Internal extends string = never,
> extends KindOptions {
  /** The state of a new actor. A top-level field that a later release adds is also given to existing actors. */
  readonly state: State;
  /** Synchronous functions that change the state, and have no outside effects. Waiting calls share a commit. */
  readonly mutations?: Mutations &
    Named<MutationNames> &
    MutationsOf<
      MutationScope<NoInfer<State>, NoInfer<Entry>, NoInfer<OwnCalls<Names | MutationNames, Inputs>>>,
      MutationNames,
      NoInfer<Members>,
      NoInfer<Inputs>
    > &
    NoInfer<Synchronous<Mutations>>;
  /** Synchronous functions that read the committed state. They do not wait for a running handler. */
  readonly queries?: Queries &
    Readonly<
      Record<
        string,
        OptionFunction<
          NoInfer<Names | MutationNames>,
          QueryScope<NoInfer<State>>,
          QueryContext<NoInfer<State>>
        >
      >
    > &
    Validated<QueryScope<NoInfer<State>>, NoInfer<Inputs>>;
  /** A Standard Schema for the input of the function with that name. Default: inputs are not checked. */
  readonly inputs?: Inputs;
  /** The functions that are meant for timers, schedules and actors. `app.handler()` refuses them. Default: none. */
  readonly internal?: readonly Internal[];
  /** Gives each actor a log, which mutations and handlers get as `log`. */
  readonly log?: Log<Entry>;
  /** What callers of `app.handler()` see of an entry, or undefined to hide it. Default: the log is private. */
  readonly publicLog?: (entry: NoInfer<Plain<Entry>>) => PublicEntry | undefined;
  /** Deletes an actor this long after its last call or write (`idle`). It can be a function of `{ state, id }`. */
  readonly expireAfter?: LifecycleOptions<
    UserState<undefined, AnyStateMachine> & QueryContext<NoInfer<State>>
  >['expireAfter'];
  /** By name, calls that every actor gets on a schedule. `cron` and `timeZone` can be functions of `{ state, id }`. */
  readonly schedules?: LifecycleOptions<
    QueryContext<NoInfer<State>>,
    NoInfer<CallEvent<Names | MutationNames>>
  >['schedules'];
  /** The mutations that tell an actor who follows it. No sender may call them. Default: none. */
  readonly presence?: PresenceEvents<Members> & NoInfer<PresenceEvents<MutationNames>>;
  /** Whether a mutation or a handler creates an actor that does not exist. Default: true. */
  readonly createOnMessage?: boolean;
  /** Repeats a handler that throws, as `withRetry` does. Default: one attempt, without a timeout. */
  readonly retry?: RetryPolicy;
  /** How long a call's `requestId` prevents a second run, and returns the first outcome. Default: two minutes. */
  readonly requestIds?: NonNullable<KindOptions['requestIds']>;
  /** The age before which no limit deletes a dead letter of this kind. Default: 30 days. */
  readonly deadLetterRetention?: number | string;
  /** Gets the state, and returns what callers of `app.handler()` see as the snapshot's context. Default: `{}`. */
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
  Internal extends string = never,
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
    Members,
    Internal
  > {
  /** Async functions that can also call and do I/O. An actor runs one at a time. A kind with mutations needs none. */
  readonly handlers: Handlers &
    Named<Names> &
    Readonly<
      Record<
        string,
        OptionFunction<
          NoInfer<Names | MutationNames>,
          HandlerScope<NoInfer<State>, NoInfer<Entry>> &
            Refusing &
            Timing<NoInfer<OwnCalls<Names | MutationNames, Inputs>>>,
          HandlerScope<NoInfer<State>, NoInfer<Entry>>
        >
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
    internal?: readonly string[];
    presence?: PresenceEvents;
  } & Paths,
): void {
  checkPaths(options ?? {});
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
  for (const name of options.internal ?? [])
    if (!sorts.has(name)) throw refuse(`internal: "${name}" is neither a handler nor a query nor a mutation`);
  for (const name of Object.keys(inputs))
    if (!sorts.has(name))
      throw refuse(
        `inputs has a schema for "${name}", which is neither a handler nor a query nor a mutation`,
      );
}
