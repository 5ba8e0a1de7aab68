// `defineKind`: builds the definition of a kind from its schema, machine and effects.

import type * as t from 'io-ts';
import type { AnyEventObject, AnyStateMachine, ContextFrom, StateMachine, StateValueFrom } from 'xstate';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { validateUpdate } from '../../../schemas/validate.ts';
import type { ActorDefinition, EffectScope } from '../definition.ts';
import type { Observe } from '../dispatch/observation.ts';
import { writeObjects } from '../dispatch/writes.ts';

type ActionOf<M> =
  M extends StateMachine<any, any, any, any, infer Action, any, any, any, any, any, any, any, any, any>
    ? Action
    : never;

/** The scope of an effect, with the object typed as in the machine's context. */
export type ScopeOf<M extends AnyStateMachine> = Omit<EffectScope, 'object'> & Pick<ContextFrom<M>, 'object'>;

/** Implementations of the effects that a machine declares, with their parameters inferred. */
export type EffectsOf<M extends AnyStateMachine> = {
  readonly [Action in ActionOf<M> as Action['type']]?: (
    params: Action['params'],
    scope: ScopeOf<M>,
  ) => Promise<AnyEventObject | undefined>;
};

export interface KindOptions<M extends AnyStateMachine>
  extends Omit<ActorDefinition, 'kind' | 'machine' | 'decodeEvent' | 'effects' | 'status' | 'observe'> {
  readonly schema: Kind;
  readonly machine: M;
  /** Codec of the events that other actors and the kind's effects send to it. */
  readonly events?: t.Type<any, any, unknown>;
  readonly effects?: NoInfer<EffectsOf<M>>;
  readonly status?: (state: {
    readonly value: StateValueFrom<M>;
    readonly context: ContextFrom<M>;
  }) => Record<string, unknown> | undefined;
  readonly observe?: Observe<ContextFrom<M>>;
}

export function defineKind<M extends AnyStateMachine>(options: KindOptions<M>): ActorDefinition {
  const { schema, events, effects, ...rest } = options;
  return {
    kind: schema,
    decodeEvent(value) {
      if (events) return decodeOrThrow(events, value, `an event for a ${schema.kind}`);
      throw new TroupeError('BAD_REQUEST', `a ${schema.kind} accepts only the verbs of the API`);
    },
    effects: { note: async (occurrence, scope) => void scope.note(occurrence), writeObjects, ...effects },
    checkUpdate: (before, after) => void orThrow(validateUpdate(before, after, schema)),
    ...(rest as Pick<ActorDefinition, 'machine'>),
  };
}
