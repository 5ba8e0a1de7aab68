// The actor logic with which a machine asks another actor and waits for its reply.
import { type AnyEventObject, type EventObject, fromPromise, type PromiseActorLogic } from 'xstate';
import type { ReplyTo, TypedKind } from '../../../client/handle.ts';
import type { ActorAddress } from '../../../messaging/actor-address.ts';
import { resolveActor } from '../../../messaging/actor-address.ts';
import { withCall } from '../../../messaging/telemetry/summary.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import {
  checkDefinition,
  checkedLater,
  fields,
  mandatory,
  must,
  refuseOptions,
} from '../../../schemas/options.ts';
import { refOfWork, scopeOfInvocation } from '../invocations/live-actor.ts';
import { ASKING_LOGIC } from '../xstate/invoke-identity.ts';
import { runOfInvocation } from './runs.ts';
import { targetOf } from './targets.ts';

const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export interface AskInput<Event> {
  /** This actor gets the event. A plain ID is in the sender's namespace. */
  readonly id: ActorAddress;
  /** The receiver applies this event once, even if a process crashes. */
  readonly event: Event;
  /**
   * The sender gets `TIMEOUT` after this long without a reply, and starts counting again after a crash. The event is
   * still delivered, so its outcome is then unknown. Default: `null`, which waits without a limit.
   */
  readonly timeoutMs?: number | null;
}

const isTimeout = (ms: unknown) => ms === null || (Number(ms) > 0 && Number(ms) <= MAX_TIMEOUT_MS);

export const ASK_INPUT = fields<AskInput<unknown>>({
  id: mandatory(checkedLater('an ID or { namespace, id }')),
  event: mandatory(checkedLater('an event')),
  timeoutMs: must(`from 1 to ${MAX_TIMEOUT_MS}, or null`, isTimeout),
});

type TypeOf<Event> = Extract<Event, EventObject>['type'];

/**
 * Logic for `invoke`. The event goes through the outbox once, and `onDone` gets the receiver's declared reply.
 * `onError` gets its refusal. It waits for as long as the receiver is down. With `type`, it takes only events of that
 * type, and its output has the type of their reply.
 *
 * @example
 * setup({ actors: { withdraw: askActor(Wallet, 'withdraw') } }).createMachine({
 *   invoke: { src: 'withdraw', input: { id: 'ada', event: { type: 'withdraw', cents: 100 } } },
 * });
 */
export function askActor<
  Event = EventObject & Record<string, unknown>,
  Replies = unknown,
  Type extends TypeOf<Event> = TypeOf<Event>,
>(
  kind: TypedKind<unknown, Event, Replies> | string,
  type?: Type,
): PromiseActorLogic<
  ReplyTo<Replies, Type, unknown extends Replies ? unknown : undefined>,
  AskInput<Event & { readonly type: Type }>
>;
export function askActor(
  kind: TypedKind<unknown, unknown, unknown> | string,
  type?: string,
  ...extra: unknown[]
): PromiseActorLogic<unknown, AskInput<AnyEventObject>> {
  refuseOptions([type, ...extra], 'askActor', 'set timeoutMs in the input of the invoke');
  targetOf(kind, '');
  const check = (input: unknown) => {
    const refuse = (text: string) => new TroupeError('BAD_REQUEST', text);
    checkDefinition(ASK_INPUT, input ?? {}, 'askActor', refuse);
    const { id, event, timeoutMs = null } = input as AskInput<AnyEventObject>;
    if (type !== undefined && event?.type !== type)
      throw refuse(`askActor: the event must have the type "${type}"`);
    return { to: targetOf(kind, id), event, timeoutMs };
  };
  const logic = fromPromise<unknown, AskInput<AnyEventObject>>(async ({ input, self, signal }) => {
    const scope = scopeOfInvocation(self);
    if (!scope?.callActor)
      throw new TroupeError('UNSUPPORTED', 'askActor runs only in a kind from defineKind');
    const { to, event, timeoutMs } = check(input);
    const run = runOfInvocation(refOfWork(self));
    const reply = scope.callActor(to, event, 'reply', run);
    if (timeoutMs === null) return reply;
    return new Promise((resolve, reject) => {
      const text = `no reply to "${event?.type}" within ${timeoutMs} ms; it may still be applied`;
      const timer = scope.world.clock.after(timeoutMs, () => {
        const name = typeof kind === 'string' ? kind : kind.kind.kind;
        const named = orElse(text, () => withCall(text, name, resolveActor(to.kind, to.address), event.type));
        reject(new TroupeError('TIMEOUT', named));
      });
      signal.addEventListener('abort', () => timer.cancel());
      reply.then(resolve, reject).finally(() => timer.cancel());
    });
  });
  ASKING_LOGIC.set(logic, check);
  return logic;
}
