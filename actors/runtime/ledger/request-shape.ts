// What is stored about a request with a caller's key, to compare a repeat with it. Pure.

import { asFinal } from '../../../messaging/outcome.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject, stableText } from '../../../schemas/json.ts';
import { type ActorEvent, type ActorMessage, type ActorReply, hasKey, REFUSED, verbOf } from '../message.ts';

const MAX_TYPE_LENGTH = 24;
/** A digest is compared only with that of one other request, so 48 bits are enough. */
const PART_LENGTH = 8;

/** The form of a request whose sender wants no reply. */
export const SENT = 's';
/** The form of an outcome that a later commit stored. It cannot be rebuilt from a record. */
export const COMPLETED = 'c';

/** Returns a 72-bit digest. */
export function digestOf(text: string): string {
  return Buffer.from(sha256(text).slice(0, 18), 'hex').toString('base64url');
}

/** The order of fields does not matter. */
export function digestOfJson(json: unknown): string {
  const sorted = (_key: string, value: unknown) =>
    isPlainObject(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  return digestOf(JSON.stringify(json, sorted));
}

/** The write verbs count as one type, since each is answered with the object. */
export function storedTypeOf(event: { readonly type: string; readonly eventType?: unknown }): string {
  const type = event.type === REFUSED ? String(event.eventType) : event.type;
  if (verbOf({ type })) return '';
  return type.length > MAX_TYPE_LENGTH ? digestOf(type) : type;
}

/** Identifies the sort of reply that the sender wants: none, the ticket of a wait, that of an ask, or the object. */
export function formOf({ options }: ActorMessage): string {
  if (options?.until) return digestOfJson([options.until].flat());
  return options?.wants === 'nothing' ? SENT : options?.mustHandle ? 'a' : 'o';
}

/** The digest of a write. It leaves out the fields that the address implies, since only some clients send them. */
export function digestOfWrite({ type, patch, body = patch ?? {} }: ActorEvent): string {
  if (!isPlainObject(body)) return partOf([type, body]);
  const metadata = { ...(body.metadata as object), name: undefined, namespace: undefined };
  return partOf([type, { ...body, apiVersion: undefined, kind: undefined, metadata }]);
}

/**
 * The digest of a client's request with a key: that of its input, followed by that of its sender if one is known.
 * Undefined for any other message. Troupe's own IDs, such as those of dead letters, stand for no one input.
 */
export function digestOfRequest(
  { origin, from, event, options }: ActorMessage,
  inputOf: ((event: ActorEvent) => unknown) | undefined,
): string | undefined {
  if (from !== 'api' || !hasKey(origin)) return undefined;
  if (event.type === REFUSED) return event.digest as string | undefined;
  if (verbOf(event)) return digestOfWrite(event);
  if (!inputOf || RESERVED_EVENT.test(event.type)) return undefined;
  const sender = options?.caller ?? options?.credentials;
  return partOf(inputOf(event)) + (sender === undefined ? '' : partOf(sender));
}

function partOf(json: unknown): string {
  return digestOf(stableText(json)).slice(0, PART_LENGTH);
}

/** What is known of the first request with a key. Earlier releases have stored no digest. */
export interface FirstRequest {
  readonly type?: string | undefined;
  readonly digest?: string | undefined;
}

/** Undefined if the message repeats the first request. It compares only what is known of both. */
export function refusalOfOtherRequest(first: FirstRequest, message: ActorMessage): ActorReply | undefined {
  const other = differenceOf(first, message);
  if (other === undefined) return undefined;
  const text = `this request ID was used ${other}; give each request its own ID`;
  return { ok: false, error: asFinal(new TroupeError('INVALID', text, { details: { isIdUsed: true } })) };
}

function differenceOf({ type, digest }: FirstRequest, message: ActorMessage): string | undefined {
  const { event, options, digest: own } = message;
  if (type !== undefined && type !== storedTypeOf(event)) return 'for an event of another type';
  if (!digest || !own || digest.startsWith(own) || own.startsWith(digest)) return undefined;
  if (!digest.startsWith(own.slice(0, PART_LENGTH))) return 'with another input';
  return options?.caller === undefined
    ? 'with other credentials, and authorize names no caller'
    : 'by another caller';
}
