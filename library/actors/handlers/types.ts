// The types of what queries, mutations and handlers get, and of the methods that call them.
import type { LogTrim } from '../../../actors/machines/index.ts';
import type { ReplyTo, TypedKind } from '../../../client/handle.ts';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import type { LogQuery, LogRange } from '../../../messaging/actor-log.ts';
import type { StandardSchema } from '../../../schemas/custom/standard-schema.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import type { Progress } from '../../progress/writer.ts';

/** The state and the identity of a call. A handler that also uses `call` or `send` takes a {@link HandlerScope}. */
export interface HandlerContext<State> {
  /** A copy of the actor's state. Changes to it are committed when the handler returns, and dropped if it throws. */
  readonly state: State;
  /** The ID of the actor. */
  readonly id: string;
  /** The end user who has made the call, as `authorize` has named it. A timer, a stream or an actor has none. */
  readonly caller?: string | undefined;
  /** The idempotency key of this call. It is the same when the handler runs again. */
  readonly key: string;
  /** Starts at 1, and counts the attempts of `retry`. A run after a crash continues the same attempt. */
  readonly attempt: number;
  /** Aborted when the attempt times out, or the actor is deleted or moves to another replica. */
  readonly signal: AbortSignal;
}

/** What a handler gets before its input. */
export interface HandlerScope<State, Entry = unknown> extends HandlerContext<State> {
  /** The actor's log, if the kind has the option `log`. */
  readonly log: HandlerLog<Entry>;
  /**
   * Methods that call another actor and resolve to its result. A call is applied once, also if this handler runs again,
   * and is not undone if it throws. Errors: those of the receiver; `CONFLICT` if actors would wait for each other, or
   * if an earlier run gave the call another input.
   */
  readonly call: <Kind extends AnyKind>(
    kind: Kind,
    id: ActorAddress,
    options?: ScopeCallOptions,
  ) => Calls<Kind>;
  /** Methods that send to any actor, without a result. The messages are committed with the handler's changes. */
  readonly send: <Kind extends AnyKind>(
    kind: Kind,
    id: ActorAddress,
    options?: ScopeSendOptions,
  ) => Sends<Kind>;
  /** The text with this name that pages see while the handler runs, if the kind has `publicProgress`. */
  readonly progress: (name: string) => Progress;
}

/** Its changes are committed when the handler returns, and dropped if it throws. */
export interface HandlerLog<Entry> {
  append(...entries: Entry[]): void;
  /** Removes the oldest or the newest entries. The others keep their positions. */
  trim(options: LogTrim): void;
  /** Reads the committed entries, without the changes of this call. */
  read(query?: LogQuery): Promise<LogRange<Plain<Entry>>>;
}

export interface ScopeCallOptions {
  /**
   * When the handler runs again, Troupe recognises the call by this key. By default it compares the input, so set a key
   * if the input differs in each run.
   */
  readonly key?: string;
}

export interface ScopeSendOptions {
  /** The message is sent this long after the sender's commit. By default, it is sent at once. */
  readonly delay?: number | string;
  /**
   * If the receiver refuses the message, this mutation or handler of the sender gets a `RefusedSend`. By default, the
   * refusal is listed in `failures`.
   */
  readonly onRefused?: string;
}

/** The input of the method that `onRefused` names. */
export interface RefusedSend<Input = unknown> {
  /** The receiver. Its `kind` is a name such as `wallets.actors.troupe.dev`. */
  readonly to: { readonly kind: string; readonly namespace: string; readonly id: string };
  readonly method: string;
  /** As it was sent. For a machine, it has the fields of the event. */
  readonly input: Input;
  /** What the receiver has passed to `refuse`. */
  readonly reason: string;
}

/** What a query gets before its input. */
export interface QueryContext<State> {
  /** A copy of the committed state. */
  readonly state: Readonly<State>;
  /** The ID of the actor. */
  readonly id: string;
}

/** What every handler and query gets besides its context, as in `HandlerScope<State> & Refusing`. */
export interface Refusing {
  /**
   * Ends the call by throwing. Its changes are dropped, it is not retried or reported as a failure, and the caller gets
   * `CONFLICT` with the reason as its message and `details.refused`. Pages see the reason too.
   */
  readonly refuse: (reason: string) => never;
}

/** What every handler gets besides its scope, as in `HandlerScope<State> & Timing`. A query gets only `now`. */
export interface Timing<Own = None> {
  /** The time at which this run has started, in epoch milliseconds. It follows virtual time. */
  readonly now: number;
  /** When the timer or schedule that has made this call was due, in epoch milliseconds. A retry keeps it. */
  readonly dueAt?: number | undefined;
  readonly timers: Timers<Own>;
}

/** The actor's named timers. Changes are committed when the function returns, and dropped if it throws. */
export interface Timers<Own = None> {
  /**
   * Methods that call a mutation or a handler of this actor at a date, or after a delay in milliseconds or such as
   * `'30m'`. It replaces the timer of that name.
   */
  set(name: string, when: number | string | Date): Own;
  /** `set<typeof Kind>` also checks the types of inputs that have no schema. */
  set<Kind>(name: string, when: number | string | Date): Sends<Kind>;
  /** Its call does not start, even if it is due already. It does nothing if there is no such timer. */
  cancel(name: string): void;
}

/** While TypeScript infers the functions of a kind, it knows only their names and their schemas. */
export type OwnCalls<Names extends string, Inputs> = {
  readonly [Name in Names]: Name extends keyof Inputs
    ? (...input: Argument<TypeIn<Inputs[Name], 'input'>>) => void
    : (input?: unknown) => void;
};

/** What a mutation gets before its input. */
export interface MutationScope<State, Entry = unknown, Own = None>
  extends Pick<HandlerScope<State>, 'state' | 'id' | 'caller' | 'send'>,
    Refusing,
    Timing<Own> {
  /** The actor's log, if the kind has the option `log`. */
  readonly log: Omit<HandlerLog<Entry>, 'read'>;
}

export type HandlerFunction<State, Entry = unknown, Own = None> = (
  context: HandlerScope<State, Entry> & Refusing & Timing<Own>,
  input: never,
) => unknown;
export type MutationFunction<State, Entry = unknown, Own = None> = (
  context: MutationScope<State, Entry, Own>,
  input: never,
) => unknown;

/** The mutations that `presence` names always have a caller. */
type ScopeOf<Name, Scope, Members> = Scope & (Name extends Members ? { readonly caller: string } : unknown);

/** A mutation that has a schema gets the schema's output. */
export type MutationsOf<Scope, Names extends string, Members, Inputs> = {
  readonly [Name in Names]?: (context: ScopeOf<Name, Scope, Members>, input: never) => unknown;
} & {
  readonly [Name in keyof Inputs]?: (
    context: ScopeOf<Name, Scope, Members>,
    input: TypeIn<Inputs[Name], 'output'>,
  ) => unknown;
};

export type QueryScope<State> = QueryContext<State> &
  Refusing &
  Pick<Timing, 'now'> &
  Pick<HandlerContext<State>, 'caller'>;
export type QueryFunction<State> = (context: QueryScope<State>, input: never) => unknown;

/** No function has the type that this gives to one with a promise as its result. */
export type Synchronous<Functions> = {
  readonly [Name in keyof Functions]: 0 extends 1 & ResultOf<Functions[Name]>
    ? unknown
    : [Extract<ResultOf<Functions[Name]>, PromiseLike<unknown>>] extends [never]
      ? unknown
      : 'a mutation cannot return a promise; remove async and await, or move it to handlers';
};

export type None = Record<never, never>;
export type AnyKind = Pick<TypedKind<unknown, unknown>, 'kind'>;
export type Schemas = Readonly<Record<string, StandardSchema>>;

export type InputOf<Handler> = Handler extends (context: never, ...input: infer Input) => unknown
  ? Input
  : never;
export type OutputOf<Handler> = Plain<Awaited<ResultOf<Handler>>>;
type ResultOf<Handler> = Handler extends (...args: never) => infer Result ? Result : never;

type TypeIn<Schema, Side extends 'input' | 'output'> = Schema extends StandardSchema
  ? NonNullable<Schema['~standard']['types']>[Side]
  : never;

/** A function that has a schema gets the schema's output. */
export type Validated<Context, Inputs> = {
  readonly [Name in keyof Inputs]?: (context: Context, input: TypeIn<Inputs[Name], 'output'>) => unknown;
};

/** The functions as their callers see them: one that has a schema takes the schema's input. */
export type WithInputs<Functions, Inputs> = [keyof Inputs] extends [never]
  ? Functions
  : {
      [Name in keyof Functions]: Name extends keyof Inputs
        ? (context: never, ...input: Argument<TypeIn<Inputs[Name], 'input'>>) => ResultOf<Functions[Name]>
        : Functions[Name];
    };

type Argument<Input> = undefined extends Input ? [input?: Input] : [input: Input];

export interface Callable<Handlers, Queries> {
  /** For the types of `call` and `send` only. It has no value. */
  readonly '~functions'?: { readonly handlers: Handlers; readonly queries: Queries };
}

type FunctionsOf<Kind, Part extends 'handlers' | 'queries'> =
  Kind extends Callable<unknown, unknown> ? NonNullable<Kind['~functions']>[Part] : never;

type Calls<Kind> = '~functions' extends keyof Kind
  ? HandlerCalls<FunctionsOf<Kind, 'handlers'> & FunctionsOf<Kind, 'queries'>>
  : Kind extends TypedKind<unknown, infer Event, infer Replies>
    ? {
        readonly [Type in TypeOf<Event>]: (
          ...fields: FieldsOf<Event, Type>
        ) => Promise<ReplyTo<Replies, Type, undefined>>;
      }
    : never;

type Sends<Kind> = '~functions' extends keyof Kind
  ? HandlerSends<FunctionsOf<Kind, 'handlers'>>
  : Kind extends TypedKind<unknown, infer Event>
    ? { readonly [Type in TypeOf<Event>]: (...fields: FieldsOf<Event, Type>) => void }
    : never;

export type HandlerCalls<All> = {
  readonly [Name in keyof All]: (...input: InputOf<All[Name]>) => Promise<OutputOf<All[Name]>>;
};
type HandlerSends<All> = { readonly [Name in keyof All]: (...input: InputOf<All[Name]>) => void };

type TypeOf<Event> = Event extends { readonly type: infer Type extends string } ? Type : never;

/** The method for an event of a machine takes the event's other fields. */
type FieldsOf<Event, Type> = Event extends unknown
  ? Type extends TypeOf<Event>
    ? None extends Omit<Event, 'type'>
      ? [fields?: Omit<Event, 'type'>]
      : [fields: Omit<Event, 'type'>]
    : never
  : never;
