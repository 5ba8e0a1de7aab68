// The types of the options of a user's kind. Their comments are the reference. CONTRIBUTING.md says how to add one.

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

type WithoutTime<Event> = Event extends { readonly at: number } ? Omit<Event, 'at'> : Event;

/** An event of a machine that declares none. */
type UntypedEvent = { readonly type: string; readonly [field: string]: unknown };

/** The events that a machine takes from senders. Those of `machineTypes` have an `at`, which the kernel sets. */
export type EventOfMachine<M extends AnyStateMachine> = string extends EventFromLogic<M>['type']
  ? UntypedEvent
  : 'object.created' extends EventFromLogic<M>['type']
    ? WithoutTime<Exclude<EventFromLogic<M>, Pick<KernelEvent, 'type'>>>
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
  ) => Promise<WithoutTime<EventFromLogic<M>> | undefined | void>;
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
  /** The machine that each actor runs. */
  readonly machine: M;
  /** A domain with at least one dot. Default: `actors.troupe.dev`. */
  readonly group?: string;
  /** Default: `v1`. */
  readonly version?: string;
  /** Default: the English plural of the kind, in lower case. */
  readonly plural?: string;
  /** Further names of the kind in commands. */
  readonly shortNames?: readonly string[];
  /** Groups of kinds that `get` lists together. */
  readonly categories?: readonly string[];
  /** Whether its actors are in namespaces. Default: true. */
  readonly namespaced?: boolean;
  /**
   * Validates the spec, and gives its OpenAPI schema and its type. The machine then has the object in
   * `context.object`. Without it, the spec is free-form and is the machine's `input`.
   */
  readonly spec?: Spec;
  /**
   * Validates the events that clients and other actors send. The results of effects need not be listed. Default: any
   * event, or none if `spec` is an io-ts codec.
   */
  // biome-ignore lint/suspicious/noExplicitAny: `Event` is inferred from the encoded type, whatever the decoded one is.
  readonly events?: t.Type<any, Event, unknown> | StandardSchema<Event, unknown>;
  /**
   * Whether an event for an actor that does not exist creates it, with an empty spec or the one that this function
   * returns. Default: true without `spec`, false with it.
   */
  readonly createOnMessage?: boolean | NoInfer<(actor: { readonly id: string }) => SpecInput<Spec, M>>;
  /**
   * `(params, scope)` functions that run after the commit. A returned event is sent to the machine, and an exception
   * arrives as `effect.failed`. The scope has `id`, `object`, `uid`, `fence`, `signal`, `apply`, `delete`, `send`,
   * `ask` and `recordEvent`.
   */
  readonly effects?: NoInfer<UserEffects<M, UserObject<Spec, M>>>;
  /**
   * Computes the status from `{ id, value, context, object }` at every commit. Default:
   * `{ phase: value, output, error }`, and without `spec` also `context`.
   */
  readonly status?: (state: NoInfer<UserState<Spec, M>>) => Status;
  /** The context that callers of `app.handler()` see. It must be a pure function. Default: `{}`. */
  readonly publicContext?: (state: NoInfer<UserState<Spec, M>>) => Public;
  /** Whether callers of `app.handler()` who follow an actor see its progress. Default: false. */
  readonly publicProgress?: boolean;
  /** The events, each `{ type, caller }`, that tell an actor who follows it. No sender may send them. Default: none. */
  readonly presence?: NoInfer<PresenceEvents<EventFromLogic<M>['type']>>;
  /** Paths in the spec or status that field selectors accept, besides `state` and `status.phase`. */
  readonly selectableFields?: readonly string[];
  readonly expireAfter?: NoInfer<LifecycleOptions<UserState<Spec, M>>['expireAfter']>;
  readonly schedules?: NoInfer<LifecycleOptions<UserState<Spec, M>, EventOfMachine<M>>['schedules']>;
  /** What `ask` resolves to. An event that has a reply and no transition in any state is a query. */
  readonly replies?: Replies & NoInfer<UserReplies<Spec, M, Event>>;
  /** Gives each actor a log, which the machine changes with the actions of this result of `defineLog`. */
  readonly log?: Log<Entry>;
  /** What callers of `app.handler()` see of an entry, or undefined to hide it. Default: the log is private. */
  readonly publicLog?: (entry: NoInfer<Plain<Entry>>) => PublicEntry | undefined;
  /** How long an actor remembers the `requestId` of a call, with its reply. Default: two minutes. */
  readonly requestIds?: RequestIdOptions;
  /** The age before which no limit deletes a dead letter of this kind, such as `'2160h'`. Default: 30 days. */
  readonly deadLetterRetention?: number | string;
  /** The release of Troupe whose behaviour the kind gets where releases differ. Default: `'0.5'`. */
  readonly compatibility?: '0.3' | '0.4' | '0.5';
  /**
   * Gives idempotency keys of at most 40 characters to a kind that Troupe 0.5.0 has run. Set it once you will not go
   * back to that release. Default: only other kinds have such keys.
   */
  readonly shortKeys?: boolean;
  /** JetStream messages that become events. Each is applied once, and in order for its actor. */
  readonly subscribes?: readonly NoInfer<StreamSubscription<Event>>[];
  /** Kinds of its children. They are deleted with it, and their changes arrive as `related.changed`. */
  readonly owns?: readonly RelatedKind[];
  /** Objects whose changes arrive as `related.changed`: those that it names, or that its label selector matches. */
  readonly watches?: readonly NoInfer<UserWatch<UserObject<Spec, M>>>[];
  /** Changes or denies writes of its objects. */
  readonly admission?: NoInfer<UserAdmission<UserObject<Spec, M>>>;
  /** Named writes with their own RBAC permission. `admission` sees the name in `request.subresource`. */
  readonly subresources?: Readonly<
    Record<string, NoInfer<Pick<WriteSubresource<UserObject<Spec, M>>, 'update'>>>
  >;
  /** Lets `kubectl scale` and a HorizontalPodAutoscaler set the replicas. */
  readonly scale?: UserScale;
  /** Columns of `get`, each with a JSONPath. Default: the phase. */
  readonly columns?: readonly { readonly name: string; readonly path: string; readonly wide?: boolean }[];
  /** Migrations of stored actors, oldest first. A rolling update and a rollback need `down`. */
  readonly upgrades?: readonly RecordUpgrade[];
  /** Limits of each actor. */
  readonly limits?: Partial<ActorLimits>;
}

/** The options of any kind. */
export type Options = UserKindOptions<Codec | undefined, AnyStateMachine, unknown, Record<string, unknown>>;
