// Types and declared actions for the `setup()` of a kind's machine, so that it needs no casts.

import type { MachineContext, StateMachine } from 'xstate';
import type { ErrorCode } from '../../../schemas/errors.ts';
import type { UntypedObject } from '../../../schemas/object.ts';
import { DELETE_SELF, type EventDetails, effect, type OutboxFailed } from '../../machines/index.ts';
import type { DependentsOutdated } from '../reconcile/writes.ts';

/** The current objects of `owns` and `watches`. Sent when they, the spec or the state change. */
export interface RelatedChanged {
  readonly type: 'related.changed';
  // Untyped: a program's machine reads fields such as `child.status.phase` without a cast.
  readonly children: readonly UntypedObject[];
  // Untyped: as for `children`.
  readonly watched: readonly UntypedObject[];
}

/** Events that the kernel sends to every machine. */
export type KernelEvent =
  | DependentsOutdated
  | RelatedChanged
  | { readonly type: 'object.created' }
  | { readonly type: 'object.changed' }
  | { readonly type: 'object.statusChanged' }
  | { readonly type: 'object.deleted' }
  | {
      readonly type: 'effect.failed';
      readonly effect: string;
      /** The parameters with which the effect was requested. Only for a user's kind. */
      readonly params?: unknown;
      readonly code: ErrorCode;
      readonly message: string;
    }
  | OutboxFailed
  | { readonly type: 'child.quarantined'; readonly child: string; readonly message: string };

/** An event as a machine receives it. */
export type MachineEvent<Event> = Event | KernelEvent;

/** The same for a built-in kind. `at` is the time of the step, in epoch milliseconds. */
export type StampedEvent<Event> = MachineEvent<Event> & { readonly at: number };

/** Each event of a union as its sender writes it, without `at`. */
export type Unstamped<Event> = Event extends unknown ? Omit<Event, 'at'> : never;

export interface MachineTypes<Context extends { readonly object: unknown }, Event> {
  readonly context: Context;
  readonly events: MachineEvent<Event>;
  /** The initial context is built from the input: `context: ({ input }) => ({ object: input.object, attempts: 0 })`. */
  readonly input: Pick<Context, 'object'>;
  readonly tags: 'settled';
}

/** The `types` of `setup()`: a context that holds the `object`, and the kind's own events. */
export function machineTypes<
  Context extends { readonly object: unknown },
  Event extends { readonly type: string } = never,
>(): MachineTypes<Context, Event> {
  return {} as MachineTypes<Context, Event>;
}

type BuiltInTypes<Context extends { readonly object: unknown }, Event> = Omit<
  MachineTypes<Context, Event>,
  'events'
> & { readonly events: StampedEvent<Event> };

/** As {@link machineTypes}, for a built-in kind. */
export function builtInTypes<
  Context extends { readonly object: unknown },
  Event extends { readonly type: string } = never,
>(): BuiltInTypes<Context, Event> {
  return {} as BuiltInTypes<Context, Event>;
}

/** Effects that the kernel implements. */
export const kernelEffects = {
  /** Publishes a fact. */
  announce: effect<{ readonly fact: string; readonly [field: string]: unknown }>(),
  /** Records a Kubernetes Event. */
  note: effect<EventDetails>(),
  /** Creates, updates and deletes other objects. */
  writeObjects: effect<Pick<DependentsOutdated, 'writes'>>(),
  /** See {@link deleteSelf}. */
  [DELETE_SELF]: effect(),
};

/**
 * An action that deletes the actor after this step. No later message reaches it.
 *
 * @example
 * createMachine({ on: { logOut: { actions: deleteSelf() } } });
 */
export function deleteSelf(): () => void {
  return ownEffect({ type: DELETE_SELF });
}

/** The named actions of a machine, each with the type of its parameters. */
export type ActionOf<M> =
  // biome-ignore format: only the fifth of xstate's 14 parameters is of interest.
  M extends StateMachine<infer _A, infer _B, infer _C, infer _D, infer Action, infer _F, infer _G, infer _H,
    infer _I, infer _J, infer _K, infer _L, infer _M, infer _N>
    ? Action
    : never;

/** The paths of the states in a state value, such as `shipping` and `shipping.packed`. */
export type StatePath<Value> = string extends Value ? string : PathIn<Value> & string;

type PathIn<Value> = Value extends string
  ? Value
  : { [Key in keyof Value & string]-?: Key | `${Key}.${StatePath<NonNullable<Value[Key]>>}` }[keyof Value &
      string];

/** The type of a machine that several kinds share, with the context of one of them. */
export type WithContext<M, Context extends MachineContext> =
  // biome-ignore format: only the first of xstate's 14 parameters changes.
  M extends StateMachine<infer _, infer A, infer B, infer C, infer D, infer E, infer F, infer G, infer H,
    infer I, infer J, infer K, infer L, infer N>
    ? StateMachine<Context, A, B, C, D, E, F, G, H, I, J, K, L, N>
    : never;

/** Narrows the event in a named action or guard, where xstate types it as any event. Throws for other types. */
export function eventOf<Event extends { readonly type: string }, Type extends Event['type']>(
  event: Event,
  ...types: Type[]
): Extract<Event, { type: Type }> {
  if ((types as string[]).includes(event.type)) return event as Extract<Event, { type: Type }>;
  throw new Error(`expected the event ${types.join(' or ')}, not ${event.type}`);
}

type KernelEffects = typeof kernelEffects;
type KernelEffect = {
  [Type in keyof KernelEffects]: { type: Type; params: Parameters<KernelEffects[Type]>[1] };
};

/** A kernel effect for `enqueue` inside `setup()`, where xstate does not know the machine's actions yet. */
export function kernelEffect(action: KernelEffect[keyof KernelEffect]): () => void {
  return ownEffect(action);
}

/** Like `kernelEffect`, for an effect that the machine declares itself. */
export function ownEffect(action: { readonly type: string; readonly params?: unknown }): () => void {
  return action as never;
}
