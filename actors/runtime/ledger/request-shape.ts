// What is stored about a request with a caller's key, to compare a repeat with it. Pure.

import { asFinal } from '../../../messaging/outcome.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import { type ActorMessage, type ActorReply, REFUSED, verbOf } from '../message.ts';

const MAX_TYPE_LENGTH = 24;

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

/** Undefined if the message has the stored type, or if none is stored. */
export function refusalOfOtherType(
  stored: string | undefined,
  { event }: ActorMessage,
): ActorReply | undefined {
  if (stored === undefined || stored === storedTypeOf(event)) return undefined;
  const text = 'this request ID was used for an event of another type; give each request its own ID';
  return { ok: false, error: asFinal(new TroupeError('INVALID', text)) };
}
