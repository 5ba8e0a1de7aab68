// Parses the options and the identity of an API request, which are untrusted input.

import { decode, errorHeaders, HEADER, statusOf } from '../../../messaging/envelope.ts';
import type { Bucket, Headers, Message } from '../../../messaging/ports.ts';
import type { ApiAddress } from '../../../messaging/subjects.ts';
import {
  checkedOptions,
  HEADER_OPTIONS,
  joinOptions,
  type Options,
} from '../../../messaging/verb-options.ts';
import type { UserInfo } from '../../../schemas/access/user.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { parseOptionsHeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';

export const READ_VERBS = new Set([
  'get',
  'list',
  'watch',
  'history',
  'inspect',
  'failures',
  'usage',
  'keptlogs',
  'why',
  'measure',
]);

export const STREAM_VERBS = ['logs', 'exec', 'attach', 'portforward', 'import'] as const;

export type { Options };

/** A request whose kind, options and user are known. */
export interface AddressedRequest {
  /** In the version that the subject addresses. */
  readonly kind: Kind;
  readonly address: ApiAddress;
  readonly message: Message;
  /** The bucket of Events. */
  readonly events: Bucket;
  readonly options: Options;
  readonly user: UserInfo | undefined;
  readonly traceparent: string | undefined;
  /** The host must see every request, such as for the audit log. */
  readonly isObserved?: boolean;
}

/** The checked options of an API request. A read may carry them in its body as well as in the header. */
export function apiOptionsOf(verb: string, { headers, data }: Message): Options {
  const known = Object.hasOwn(HEADER_OPTIONS, verb) ? HEADER_OPTIONS[verb] : [];
  const options = checkedOptions(verb, parseOptionsHeader(headers), known);
  if (options.force && !options.serverSide) throw new TroupeError('BAD_REQUEST', 'force needs serverSide');
  return READ_VERBS.has(verb) ? joinOptions(checkedOptions(verb, decode(data), known), options) : options;
}

export function allowsStale({ resourceVersion }: Options): boolean {
  return String(resourceVersion) === '0';
}

export function isStreamed(subject: string): boolean {
  return /\.api\.(watch|logs|exec|attach|portforward|import)\./.test(subject);
}

/** The headers that close a stream with an error. */
export function streamErrorHeaders(error: TroupeError): Headers {
  return { ...errorHeaders(error), [HEADER.end]: JSON.stringify(statusOf(error)) };
}

/** A request that has waited in a stalled host may have been repeated elsewhere, and undone since. */
export function checkNotStalled({ name, hasRecentHeartbeat }: VerbHost): void {
  if (!hasRecentHeartbeat)
    throw new TroupeError('UNAVAILABLE', `host "${name}" was paused or disconnected: retry the request`);
}
