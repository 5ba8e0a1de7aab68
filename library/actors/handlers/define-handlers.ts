// `defineHandlers`: a kind that is written as state and functions, and a typed client for it.

import {
  type CallEvent,
  type CallResult,
  type HandlersContext,
  isPresenceEvent,
  type MutationRun,
  RETURNED,
  toJson,
  withNewFields,
} from '../../../actors/machines/index.ts';
import { type DurableKind, defineKind, HANDLERS } from '../../../actors/resources/index.ts';
import type { TypedKind } from '../../../client/handle.ts';
import type { Client } from '../../../client/index.ts';
import type { AskOptions } from '../../../client/types.ts';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import type { WithLog } from '../../../messaging/actor-log.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import { systemRandom } from '../../../messaging/system/index.ts';
import { waitForActor } from '../../../messaging/system/waiter.ts';
import { formerResultOf } from '../../../migrations/records/handler-results.ts';
import type { PublicTypes } from '../../../schemas/custom/public-snapshot.ts';
import type { StandardSchema } from '../../../schemas/custom/standard-schema.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { refuseOptions } from '../../../schemas/options.ts';
import { throwWithOwnFields } from './errors.ts';
import { eventsSchemaOf } from './inputs.ts';
import { handlersMachine } from './machine.ts';
import { type KindCode, runMutation } from './mutations.ts';
import { type CommonOptions, checkOptions, type HandlersOptions } from './options.ts';
import { queryReplies } from './queries.ts';
import { checkOwnCall } from './timers.ts';
import type { Callable, HandlerCalls, InputOf, None, OutputOf, Schemas, WithInputs } from './types.ts';

export type CallOptions = Omit<AskOptions, 'until'>;

/** A method for each handler. It resolves to the handler's result, once its changes are committed. */
export type Methods<Handlers> = {
  readonly [Name in keyof Handlers]: (
    ...args: [] extends InputOf<Handlers[Name]>
      ? [input?: InputOf<Handlers[Name]>[0 & keyof InputOf<Handlers[Name]>], options?: CallOptions]
      : [input: InputOf<Handlers[Name]>[0], options?: CallOptions]
  ) => Promise<OutputOf<Handlers[Name]>>;
};

/** An overload of each query, so that one can still be a callback that gets further arguments. */
type QueryMethods<Queries> = {
  readonly [Name in keyof Queries]: (
    input: InputOf<Queries[Name]>[0],
    options: Pick<CallOptions, 'caller'>,
  ) => Promise<OutputOf<Queries[Name]>>;
};

/** The type of the schema's output, or else that of the initial state. */
type StateOf<Initial, Declared> = NoInfer<[Declared] extends [never] ? Initial : Declared>;

type Phase = 'idle' | 'running';
type EventOf<Handlers> = {
  [Name in keyof Handlers & string]: CallEvent<
    Name,
    InputOf<Handlers[Name]>[0 & keyof InputOf<Handlers[Name]>]
  >;
}[keyof Handlers & string];
type RepliesOf<Handlers> = { [Name in keyof Handlers]: () => Partial<CallResult<OutputOf<Handlers[Name]>>> };
type AnswersOf<Queries> = { [Name in keyof Queries]: () => OutputOf<Queries[Name]> };
type ObjectOf<State> = KubeObject<unknown, unknown> & { status: { phase: Phase; state: Plain<State> } };

export type HandlersKind<
  State,
  Handlers,
  Public = object,
  Queries = None,
  Entry = unknown,
  PublicEntry = unknown,
  Internal extends string = never,
> = DurableKind &
  Callable<Handlers, Queries> &
  TypedKind<
    ObjectOf<State> & WithLog<Plain<Entry>>,
    EventOf<Handlers> | EventOf<Queries>,
    RepliesOf<Handlers> & AnswersOf<Queries>,
    Phase | typeof RETURNED
  > & {
    /** For the types of `remoteActor` only. It has no value. */
    readonly '~public'?: PublicTypes<Phase, Plain<Public>, never>;
    /** For the types of `remoteActor` only. It has no value. */
    readonly '~internal'?: { readonly [Name in Internal]: true };
    /** For the types of `remoteLog` only. It has no value. */
    readonly '~publicLog'?: { readonly type: Plain<PublicEntry> };
    /** For the types of `app.project` only. It has no value. */
    readonly '~state'?: { readonly state: Plain<State> };
    /**
     * The methods of the actor with this ID. Errors: `CONFLICT` with the reason of `refuse` and `details.refused`;
     * `STEP_FAILED` with the message of an exception, whose name is in `details.name` and whose own fields are in
     * `details.fields`; and those of `ask` with `until`.
     */
    of(
      app: Pick<Client, 'actor'>,
      id: ActorAddress,
    ): Methods<Handlers> & QueryMethods<Queries> & HandlerCalls<Queries>;
  };

/**
 * Defines a kind whose actors have state, queries, mutations and async handlers in
 * place of a machine. A handler can run again after a crash, so pass its `key` to whatever it calls.
 * Errors: `INVALID`.
 *
 * @example
 * const Counter = defineHandlers({
 *   kind: 'Counter',
 *   state: { count: 0 },
 *   mutations: { add: ({ state }, amount: number) => (state.count += amount) },
 * });
 * await Counter.of(app, 'visits').add(1);
 */
export function defineHandlers<
  State extends object,
  Handlers extends object = None,
  Public extends object = object,
  Queries extends object = None,
  Inputs extends Schemas = None,
  Entry = unknown,
  PublicEntry = unknown,
  Mutations extends object = None,
  Names extends string = never,
  MutationNames extends string = never,
  Members extends string = never,
  Declared extends object = never,
>(
  options: { readonly state: State; readonly stateSchema?: StandardSchema<unknown, Declared> } & (
    | HandlersOptions<
        StateOf<State, Declared>,
        Handlers,
        Public,
        Queries,
        Inputs,
        Entry,
        PublicEntry,
        Mutations,
        Names,
        MutationNames,
        Members
      >
    | (CommonOptions<
        StateOf<State, Declared>,
        Public,
        Queries,
        Inputs,
        Entry,
        PublicEntry,
        Mutations,
        Names,
        MutationNames,
        Members
      > & {
        readonly handlers?: undefined;
        readonly mutations: unknown;
      })
  ),
): HandlersKind<
  StateOf<State, Declared>,
  WithInputs<keyof Mutations extends never ? Handlers : Handlers & Omit<Mutations, Members>, Inputs>,
  Public,
  WithInputs<Queries, Inputs>,
  Entry,
  PublicEntry,
  Exclude<keyof (Handlers & Mutations & Queries) & string, keyof Inputs>
> {
  checkOptions(options);
  const definition = definitionOf(options as never);
  checkSchedules(definition);
  return {
    ...definition,
    of(app, id, ...extra: unknown[]) {
      refuseOptions(extra, 'of', 'pass them to each call, and a namespace as { namespace, id }');
      return methodsOf(definition, app, id) as never;
    },
  };
}

function definitionOf(options: HandlersOptions<object, object>): DurableKind {
  const {
    state,
    stateSchema,
    handlers = {},
    mutations = {},
    queries = {},
    inputs,
    retry,
    publicState,
    ...kindOptions
  } = options;
  const code = { initial: state, handlers, mutations, log: options.log, kind: () => definition } as KindCode;
  const mutate = (run: MutationRun) => runMutation(code, run);
  // Callers do not tell a mutation from a handler, since a deploy can turn one into the other.
  const calls = Object.keys({ ...handlers, ...mutations });
  const names = [...calls, ...Object.keys(queries)];
  const checked = names.filter((name) => Object.hasOwn(inputs ?? {}, name));
  const internal = new Set(names.filter((name) => !checked.includes(name)));
  const stateOf = (context: HandlersContext) => withNewFields(context, state);
  const initial = JSON.parse(JSON.stringify(toJson(state, 'state', () => {})));
  const resultOf = ({ context, event }: { context: HandlersContext; event: CallEvent }) =>
    formerResultOf(context, event.call);
  const made = defineKind({
    ...kindOptions,
    ...{
      [HANDLERS]: {
        names: new Set(calls),
        mutations: new Map(Object.entries(code.mutations)),
        internal,
        mutate,
        source: { handlers, mutations, queries, publicState },
        initial,
      },
    },
    // The kernel adds `state` to the argument of their functions.
    expireAfter: options.expireAfter as never,
    schedules: options.schedules as never,
    machine: handlersMachine(code, retry),
    contextSchema: stateSchema as never,
    status: ({ value, context }) => ({ phase: value, state: stateOf(context) }),
    events:
      inputs &&
      eventsSchemaOf(
        [...checked, ...internal].filter((name) => !isPresenceEvent(options, name)),
        inputs,
      ),
    replies: {
      ...Object.fromEntries(calls.map((name) => [name, resultOf])),
      ...queryReplies(queries, stateOf),
    },
    publicContext: ({ context }) => publicState?.(stateOf(context)) ?? {},
  }) as DurableKind;
  const functions = new Map(
    names.map((name) => [name, Object.hasOwn(queries, name) ? 'query' : 'handler'] as const),
  );
  const definition: DurableKind = { ...made, kind: { ...made.kind, functions } };
  return definition;
}

function methodsOf(definition: DurableKind, app: Pick<Client, 'actor'>, id: ActorAddress): object {
  const actor = app.actor(definition as TypedKind<KubeObject, CallEvent>, id);
  const random = systemRandom();
  const callHandler = async (type: string, input: unknown, callOptions: CallOptions = {}) => {
    // A repeated request must have the same event.
    const call = callOptions.requestId ?? random.token(14);
    const event = { type, input, call, throws: true };
    const reply = await actor.ask(event, { ...callOptions, until: RETURNED }).catch(throwWithOwnFields);
    return outputOf(reply as Partial<CallResult>);
  };
  // As a callback, a query can get any second argument, and reading `caller` of a function throws.
  const callQuery = (type: string, input: unknown, options?: CallOptions) =>
    actor
      .ask({ type, input }, { caller: typeof options === 'object' ? options?.caller : undefined })
      .catch(throwWithOwnFields);
  const { functions, plural } = definition.kind;
  const methods = Array.from(functions!, ([type, sort]) => [
    type,
    (input?: unknown, options?: CallOptions) =>
      sort === 'query'
        ? callQuery(type, input, options)
        : waitForActor(() => callHandler(type, input, options), plural),
  ]);
  return Object.fromEntries(methods);
}

function outputOf({ call, output, error }: Partial<CallResult>): unknown {
  if (call === undefined) throw appliedWithoutResult('the actor no longer has its result');
  if (error) throw new TroupeError('STEP_FAILED', error.message, { details: { name: error.name } });
  return output;
}

function checkSchedules(definition: DurableKind): void {
  for (const [name, { event }] of Object.entries(definition.lifecycle?.schedules ?? {})) {
    try {
      checkOwnCall(definition, event);
    } catch (error) {
      throw new TroupeError(
        'INVALID',
        `${definition.kind.kind}: schedules.${name}.event: ${(error as Error).message}`,
      );
    }
  }
}
