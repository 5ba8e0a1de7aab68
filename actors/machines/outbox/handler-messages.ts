// What one attempt of a handler sends to other actors. Its calls leave at once, and its sends with its result.
import type { AnyActorRef } from 'xstate';
import { idOfKey } from '../../../messaging/identity.ts';
import { taggedJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { EventMessage } from '../../runtime/index.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { HandlerMessages, HandlerRun, HandlerSend } from '../definition/outbox-protocol.ts';
import { refOfWork, scopeOfInvocation } from '../invocations/live-actor.ts';
import { bytesOf, checkMessagesFit } from '../record/stored-outbox.ts';
import { toJson } from '../xstate/json.ts';
import { HandlerCalls } from './handler-calls.ts';
import type { Outbox } from './outbox.ts';
import { runOfInvocation } from './runs.ts';
import { eventMessage } from './targets.ts';

/** Each commit stores all delayed sends of its actor. */
const MAX_DELAYED_BYTES = 128 * 1024;

/** `self` and `signal` are those of the invocation that runs the handler. */
export function messagesOfInvocation(
  self: Pick<AnyActorRef, 'sessionId'>,
  signal: AbortSignal,
): HandlerMessages {
  const scope = scopeOfInvocation(self);
  if (!scope?.handlerMessages)
    throw new TroupeError('UNSUPPORTED', 'call and send work only in a served kind');
  const run = runOfInvocation(refOfWork(self));
  return scope.handlerMessages({ uid: scope.uid, run, signal });
}

export function handlerMessages(owner: DurableOwner, outbox: Outbox, run: HandlerRun): HandlerMessages {
  const calls = new HandlerCalls(owner, outbox, run);
  const sends: HandlerSend[] = [];
  const messages: EventMessage[] = [];
  return {
    call: (to, event, key) => calls.call(to, event, key),
    send({ to, event, delayMs }) {
      const message = eventMessage(to, event, owner.actor.id);
      const { namespace, name } = idOfKey(message.to);
      const copy = withValues(message.event);
      toJson(copy, 'the event', () => {});
      messages.push(message);
      sends.push({ to: { ...to, address: { namespace, name } }, event: copy, delayMs });
    },
    async end() {
      await calls.stored();
      if (sends.length === 0) return undefined;
      // A result that its commit refuses would leave the actor stuck.
      checkMessagesFit(messages);
      const delayed = sends.filter(({ delayMs }) => delayMs !== undefined);
      const timers = owner.actor.current?.record.actor.machine?.timers;
      if (delayed.length === 0 || bytesOf([timers, taggedJson(delayed)]) <= MAX_DELAYED_BYTES) return sends;
      throw new TroupeError(
        'TOO_LARGE',
        `the delayed sends of one actor may have at most ${MAX_DELAYED_BYTES} bytes`,
      );
    },
  };
}
