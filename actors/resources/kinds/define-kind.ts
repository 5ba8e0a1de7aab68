// `defineKind`: builds the definition of a kind from its schema, machine and effects.

import type * as t from 'io-ts';
import type {
  AnyEventObject,
  AnyStateMachine,
  ContextFrom,
  EventFromLogic,
  StateValueFrom,
  TagsFrom,
} from 'xstate';
import type { TypedKind } from '../../../client/handle.ts';
import type { WithLog } from '../../../messaging/actor-log.ts';
import type { PublicTypes } from '../../../schemas/custom/public-snapshot.ts';
import type { Plain } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { ObjectOfPlural } from '../../../schemas/kind-types.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import type { EffectScope, MachineRecord } from '../../machines/index.ts';
import type { ActorDefinition, ControllerKind, DurableKind } from '../definition/definition.ts';
import type { Observe } from '../definition/observation.ts';
import { writeObjects } from '../reconcile/writes.ts';
import type { ActionOf, StatePath, Unstamped } from './machine-types.ts';
import { fromUserOptions } from './user-kind.ts';
import type {
  Codec,
  DefaultEvent,
  DefaultStatus,
  Options,
  UserKindOptions,
  UserObject,
  WithSpecInput,
} from './user-options.ts';

/** The scope of an effect, with the object typed as in the machine's context. */
export type ScopeOf<M extends AnyStateMachine> = Omit<EffectScope, 'object'> & Pick<ContextFrom<M>, 'object'>;

/** Implementations of the effects that a machine declares, with their parameters inferred. */
export type EffectsOf<M extends AnyStateMachine> = {
  readonly [Action in ActionOf<M> as Action['type']]?: (
    params: Action['params'],
    scope: ScopeOf<M>,
  ) => Promise<AnyEventObject | undefined>;
};

export interface KindOptions<M extends AnyStateMachine, Plural extends string = string>
  extends Omit<
    ControllerKind<ObjectOfPlural<Plural>>,
    'kind' | 'machine' | 'decodeEvent' | 'effects' | 'status' | 'observe' | 'reply' | 'stepper'
  > {
  readonly schema: Kind<Plural>;
  readonly machine: M;
  /** This codec checks the events that other actors and the kind's effects send. By default, none is accepted. */
  readonly events?: t.Mixed;
  readonly effects?: NoInfer<EffectsOf<M>>;
  readonly status?: (state: {
    readonly value: StateValueFrom<M>;
    readonly context: ContextFrom<M>;
  }) => Record<string, unknown> | undefined;
  readonly observe?: Observe<ContextFrom<M>>;
  /** Computes the reply to an event from the previous record and the new context. Default: `{ accepted }`. */
  readonly reply?: NoInfer<
    (
      event: Unstamped<EventFromLogic<M>>,
      record: MachineRecord<ContextFrom<M>>,
      after: ContextFrom<M>,
    ) => unknown
  >;
}

const isBuiltIn = (options: object): options is KindOptions<AnyStateMachine> =>
  (options as Partial<KindOptions<AnyStateMachine>> | undefined)?.schema?.plural !== undefined;

/** Defines a built-in kind, whose schema has Kubernetes' defaults and validation. */
export function defineKind<M extends AnyStateMachine, Plural extends string = string>(
  options: KindOptions<M, Plural>,
): ControllerKind;
/**
 * Defines a kind whose objects are actors that run an xstate machine. Run it in your service with `serve({ kinds })`,
 * in a new cluster with `startCluster({ definitions })`, or in a running cluster with `hostKinds()`.
 *
 * Errors: `INVALID` for a bad option, or a machine that lacks an implementation.
 *
 * @example
 * const Lamp = defineKind({
 *   kind: 'Lamp',
 *   machine: createMachine({ initial: 'off', states: { off: { on: { toggle: 'on' } }, on: {} } }),
 * });
 * await using app = await serve({ nats: 'nats://localhost:4222', kinds: [Lamp] });
 * await app.actor(Lamp, 'Kitchen').send({ type: 'toggle' });
 */
export function defineKind<
  Spec extends Codec | undefined = undefined,
  M extends AnyStateMachine = AnyStateMachine,
  Event = DefaultEvent<Spec, M>,
  Status = DefaultStatus<Spec, M>,
  Replies = unknown,
  Public extends object = Record<never, never>,
  Entry = unknown,
  PublicEntry = unknown,
>(
  options: UserKindOptions<Spec, M, Event, Status, Replies, Public, Entry, PublicEntry>,
): DurableKind &
  TypedKind<
    UserObject<Spec, M, Status> & WithSpecInput<Spec> & WithLog<Plain<Entry>>,
    Event,
    Replies,
    StatePath<StateValueFrom<M>>
  > & {
    /** For the types of `remoteActor` only. It has no value. */
    readonly '~public'?: PublicTypes<StateValueFrom<M>, Plain<Public>, TagsFrom<M>>;
    /** For the types of `remoteLog` only. It has no value. */
    readonly '~publicLog'?: { readonly type: Plain<PublicEntry> };
    /** For the types of `app.project` only. It has no value. */
    readonly '~state'?: { readonly state: StateValueFrom<M>; readonly context: Plain<ContextFrom<M>> };
  };
export function defineKind(options: KindOptions<AnyStateMachine> | Options): ActorDefinition {
  const { schema, events, effects, ...rest } = isBuiltIn(options)
    ? options
    : { ...fromUserOptions(options), events: undefined };
  const article = /^[AEIOU]/.test(schema.kind) ? 'an' : 'a';
  return {
    kind: schema,
    decodeEvent(value) {
      if (events) return decodeOrThrow(events, value, `an event for ${article} ${schema.kind}`);
      throw new TroupeError('BAD_REQUEST', `${article} ${schema.kind} accepts only the verbs of the API`);
    },
    effects: { note: async (details, scope) => void scope.recordEvent(details), writeObjects, ...effects },
    ...(rest as Pick<ActorDefinition, 'machine'>),
  };
}
