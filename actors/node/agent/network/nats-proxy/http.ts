// Converts a NATS message to an HTTP request to a pod, and the response back to a message. The subject's tokens after
// the Service name become the path; headers and body carry over. Pure.
import { errorHeaders, HEADER } from '../../../../../messaging/envelope.ts';
import type { Headers, Message } from '../../../../../messaging/ports.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { PodMessage, PodRequest, PodResponse } from '../../../ports/pod-requests.ts';

/** Hop-by-hop, NATS and Troupe headers, which are not forwarded in either direction. */
const UNFORWARDED_HEADERS =
  /^(nats|troupe)-|^(connection|content-length|expect|host|keep-alive|te|trailer|transfer-encoding|upgrade)$|^proxy-/i;
const NAME = /^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,128}$/;
const VALUE = /^[\t\x20-\x7e]{0,4096}$/;
/** Maximum total size of the response headers, since NATS counts them towards the payload limit. */
export const MAX_HEADER_BYTES = 8_192;

/** `root` is the Service's subject. Errors: `BAD_REQUEST`. */
export function toPodRequest(
  { subject, headers, data }: Pick<Message, 'subject' | 'headers' | 'data'>,
  root: string,
): Pick<PodRequest, 'method' | 'path' | 'headers' | 'body'> {
  const method = headers[HEADER.method] ?? (data.length > 0 ? 'POST' : 'GET');
  if (!/^[A-Z]{1,16}$/.test(method))
    throw invalidHeader(HEADER.method, method, 'must be a method such as GET');
  const path = headers[HEADER.path] ?? pathOf(subject.slice(root.length));
  if (!/^\/[\x21-\x7e]{0,4096}$/.test(path)) {
    throw invalidHeader(HEADER.path, path.slice(0, 128), "must begin with '/' and contain no whitespace");
  }
  return { method, path, headers: forwardableHeaders(headers), body: data };
}

function invalidHeader(header: string, value: string, rule: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `${header}: Invalid value: "${value}": ${rule}`);
}

/**
 * Converts a message for a pod that speaks NATS. The subject is the tokens after the Service name, or else that name.
 */
export function toPodMessage(
  { subject, headers, data }: Pick<Message, 'subject' | 'headers' | 'data'>,
  root: string,
): Pick<PodMessage, 'subject' | 'headers' | 'body'> {
  const rest = subject.slice(root.length + 1) || root.slice(root.lastIndexOf('.') + 1);
  return { subject: rest, headers: forwardableHeaders(headers), body: data };
}

/** `.api.items` → `/api/items` */
function pathOf(rest: string): string {
  return `/${rest.split('.').filter(Boolean).map(encodeURIComponent).join('/')}`;
}

function forwardableHeaders(headers: Headers): Record<string, string> {
  const forwarded: Record<string, string> = {};
  let bytes = 0;
  for (const [name, value] of Object.entries(headers)) {
    if (UNFORWARDED_HEADERS.test(name) || !NAME.test(name) || !VALUE.test(value)) continue;
    bytes += name.length + value.length + 4;
    if (bytes <= MAX_HEADER_BYTES) forwarded[name] = value;
  }
  return forwarded;
}

/** The NATS headers of a response. A status of 400 or above becomes a NATS micro service error. */
export function podResponseHeaders({ status, headers }: PodResponse): Headers {
  const replyHeaders: Record<string, string> = {
    ...forwardableHeaders(headers),
    [HEADER.status]: String(status),
  };
  if (status < 400) return replyHeaders;
  const error = `the pod responded with ${status}`;
  return {
    ...replyHeaders,
    ...errorHeaders(new TroupeError('RUNTIME', error)),
    [HEADER.serviceErrorCode]: String(status),
  };
}
