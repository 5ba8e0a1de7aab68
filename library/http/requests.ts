// Parses the body, headers and query of an HTTP request, which are untrusted input.
import { checkedLogQuery, type LogQuery } from '../../messaging/actor-log.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { PAGE } from '../../schemas/custom/page-protocol.ts';
import { TAG } from '../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isPlainObject, isTooDeep } from '../../schemas/json.ts';
import { checkExactNumbers, hasLargeNumber } from '../../schemas/numbers.ts';
import { refuse } from '../../schemas/options.ts';
import type { UncheckedEvent } from './options.ts';

/** From the request's arrival. It is below the 60 s after which nginx and other proxies give up on a silent server. */
export const DEFAULT_WAIT_MS = 59_000;
export const MAX_WAIT_MS = 60_000;

const decoder = new TextDecoder('utf-8', { fatal: true });

export interface BodyReader {
  read(): Promise<{ readonly done?: boolean; readonly value?: Uint8Array }>;
}

export const FASTIFY_ADVICE =
  'With Fastify, write listener(Object.assign(request.raw, { body: request.body }), reply.hijack().raw)';

/** The requests whose body a framework has read, and has not passed on. */
export const withoutBody = new WeakSet<Request>();

/** The requests whose body a framework has parsed, so that the text which the client sent is gone. */
export const withParsedBody = new WeakSet<Request>();

/** `body` replaces that of the request. Errors: `UNSUPPORTED_MEDIA`, `TOO_LARGE`, `BAD_REQUEST`. */
export async function eventIn(
  request: Request,
  maxBytes: number,
  body?: BodyReader,
): Promise<UncheckedEvent> {
  checkContentType(request);
  if (withoutBody.has(request))
    refuse(
      'body',
      `the framework has read it, and has not left it in the request's "body". ${FASTIFY_ADVICE}`,
    );
  const bytes = await bodyOf(request, maxBytes, body);
  let event: unknown;
  let hasTag = false;
  try {
    event = JSON.parse(decoder.decode(bytes), (key, value) => {
      hasTag ||= key === TAG;
      return value;
    });
  } catch {
    refuse('body', 'must be JSON in UTF-8');
  }
  // The machine would get another value than the one that `authorize` has seen.
  if (hasTag) refuse('body', `the field name "${TAG}" is reserved`);
  if (!isPlainObject(event) || typeof event.type !== 'string')
    refuse('body', 'must be an event with a "type"');
  // A deeper event is refused when it is sent.
  if (isTooDeep(event)) return event as UncheckedEvent;
  if (withParsedBody.has(request) && hasLargeNumber(event))
    refuse('body', 'has a number above 2^53, which the framework may have rounded; write it as a string');
  checkExactNumbers(event, bytes);
  return event as UncheckedEvent;
}

/** A page of another origin cannot send this type without a preflight, so it cannot use the caller's cookies. */
function checkContentType({ headers }: Request): void {
  if (!/^application\/json\s*(;|$)/i.test(headers.get('content-type') ?? ''))
    throw new TroupeError('UNSUPPORTED_MEDIA', 'the Content-Type must be application/json');
}

async function bodyOf(
  { body, bodyUsed, headers }: Request,
  maxBytes: number,
  given?: BodyReader,
): Promise<Uint8Array> {
  if (bodyUsed)
    throw new Error('the body of the request was read before the handler got it: read request.clone()');
  const tooLarge = () => new TroupeError('TOO_LARGE', `the body exceeds ${maxBytes} bytes`);
  if (Number(headers.get('content-length')) > maxBytes) throw tooLarge();
  const parts: Uint8Array[] = [];
  const reader: BodyReader | undefined = given ?? body?.getReader();
  const read = () => reader?.read().catch(() => refuse('body', 'was not received completely'));
  let size = 0;
  for (let part = await read(); part?.value; part = await read()) {
    size += part.value.length;
    if (size > maxBytes) throw tooLarge();
    parts.push(part.value);
  }
  return Buffer.concat(parts);
}

/**
 * The request ID for the `Idempotency-Key`. It includes the event's type and the caller's name, so a request cannot get
 * the outcome of another type or caller. Nor can it take an ID that the application uses itself.
 */
export function requestIdIn(
  { headers }: Request,
  { type }: UncheckedEvent,
  caller?: string,
): string | undefined {
  const key = headers.get('idempotency-key')?.replace(/^"(.*)"$/, '$1');
  if (key === undefined) return undefined;
  if (!/^[ -~]{1,255}$/.test(key)) refuse('Idempotency-Key', 'must be 1 to 255 printable ASCII characters');
  const parts = caller === undefined ? [type, key] : [type, key, caller];
  return `http/${sha256(JSON.stringify(parts)).slice(0, 32)}`;
}

/** Other parameters are left to `authorize`, which may read a token from one. */
export function waitIn(query: URLSearchParams, verb: string): { until?: string[]; withinMs?: number } {
  const [until, within] = [query.getAll('until'), query.get('withinMs')];
  if (until.length === 0) return within === null ? {} : refuse('withinMs', 'needs until');
  if (verb !== 'ask') refuse('until', 'applies only to ask');
  if (within === null) return { until };
  const withinMs = Number(within);
  if (!Number.isInteger(withinMs) || withinMs < 1 || withinMs > MAX_WAIT_MS)
    refuse('withinMs', `must be an integer between 1 and ${MAX_WAIT_MS}`);
  return { until, withinMs };
}

export function lastEventIdIn({ headers }: Request): number | undefined {
  const id = headers.get('last-event-id');
  if (!id) return undefined;
  return /^\d{1,16}$/.test(id) ? Number(id) : refuse('Last-Event-ID', 'must be a revision');
}

/** `EventSource` repeats its URL when it resumes, so Last-Event-ID replaces the query. */
export function logQueryIn(
  { headers }: Request,
  query: URLSearchParams,
  method: 'readLog' | 'followLog',
): LogQuery {
  const id = method === 'followLog' && headers.get('last-event-id');
  if (id) {
    const [, after, uid] =
      /^(\d{1,15}):([\w-]{0,64})$/.exec(id) ?? refuse('Last-Event-ID', 'must be the ID of a range');
    return { after: Number(after), uid: uid || undefined };
  }
  const given: Record<string, unknown> = { uid: query.get('uid') || undefined };
  for (const name of ['after', 'before', 'limit', 'last']) {
    const text = query.get(name);
    if (text !== null) given[name] = /^\d+$/.test(text) ? Number(text) : text;
  }
  return checkedLogQuery(given, method);
}

/** What a page says in its Accept header. Undefined for any other client. */
export function pageIn(
  request: Request,
): { channel?: number; address?: string; isLeaving: boolean } | undefined {
  const parameters = request.headers.get('accept')?.split(PAGE)[1]?.split(',')[0];
  if (parameters === undefined) return undefined;
  const [, channel, verb, address] =
    /^(?:; ?channel=(\d{1,15})(?:; ?(join|leave)=([a-z0-9]{12}\.[0-9a-f-]{36}))?)?$/.exec(parameters) ??
    refuse('Accept', `the parameters of ${PAGE} are not valid`);
  // Otherwise a page of another origin could add the caller's actors to its own stream.
  if (address) checkContentType(request);
  return { channel: channel ? Number(channel) : undefined, address, isLeaving: verb === 'leave' };
}

export function decodedSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return refuse('path', 'must be percent-encoded UTF-8');
  }
}
