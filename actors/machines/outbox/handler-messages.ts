// What one attempt of a handler sends to other actors. Its calls leave at once, and its sends with its result.

import type { AnyActorRef } from 'xstate';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { DurableOwner } from '../definition/definition.ts';
import type { HandlerMessages, HandlerRun } from '../definition/outbox-protocol.ts';
import { logFieldsOf } from '../effects/user-code.ts';
import { refOfWork, scopeOfInvocation, startOfInvocation } from '../invocations/live-actor.ts';
import { outboxOf } from '../record/stored-machine.ts';
import { CallSends } from './call-sends.ts';
import { HandlerCalls } from './handler-calls.ts';
import type { Outbox } from './outbox.ts';
import { runOfInvocation } from './runs.ts';
import { eventMessage } from './targets.ts';

/** `self` and `signal` are those of the invocation that runs the handler. */
export function messagesOfInvocation(
  self: Pick<AnyActorRef, 'sessionId'>,
  signal: AbortSignal,
  handler: Pick<HandlerRun, 'method' | 'code' | 'hasThrown'>,
): HandlerMessages {
  const scope = scopeOfInvocation(self);
  if (!scope?.handlerMessages)
    throw new TroupeError('UNSUPPORTED', 'call and send work only in a served kind');
  const run = runOfInvocation(refOfWork(self));
  const state = startOfInvocation(self)?.record.actor.context.state;
  return scope.handlerMessages({ uid: scope.uid, run, ...handler, state, signal });
}

/** `restart` aborts this attempt, and runs it again on the current state. */
export function handlerMessages(
  owner: DurableOwner,
  outbox: Outbox,
  run: HandlerRun,
  restart: () => void,
): HandlerMessages {
  const calls = new HandlerCalls(owner, outbox, run, restart);
  const sends = new CallSends(owner.actor.id);
  return {
    get callLimit() {
      return calls.limit;
    },
    get sendLimit() {
      return sends.sendLimit;
    },
    notes: calls.notes,
    call(to, event, key, note) {
      const { host, actor } = owner;
      const reply = calls.call(to, event, key, note);
      if (!host.callObserver) return reply;
      const receiver = orElse(undefined, () => eventMessage(to, { type: event.type }, actor.id).to);
      host.callObserver.called(actor.key, { type: 'call', to: receiver, method: event.type }, reply);
      return reply;
    },
    send: (send) => sends.send(send),
    checkTimers: (changes) => sends.checkTimers(owner.actor.current?.record, changes),
    async end(isMutation) {
      await calls.stored();
      const record = owner.actor.current?.record;
      const logs = outboxOf(record)?.calls?.[run.run];
      // A later attempt of a handler can send on purpose, for example to undo the call.
      const warn = ({ message }: Error) =>
        owner.host.world.trace.log('warn', message, { ...logFieldsOf(owner), actor: owner.actor.key });
      return sends.end(
        record,
        logs && { logs, made: calls.made, onAmbiguous: isMutation ? undefined : warn },
      );
    },
  };
}
