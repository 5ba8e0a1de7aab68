// The senders that wait for pending requests (ledger/pending.ts). A sender that repeats its request joins it again.

import { HEADER } from '../../../messaging/envelope.ts';
import { asFinal } from '../../../messaging/outcome.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { HeldMessages } from '../held-messages.ts';
import type { Completion, PendingRequest } from '../ledger/pending.ts';
import type { ActorMessage, ActorReply } from '../message.ts';

export const JOIN_LIMITS = { messages: 1_024 };

export class JoinedRequests {
  /** Each with the ID of the request that it waits for. */
  private readonly held: HeldMessages<ActorMessage, string>;

  constructor(clock: Clock) {
    this.held = new HeldMessages({ clock, limits: JOIN_LIMITS });
  }

  /** Beyond the limits, the oldest copy is told to retry. Its sender has usually replaced it already. */
  add(message: ActorMessage, id: string): void {
    const { held } = this;
    for (const oldest of held.messages()) {
      if (held.hasRoomFor(message)) break;
      held.answer(oldest, retryReply('too many copies of it wait'));
    }
    held.hold(message, id);
  }

  /** Call it once the completion is committed. */
  complete({ request, result }: Completion): void {
    const reply = completedReply(result);
    this.held.visit((message, id) => {
      if (id === request.id) this.held.answer(message, reply);
    });
  }

  /** Answers the senders of all other requests. */
  keepOnly(pending: readonly PendingRequest[], reply: () => ActorReply): void {
    this.held.visit((message, id) => {
      if (!pending.some((request) => request.id === id)) this.held.answer(message, reply());
    });
  }
}

export function completedReply(result: Completion['result']): ActorReply {
  return 'error' in result
    ? { ok: false, error: asFinal(result.error) }
    : { ok: true, value: result.value, headers: { [HEADER.result]: 'configured' } };
}

/** Not a 503 or a 429, which would say that the request was not applied. */
export function retryReply(why = 'its actor has moved'): ActorReply {
  const text = `the request was accepted, but ${why}; repeat it with the same ID`;
  return { ok: false, error: new TroupeError('TIMEOUT', text) };
}
