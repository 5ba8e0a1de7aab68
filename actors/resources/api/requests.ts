// Parses the options and the identity of an API request, which are untrusted input. All errors are BAD_REQUEST.

import { decode, errorHeaders, HEADER, statusOf } from '../../../messaging/envelope.ts';
import type { Headers, Message } from '../../../messaging/ports.ts';
import type { Identity } from '../../../messaging/session.ts';
import {
  checkedOptions,
  HEADER_OPTIONS,
  joinOptions,
  type Options,
} from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { parseOptionsHeader, requestIdentityOf } from '../../runtime/index.ts';

export const READ_VERBS = new Set(['get', 'list', 'watch', 'history', 'inspect', 'usage', 'why', 'measure']);

export type { Options };

// COMPAT(0.2.0): an older host forwards a write with its ID alone.
/** The identity of a client's write. With `mayLoseSessions`, its outcome is also stored under its ID. */
export function writeIdentityOf(headers: Headers, mayLoseSessions = false): Identity | undefined {
  const identity = requestIdentityOf(headers);
  return mayLoseSessions && typeof identity === 'object' ? { ...identity, hasKey: true } : identity;
}

/** The checked options of an API request. A read may carry them in its body as well as in the header. */
export function apiOptionsOf(verb: string, { headers, data }: Message): Options {
  const known = Object.hasOwn(HEADER_OPTIONS, verb) ? HEADER_OPTIONS[verb] : [];
  const options = checkedOptions(verb, parseOptionsHeader(headers), known);
  if (options.force && !options.serverSide) throw new TroupeError('BAD_REQUEST', 'force needs serverSide');
  return READ_VERBS.has(verb) ? joinOptions(checkedOptions(verb, decode(data), known), options) : options;
}

export function isStreamed(subject: string): boolean {
  return /\.api\.(watch|logs|exec|attach|portforward|import)\./.test(subject);
}

/** The headers that close a stream with an error. */
export function streamErrorHeaders(error: TroupeError): Headers {
  return { ...errorHeaders(error), [HEADER.end]: JSON.stringify(statusOf(error)) };
}
