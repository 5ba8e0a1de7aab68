// The senders that wait for pending requests (ledger/pending.ts). They are held outside the mailbox. Nothing about them
// is stored: a sender repeats its request, also to the next owner, and joins it again.

import { HEADER } from '../../../messaging/envelope.ts';
import { asFinal } from '../../../messaging/outcome.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Completion, PendingRequest } from '../ledger/pending.ts';
import type { ActorMessage, ActorReply } from '../message.ts';

export const JOIN_LIMITS = { messages: 1_024, bytes: 16 * 1024 * 1024 };

export class JoinedRequests {
  /** Each with the ID of the request that it waits for, oldest first. */
  private readonly held = new Map<ActorMessage, string>();
  private bytes = 0;

  /** Beyond the limits, the oldest copy is told to retry. Its sender has usually replaced it already. */
  add(message: ActorMessage, id: string): void {
    this.held.set(message, id);
    this.bytes += message.sizeBytes ?? 0;
    for (const oldest of this.held.keys()) {
      if (this.held.size <= JOIN_LIMITS.messages && this.bytes <= JOIN_LIMITS.bytes) break;
      this.answer(oldest, retryReply('too many copies of it wait'));
    }
  }

  /** Call it once the completion is committed. */
  complete({ request, result }: Completion): void {
    const reply: ActorReply =
      'error' in result
        ? { ok: false, error: asFinal(result.error) }
        : { ok: true, value: result.value, headers: { [HEADER.result]: 'configured' } };
    for (const [message, id] of this.held) if (id === request.id) this.answer(message, reply);
  }

  /** Answers the senders of all other requests. */
  keepOnly(pending: readonly PendingRequest[], reply: () => ActorReply): void {
    for (const [message, id] of this.held)
      if (!pending.some((request) => request.id === id)) this.answer(message, reply());
  }

  private answer(message: ActorMessage, reply: ActorReply): void {
    this.held.delete(message);
    this.bytes -= message.sizeBytes ?? 0;
    message.answer(reply);
  }
}

/** Not a 503 or a 429, which would say that the request was not applied. */
export function retryReply(why = 'its actor has moved'): ActorReply {
  const text = `the request was accepted, but ${why}; repeat it with the same ID`;
  return { ok: false, error: new TroupeError('TIMEOUT', text) };
}
