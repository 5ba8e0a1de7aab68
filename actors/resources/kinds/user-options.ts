// The types of the options of a user's kind. Their comments are the reference. docs/extending.md says how to add one.

import type * as t from 'io-ts';
import type {
  AnyStateMachine,
  ContextFrom,
  EventFromLogic,
  InputFrom,
  OutputFrom,
  StateValueFrom,
} from 'xstate';
import type { StandardSchema } from '../../../schemas/custom/standard-schema.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { LabelSelector } from '../../../schemas/references.ts';
import type {
  InvocationOptions,
  LifecycleOptions,
  Log,
  PresenceEvents,
  StreamSubscription,
} from '../../machines/index.ts';
import type { ActorLimits, RecordUpgrade } from '../../runtime/index.ts';
import type { WriteSubresource } from '../definition/definition.ts';
import type { KindRef, ObjectName } from '../definition/watch.ts';
import type { ActionOf, KernelEvent } from './machine-types.ts';
import type { RequestIdOptions } from './request-ids.ts';
import type { UserAdmission, UserScale } from './user-admission.ts';
import type { UserScope } from './user-scope.ts';

/** An io-ts codec, or a Standard Schema such as zod's or valibot's. */
export type Codec = t.Mixed | StandardSchema<unknown, unknown>;

type Stored<Spec> = Spec extends t.Mixed
  ? t.OutputOf<Spec>
  : Spec extends StandardSchema<infer _Input, infer Output>
    ? Output
    : never;

interface ObjectWith<Spec, Status> extends KubeObject<Spec, Status> {
  spec: Spec;
  status: Status;
}

/** An object of a user's kind, whose spec has the type of this codec. */
export type ObjectOf<Spec extends Codec, Status = Record<string, unknown>> = ObjectWith<Stored<Spec>, Status>;

/** The spec that a client writes: the input of the schema or, without one, of the machine. */
export type SpecInput<Spec, M extends AnyStateMachine> = Spec extends t.Mixed
  ? t.OutputOf<Spec>
  : Spec extends StandardSchema<infer Input, infer _Output>
    ? Input
    : InputFrom<M>;

/** Gives `apply` the input type of a Standard Schema. */
export type WithSpecInput<Spec> =
  Spec extends StandardSchema<infer Input, infer _Output>
    ? { readonly '~specInput'?: { readonly type: Input } }
    : unknown;

/** The object of a kind with these options. */
export type UserObject<Spec, M extends AnyStateMachine, Status = Record<string, unknown>> = ObjectWith<
  Spec extends Codec ? Stored<Spec> : InputFrom<M>,
  Status
>;

type OwnContext<Spec, M extends AnyStateMachine> = Spec extends Codec
  ? Omit<ContextFrom<M>, 'object'>
  : ContextFrom<M>;

/** An event of a machine that declares none. */
type UntypedEvent = { readonly type: string; readonly [field: string]: unknown };

/** The events that a machine takes from senders. */
export type EventOfMachine<M extends AnyStateMachine> = string extends EventFromLogic<M>['type']
  ? UntypedEvent
  : 'object.created' extends EventFromLogic<M>['type']
    ? Exclude<EventFromLogic<M>, Pick<KernelEvent, 'type'>>
    : Exclude<EventFromLogic<M>, { readonly type: 'outbox.failed' }>;

/** The events that a kind without `events` accepts. */
export type DefaultEvent<Spec, M extends AnyStateMachine> = Spec extends t.Mixed ? never : EventOfMachine<M>;

/** How a machine has ended. */
type Result<M extends AnyStateMachine> = {
  /** The machine's `output`, once it is in a final state. */
  readonly output?: OutputFrom<M>;
  /** The message of the unhandled error that stopped the machine. */
  readonly error?: string;
};

export type DefaultStatus<Spec, M extends AnyStateMachine> = Spec extends Codec
  ? { phase: StateValueFrom<M> } & Plain<Result<M>>
  : { phase: StateValueFrom<M>; context: Plain<ContextFrom<M>> } & Plain<Result<M>>;

/** A built-in kind by name, or the result of `defineKind`. */
export type RelatedKind = string | KindRef;

/** The objects that an actor depends on: those that it names, or those that its label selector matches. */
export type UserWatch<Own> =
  | { readonly kind: RelatedKind; readonly references: (object: Own) => readonly ObjectName[] }
  | { readonly kind: RelatedKind; readonly selector: (object: Own) => LabelSelector | undefined };

export type UserEffects<M extends AnyStateMachine, Own> = {
  readonly [Action in ActionOf<M> as Action['type']]?: (
    params: Action['params'],
    scope: UserScope<Own>,
    // biome-ignore lint/suspicious/noConfusingVoidType: an async function without a return has this type.
  ) => Promise<EventFromLogic<M> | undefined | void>;
};

/** What the functions among the options receive. */
export interface UserState<Spec, M extends AnyStateMachine> extends Result<M> {
  readonly id: string;
  readonly value: StateValueFrom<M>;
  readonly context: ContextFrom<M>;
  readonly object: UserObject<Spec, M>;
}

/** By event type, a pure function of the event and of the state that it led to. */
export type UserReplies<Spec, M extends AnyStateMachine, Event> = {
  readonly [Type in Extract<Event, { type: string }>['type']]?: (
    state: UserState<Spec, M> & { readonly event: Event & { readonly type: Type } },
  ) => unknown;
};

export interface UserKindOptions<
  Spec extends Codec | undefined,
  M extends AnyStateMachine,
  Event,
  Status,
  Replies = unknown,
  Public extends object = object,
  Entry = unknown,
  PublicEntry = unknown,
> extends InvocationOptions {
  /** The name of the kind, such as `Booking`. */
  readonly kind: string;
  /** Each actor of the kind runs this machine. */
  readonly machine: M;
  /**
   * The API group keeps kinds of the same name apart. It is a domain with at least one dot.
   * Default: `actors.troupe.dev`.
   */
  readonly group?: string;
  /** The `apiVersion` of each actor's object has this version after the group. Default: `v1`. */
  readonly version?: string;
  /** URLs, subjects and commands use this name for the kind. Default: its English plural, in lower case. */
  readonly plural?: string;
  /** Commands also accept these names for the kind. Default: none. */
  readonly shortNames?: readonly string[];
  /** `troupe get CATEGORY` lists all kinds of a category together. Default: none. */
  readonly categories?: readonly string[];
  /** If true, each actor is in a namespace, and its ID is unique only there. Default: true. */
  readonly namespaced?: boolean;
  /**
   * The spec is the configuration that a client writes in an actor's object. This schema validates it, and gives its
   * OpenAPI schema and its type. The machine then has the object in `context.object`. By default, any spec is accepted
   * and becomes the machine's `input`.
   */
  readonly spec?: Spec;
  /**
   * This schema validates the events that clients and other actors send. It need not list the results of effects. By
   * default any event is accepted, except that a kind whose `spec` is an io-ts codec accepts none.
   */
  // biome-ignore lint/suspicious/noExplicitAny: `Event` is inferred from the encoded type, whatever the decoded one is.
  readonly events?: t.Type<any, Event, unknown> | StandardSchema<Event, unknown>;
  /**
   * The machine's context, without `object`, must fit this Standard Schema. A step that breaks it fails, and a stored
   * actor that does not fit is never run. By default, the initial context declares the fields.
   */
  readonly contextSchema?: NoInfer<StandardSchema<unknown, OwnContext<Spec, M>>>;
  /**
   * If true, an event for an actor that does not exist creates it with an empty spec. Pass a function to return another
   * spec. Default: true without `spec`, and false with it.
   */
  readonly createOnMessage?: boolean | NoInfer<(actor: { readonly id: string }) => SpecInput<Spec, M>>;
  /**
   * These `(params, scope)` functions implement the `entry` actions of the same names. They run after the commit, so
   * they act only on stored state. The machine gets the event that one returns, or `effect.failed` if it throws. The
   * scope has `id`, `object`, `uid`, `fence`, `signal`, `apply`, `delete`, `send`, `ask` and `recordEvent`.
   * Default: none.
   */
  readonly effects?: NoInfer<UserEffects<M, UserObject<Spec, M>>>;
  /**
   * At every commit, this computes the status that clients read, from `{ id, value, context, object }`.
   * Default: `{ phase: value, output, error }`, and also `context` if the kind has no `spec`.
   */
  readonly status?: (state: NoInfer<UserState<Spec, M>>) => Status;
  /**
   * This pure function returns the context that callers of `app.handler()` see. By default they see `{}`, so that the
   * context stays private.
   */
  readonly publicContext?: (state: NoInfer<UserState<Spec, M>>) => Public;
  /** If true, callers of `app.handler()` who follow an actor also see its progress. Default: false. */
  readonly publicProgress?: boolean;
  /**
   * Troupe sends events of these two types, as `{ type, caller }`, when a caller starts or stops following the actor.
   * Nobody else may send them, so the actor can trust them. Default: none.
   */
  readonly presence?: NoInfer<PresenceEvents<EventFromLogic<M>['type']>>;
  /**
   * Field selectors can filter by these paths in the spec or the status, besides `state` and `status.phase`.
   * Default: none.
   */
  readonly selectableFields?: readonly string[];
  readonly expireAfter?: NoInfer<LifecycleOptions<UserState<Spec, M>>['expireAfter']>;
  readonly schedules?: NoInfer<LifecycleOptions<UserState<Spec, M>, EventOfMachine<M>>['schedules']>;
  /**
   * For each type of event, a function computes what `ask` resolves to. An event that has a reply, and no transition in
   * any state, is a query. By default, `ask` resolves to the actor's object.
   */
  readonly replies?: Replies & NoInfer<UserReplies<Spec, M, Event>>;
  /**
   * Each actor gets this log, for a list that would outgrow its context. The machine changes it with the log's actions.
   * Default: none.
   */
  readonly log?: Log<Entry>;
  /**
   * Returns what callers of `app.handler()` see of a log entry, or undefined to hide the entry. By default, they
   * cannot read the log.
   */
  readonly publicLog?: (entry: NoInfer<Plain<Entry>>) => PublicEntry | undefined;
  /**
   * Sets how long an actor remembers the `requestId` of a call and its reply, so that a repeat is not applied
   * again. Default: 24 hours.
   */
  readonly requestIds?: RequestIdOptions;
  /**
   * No limit deletes a dead letter of this kind before it has this age, such as `'2160h'`, so you have that long to
   * retry it. Default: 30 days.
   */
  readonly deadLetterRetention?: number | string;
  /**
   * Each entry turns the messages of a JetStream stream into events. Each message is applied once, and in order for its
   * actor. Default: none.
   */
  readonly subscribes?: readonly NoInfer<StreamSubscription<Event>>[];
  /**
   * An actor can own objects of these kinds. They are deleted with it, and it gets `related.changed` when one changes.
   * Default: none.
   */
  readonly owns?: readonly RelatedKind[];
  /**
   * An actor gets `related.changed` when an object changes that `references` names, or that the label `selector`
   * matches. Default: none.
   */
  readonly watches?: readonly NoInfer<UserWatch<UserObject<Spec, M>>>[];
  /** These hooks can change or deny a write of an actor's object before it is stored. Default: none. */
  readonly admission?: NoInfer<UserAdmission<UserObject<Spec, M>>>;
  /**
   * Each entry is a named write with its own RBAC permission, so that you can allow it alone. `admission` sees the name
   * in `request.subresource`. Default: none.
   */
  readonly subresources?: Readonly<
    Record<string, NoInfer<Pick<WriteSubresource<UserObject<Spec, M>>, 'update'>>>
  >;
  /**
   * These paths let `kubectl scale` and a HorizontalPodAutoscaler set the object's replicas. By default, it cannot be
   * scaled.
   */
  readonly scale?: UserScale;
  /** `troupe get` shows these columns, and reads each from its JSONPath. By default, it shows the phase. */
  readonly columns?: readonly { readonly name: string; readonly path: string; readonly wide?: boolean }[];
  /**
   * These migrations, oldest first, convert the actors that earlier releases have stored. Each has a `name`, an `up`,
   * and a `down` for a rolling update or a rollback. Only append to the list. Default: none.
   */
  readonly upgrades?: readonly RecordUpgrade[];
  /** These limits apply to each actor. One that you omit keeps its default. */
  readonly limits?: Partial<ActorLimits>;
}

/** The options of any kind. */
export type Options = UserKindOptions<Codec | undefined, AnyStateMachine, unknown, Record<string, unknown>>;
