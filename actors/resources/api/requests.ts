// Parses and validates the headers of a request, which are untrusted input. All errors are BAD_REQUEST.

import { decode, HEADER } from '../../../messaging/envelope.ts';
import type { Headers, Message } from '../../../messaging/ports.ts';
import { type Identity, parseStamp } from '../../../messaging/session.ts';
import {
  checkedOptions,
  HEADER_OPTIONS,
  joinOptions,
  type Options,
} from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';

/** IDs and sender names are stored in records, so their length is limited. */
const MAX_ID_LENGTH = 256;
const MAX_SENDER_LENGTH = 1_024;

export const READ_VERBS = new Set(['get', 'list', 'watch', 'history', 'inspect', 'usage', 'why', 'measure']);

export type { Options };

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

// COMPAT(0.2.0): an older host forwards a write with its ID alone.
/** The identity of a client's write. With `mayLoseSessions`, its outcome is also stored under its ID. */
export function writeIdentityOf(headers: Headers, mayLoseSessions = false): Identity | undefined {
  const identity = requestIdentityOf(headers);
  return mayLoseSessions && typeof identity === 'object' ? { ...identity, hasKey: true } : identity;
}

export function senderOf(headers: Headers): string | undefined {
  return boundedHeader(headers, HEADER.from, MAX_SENDER_LENGTH);
}

/** Parses a numeric header; undefined if it is missing or not a number. */
export function parseNumberHeader(text: string | undefined): number | undefined {
  const value = text === undefined || text === '' ? Number.NaN : Number(text);
  return Number.isFinite(value) ? value : undefined;
}

/** The checked options of an API request. A read may carry them in its body as well as in the header. */
export function apiOptionsOf(verb: string, { headers, data }: Message): Options {
  const known = Object.hasOwn(HEADER_OPTIONS, verb) ? HEADER_OPTIONS[verb] : [];
  const options = checkedOptions(verb, parseOptionsHeader(headers), known);
  if (options.force && !options.serverSide) throw new TroupeError('BAD_REQUEST', 'force needs serverSide');
  return READ_VERBS.has(verb) ? joinOptions(checkedOptions(verb, decode(data), known), options) : options;
}

function boundedHeader(headers: Headers, name: string, maxLength: number): string | undefined {
  const text = headers[name];
  if (text === undefined || text === '') return undefined;
  if (text.length <= maxLength) return text;
  throw new TroupeError('BAD_REQUEST', `header ${name} has more than ${maxLength} characters`);
}
