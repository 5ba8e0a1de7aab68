// A message to an actor, and its reply. Its origin is classified once, where it enters the host. Origins are derived
// from the wire format, and are never sent.

import { asTroupeError, decode, encode, HEADER, respondError } from '../../messaging/envelope.ts';
import type { ConsumerRef } from '../../messaging/jetstream.ts';
import { appliedWithoutResult } from '../../messaging/outcome.ts';
import type { Headers, Message, Trace } from '../../messaging/ports.ts';
import { type Identity, parseStamp, type Stamp } from '../../messaging/session.ts';
import { type UserInfo, userOf } from '../../messaging/user-header.ts';
import { type Options, requestsDryRun } from '../../messaging/verb-options.ts';
import { TroupeError } from '../../schemas/errors.ts';

export interface ActorEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

/** The option `origin` of a stream message. */
export interface StreamOrigin extends ConsumerRef {
  readonly timeMicros: number;
}

/** The session is the subscription's key, and the sequence is that of the stream. */
export type StreamStamp = StreamOrigin & Stamp;

/** The sender relies on the outcome, so even a refusal or a no-op is committed or confirmed before the reply. */
type AwaitedOrigin =
  /** A client's request, or an actor's write. With an identity, it is applied once however many copies arrive. */
  | { readonly type: 'request'; readonly identity: Identity | undefined }
  | { readonly type: 'outbox'; readonly identity: Stamp }
  | { readonly type: 'stream'; readonly identity: StreamStamp };

/** These are idempotent, or exist only once. */
type UnawaitedOrigin =
  /** Any other message from the bus. */
  | { readonly type: 'actor' }
  /** The result of an effect of the object `uid`. It is ignored once `signal` is aborted. */
  | { readonly type: 'result'; readonly uid: string | undefined; readonly signal?: AbortSignal }
  /** From running work of the object `uid`, which repeats it until it is stored. */
  | { readonly type: 'report'; readonly uid: string | undefined }
  /** Computed by the actor's behavior from other records. */
  | { readonly type: 'observation' }
  | { readonly type: 'timer'; readonly deadline: string }
  /** From the actor's own host. */
  | { readonly type: 'host' };

export type Origin = AwaitedOrigin | (UnawaitedOrigin & { readonly identity?: undefined });

/** A key that a user has chosen lasts for its kind's retention. One that Troupe has generated is brief. */
export type Term = 'lasting' | 'brief';

export interface ActorMessage {
  readonly origin: Origin;
  readonly event: ActorEvent;
  /** Identifies the message. A retry has the same ID. */
  readonly id: string;
  readonly from?: string;
  /** The requesting user. Absent for controllers, nodes and unrestricted NATS clients. */
  readonly user?: UserInfo;
  /** The sender's revision. A lower one than already seen from this sender is rejected. */
  readonly fence?: number;
  readonly traceparent?: string;
  /** @internal For a report: the user's name of the work that it is from. */
  readonly work?: string;
  /** The time at which the sender stops waiting for the reply, on this host's monotonic clock. */
  readonly untilMs?: number;
  readonly options?: Readonly<Record<string, unknown>>;
  /** @internal Set when it is delivered, to compare a repeat with the first request (ledger/request-shape.ts). */
  readonly digest?: string | undefined;
  /** @internal The `receipt` of an earlier reply. If that is still its outcome, the request is decided again. */
  readonly replaces?: number;
  /** The size on the bus. Absent for messages from this host, which limits the bytes of API requests itself. */
  readonly sizeBytes?: number;
  /**
   * The sender's next messages, which may share this one's commit. Their decisions must be synchronous. They never
   * enter the mailbox, so the sender must deliver each one that gets no successful reply.
   */
  successors?(): Iterator<ActorMessage, undefined>;
  answer(answer: ActorReply): void;
}

/** The reply to the sender. It is sent once, after the commit. */
export type ActorReply =
  | { readonly ok: true; readonly value: unknown; readonly headers?: Headers }
  | {
      readonly ok: false;
      readonly error: TroupeError;
      /** @internal Identifies a stored exception that the behavior may replace, by delivering the request again. */
      readonly receipt?: number;
    };

/** Loads an inactive actor, so that it requests its state's effects again. */
export const WAKE = 'record.loaded';
/** A stored deadline is due. */
export const DEADLINE = 'kernel.deadline';
/** An effect threw. */
export const EFFECT_FAILED = 'effect.failed';
/** The record was stored by another release of its kind. */
export const UPGRADE = 'kernel.upgrade';
/** The actor's outbox has made progress. */
export const PROGRESS = 'kernel.outbox.progress';
/** Carries only acks: senders have committed the outcomes of their messages, so the receiver may forget them. */
export const FORGET = 'kernel.outbox.release';
/** The API rejected a request before it reached the actor. The actor makes that rejection final. */
export const REFUSED = 'kernel.refused';
export const CREATE = 'object.create';
export const DELETE = 'object.delete';

/** The event `object.VERB` writes the record's object. */
export const VERBS = ['create', 'apply', 'replace', 'patch', 'delete'] as const;
export type Verb = (typeof VERBS)[number];

const VERB_EVENTS: ReadonlyMap<string, Verb> = new Map(VERBS.map((verb) => [`object.${verb}`, verb]));

/** Events that only the actor's own host sends. They are rejected on the bus. */
const INTERNAL_EVENTS: ReadonlySet<string> = new Set([WAKE, DEADLINE, EFFECT_FAILED, PROGRESS, UPGRADE]);

/** IDs and sender names are stored in records, so their length is limited. */
const MAX_ID_LENGTH = 256;
const MAX_SENDER_LENGTH = 1_024;

export function verbOf({ type }: { readonly type: string }): Verb | undefined {
  return VERB_EVENTS.get(type);
}

export function originOf({
  identity,
  from,
  options,
}: Pick<ActorMessage, 'from' | 'options'> & { readonly identity?: Identity }): Origin {
  if (typeof identity === 'object' && identity.isFromOutbox) return { type: 'outbox', identity };
  if (typeof identity === 'object' && options?.origin)
    return { type: 'stream', identity: { ...(options.origin as StreamOrigin), ...identity } };
  return identity !== undefined || from === 'api' ? { type: 'request', identity } : { type: 'actor' };
}

export function isAwaited(origin: Origin): origin is AwaitedOrigin {
  return origin.type === 'request' || origin.type === 'outbox' || origin.type === 'stream';
}

/** True for a request that its caller has given an ID. */
export function hasKey({ type, identity }: Origin): boolean {
  return (
    type === 'request' && (identity === 'key' || (typeof identity === 'object' && identity.hasKey === true))
  );
}

/** Undefined for a message without a key. A host that writes an object has generated its key. */
export function termOfKey({ origin, from, event, options }: ActorMessage): Term | undefined {
  if (!hasKey(origin)) return undefined;
  return options?.isIdGenerated || (from !== 'api' && verbOf(event)) ? 'brief' : 'lasting';
}

/** A message from the actor's own host. */
export function hostMessage(
  id: string,
  event: ActorEvent,
  answer: ActorMessage['answer'] = () => {},
): ActorMessage {
  const origin: Origin =
    event.type === DEADLINE ? { type: 'timer', deadline: String(event.deadline) } : { type: 'host' };
  return { origin, event, id, answer };
}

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
  // A write with an ID alone, as from a plain NATS client, has an identity too.
  const isWrite = (from === 'api' || verbOf(event)) && !requestsDryRun(options);
  const id = messageIdOf(headers) ?? newId();
  const identity = isWrite || headers[HEADER.session] ? requestIdentityOf(headers) : undefined;
  return {
    origin: originOf({ identity, from, options }),
    event,
    id,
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

/**
 * Replies if the sender expects it. Never throws, because the change is committed: a reply that cannot be sent is
 * replaced by an error with the reason.
 */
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

function eventOf(message: Message): ActorEvent {
  const event = decode(message.data) as ActorEvent | undefined;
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

/** The options of a verb; undefined when none are given. */
export function parseOptionsHeader(headers: Headers): Options | undefined {
  const text = headers[HEADER.options];
  if (text === undefined) return undefined;
  let options: unknown;
  try {
    options = JSON.parse(text);
  } catch (cause) {
    throw new TroupeError('BAD_REQUEST', `header ${HEADER.options} is not JSON`, { cause });
  }
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new TroupeError('BAD_REQUEST', `header ${HEADER.options} is not a JSON object`);
  }
  return options as Options;
}

/** The message ID, if it has one. */
export function messageIdOf(headers: Headers): string | undefined {
  return boundedHeader(headers, HEADER.id, MAX_ID_LENGTH);
}

/**
 * The identity by which duplicates of a write are detected. Undefined without an ID, since the sender cannot retry
 * then. Errors: `BAD_REQUEST`.
 */
export function requestIdentityOf(headers: Headers): Identity | undefined {
  const session = headers[HEADER.session] || 'key';
  if (headers[HEADER.id]) return session === 'key' || session === 'effect' ? session : parseStamp(session);
  if (session !== 'key') throw new TroupeError('BAD_REQUEST', `header ${HEADER.session} needs ${HEADER.id}`);
  return undefined;
}

function senderOf(headers: Headers): string | undefined {
  return boundedHeader(headers, HEADER.from, MAX_SENDER_LENGTH);
}

/** Parses a numeric header; undefined if it is missing or not a number. */
export function parseNumberHeader(text: string | undefined): number | undefined {
  const value = text === undefined || text === '' ? Number.NaN : Number(text);
  return Number.isFinite(value) ? value : undefined;
}

function boundedHeader(headers: Headers, name: string, maxLength: number): string | undefined {
  const text = headers[name];
  if (text === undefined || text === '') return undefined;
  if (text.length <= maxLength) return text;
  throw new TroupeError('BAD_REQUEST', `header ${name} has more than ${maxLength} characters`);
}

/** Every compare-and-set failed, because of other writers or a leader without a quorum. The client can retry. */
export function commitFailedError(key: string, cause: unknown): TroupeError {
  const text = `"${key}" cannot be stored right now: ${asTroupeError(cause).message}`;
  return new TroupeError('UNAVAILABLE', text, { cause });
}

/** This copy of the request was not applied. Another host may have received the same copy from the bus. */
export function expiredError(key: string): TroupeError {
  const text = `the request to "${key}" expired before it was processed`;
  return new TroupeError('TIMEOUT', text, { details: { expired: true } });
}

/** A former owner can still be subscribed, so this does not prove that the new owner missed the message. */
export function actorMovedError(key: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `"${key}" has moved to another host`, { details: { moved: true } });
}
