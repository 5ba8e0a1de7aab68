// What a user's machine calls to talk to other actors and to NATS subjects, and to refuse or defer their events.
import {
  type ActionArgs,
  type ActionFunction,
  type ActorRef,
  type AnyActorRef,
  type EventObject,
  enqueueActions,
  type MachineContext,
  type ParameterizedObject,
  type Snapshot,
  sendTo,
} from 'xstate';
import type { TypedKind } from '../../../client/handle.ts';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Publication } from '../../runtime/index.ts';
import { deferralError } from '../record/stored-deferred.ts';
import { PUBLISH } from '../xstate/protocol.ts';
import { targetOf } from './targets.ts';

/** A target for xstate's `sendTo`. It is only an address, and has none of the methods of a running xstate actor. */
export type ActorTarget<Event> = ActorRef<Snapshot<unknown>, Extract<Event, EventObject>>;

export type Params = ParameterizedObject['params'] | undefined;
export type Action<
  C extends MachineContext,
  X extends EventObject,
  E extends EventObject,
  P extends Params,
> = ActionFunction<C, X, E, P, never, never, never, never, never>;
export type ValueOr<Value, C extends MachineContext, X extends EventObject, E extends EventObject, P> =
  | Value
  | ((args: ActionArgs<C, X, E>, params: P) => Value);

/**
 * The actor with this ID, in the sender's namespace unless the address has one. A machine that sends to its own kind
 * gives the name of its CustomResourceDefinition, since its type cannot refer to itself.
 *
 * @example
 * createMachine({ entry: sendTo(() => actorOf(Wallet, 'ada'), { type: 'deposit', cents: 100 }) });
 */
export function actorOf<Event = EventObject & Record<string, unknown>>(
  kind: TypedKind<unknown, Event> | string,
  id: ActorAddress,
): ActorTarget<Event> {
  return targetOf(kind, id) as never;
}

/**
 * An action that publishes to a NATS subject through the outbox, with a `Nats-Msg-Id` that every repeat keeps.
 *
 * @example
 * createMachine({ entry: publish({ stream: 'ORDERS', subject: 'orders.paid', data: { cents: 100 } }) });
 */
export function publish<
  C extends MachineContext,
  X extends EventObject,
  P extends Params,
  E extends EventObject,
>(message: ValueOr<Publication, C, X, E, P>): Action<C, X, E, P> {
  const event = (args: ActionArgs<C, X, E>, params: P) => ({
    type: PUBLISH,
    publication: typeof message === 'function' ? message(args, params) : message,
  });
  return sendTo(() => ({}) as AnyActorRef, event) as never;
}

/**
 * An action that refuses the event: nothing of this step is stored or sent, and the sender gets `CONFLICT` with the
 * reason as its message. A handler takes `refuse` from its first argument instead.
 *
 * @example
 * createMachine({
 *   context: { cents: 0 },
 *   on: { close: { guard: ({ context }) => context.cents > 0, actions: refuse('the wallet is not empty') } },
 * });
 */
export function refuse<
  C extends MachineContext,
  X extends EventObject,
  P extends Params,
  E extends EventObject,
>(reason: ValueOr<string, C, X, E, P>): Action<C, X, E, P> {
  const action = enqueueActions((args: ActionArgs<C, X, E>, params: P) => {
    const text = typeof reason === 'function' ? reason(args, params) : reason;
    throw new TroupeError('CONFLICT', text, { details: { refused: true } });
  });
  return Object.assign(action, { isRefuse: true }) as never;
}

/** True for a result of {@link refuse}. */
export function isRefuseAction(value: unknown): boolean {
  return typeof value === 'function' && 'isRefuse' in value;
}

/**
 * An action that makes the event wait until the machine is in a state that does not defer it. Nothing else of this step
 * is stored or sent.
 *
 * @example
 * createMachine({
 *   initial: 'idle',
 *   states: {
 *     idle: { on: { mail: 'resting' } },
 *     resting: { after: { 1000: 'idle' }, on: { mail: { actions: defer() } } },
 *   },
 * });
 */
export function defer<
  C extends MachineContext,
  X extends EventObject,
  P extends Params,
  E extends EventObject,
>(): Action<C, X, E, P> {
  const action = enqueueActions(({ event, self }: ActionArgs<C, X, E>) => {
    if (self._parent) throw new Error("only a kind's own machine can defer an event, not a child machine");
    // A wildcard also matches xstate's own events.
    if (!event.type.startsWith('xstate.')) throw deferralError(event.type);
  });
  return Object.assign(action, { isDefer: true }) as never;
}
