// Decodes a bus message into an actor message, and encodes the actor's reply. Decoding throws errors for the sender.
// Replying never throws, because the change is already committed.

import type { AnyEventObject } from 'xstate';
import { asTroupeError, decode, encode, HEADER, respondError } from '../../../messaging/envelope.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import type { Message, Trace } from '../../../messaging/ports.ts';
import { userOf } from '../../../messaging/user-header.ts';
import { requestsDryRun } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { DEADLINE, EFFECT_FAILED, isVerb, WAKE } from '../../machines/decisions/decide.ts';
import { UPGRADE } from '../../machines/lifecycle/release.ts';
import { PROGRESS } from '../../machines/outbox/progress.ts';
import {
  messageIdOf,
  parseNumberHeader,
  parseOptionsHeader,
  requestIdentityOf,
  senderOf,
} from '../../resources/api/requests.ts';
import type { ActorMessage, ActorReply } from '../activation/mailbox.ts';

/** Events that only the kernel sends. They are rejected on the bus. */
const INTERNAL_EVENTS: ReadonlySet<string> = new Set([WAKE, DEADLINE, EFFECT_FAILED, PROGRESS, UPGRADE]);

/** Errors: `BAD_REQUEST` if the body is not an event, or is an internal event. */
export function decodeActorMessage(
  message: Message,
  answer: (answer: ActorReply) => void,
  newId: () => string,
  monotonicMs: number,
): ActorMessage {
  const { headers } = message;
  const timeoutMs = parseNumberHeader(headers[HEADER.timeout]);
  const [event, from, options] = [eventOf(message), senderOf(headers), parseOptionsHeader(headers)];
  // COMPAT(0.2.0): accepts writes without a session header.
  // Hosts of older releases send writes without a session.
  const isWrite = (from === 'api' || isVerb(event)) && !requestsDryRun(options);
  return {
    event,
    id: messageIdOf(headers) ?? newId(),
    identity: isWrite || headers[HEADER.session] ? requestIdentityOf(headers) : undefined,
    from,
    user: userOf(headers),
    fence: parseNumberHeader(headers[HEADER.fence]),
    traceparent: headers[HEADER.traceparent],
    untilMs: timeoutMs === undefined ? undefined : monotonicMs + timeoutMs,
    options,
    sizeBytes: message.data.length,
    answer,
  };
}

/** Replies if the sender expects it. A reply that cannot be sent is replaced by an error with the reason. */
export function respond(message: Message, given: ActorReply, trace: Trace): void {
  if (message.reply === undefined) return;
  try {
    if (given.ok) message.respond(encode(given.value), given.headers);
    else respondError(message, given.error);
  } catch (error) {
    trace.log('warn', 'failed to send a response', { subject: message.subject, message: String(error) });
    if (!given.ok) return;
    const why = `its reply cannot be sent: ${asTroupeError(error).message}`;
    respond(message, { ok: false, error: appliedWithoutResult(why) }, trace);
  }
}

function eventOf(message: Message): AnyEventObject {
  const event = decode(message.data) as AnyEventObject | undefined;
  if (typeof event?.type !== 'string') {
    throw new TroupeError('BAD_REQUEST', 'a message to an actor needs a "type"');
  }
  if (INTERNAL_EVENTS.has(event.type)) {
    throw new TroupeError(
      'BAD_REQUEST',
      `"${event.type}" is an internal event that only the actor's own host may send`,
    );
  }
  return event;
}
