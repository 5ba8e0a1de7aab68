// Converts a NATS message to an HTTP request to a pod, and the response back to a message. The subject's tokens after
// the Service name become the path; headers and body carry over. Pure.
import { errorHeaders, HEADER } from '../../../../../messaging/envelope.ts';
import type { Headers, Message } from '../../../../../messaging/ports.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { PodAnswer, PodMessage, PodRequest } from '../../../ports/pod-requests.ts';

/** Hop-by-hop, NATS and Troupe headers, which are not forwarded in either direction. */
const OURS =
  /^(nats|troupe)-|^(connection|content-length|expect|host|keep-alive|te|trailer|transfer-encoding|upgrade)$|^proxy-/i;
const NAME = /^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,128}$/;
const VALUE = /^[\t\x20-\x7e]{0,4096}$/;
/** Maximum total size of the response headers, since NATS counts them towards the payload limit. */
export const MOST_HEADER_BYTES = 8_192;

/** `root` is the Service's subject. Errors: `BAD_REQUEST`. */
export function requestOf(
  { subject, headers, data }: Pick<Message, 'subject' | 'headers' | 'data'>,
  root: string,
): Pick<PodRequest, 'method' | 'path' | 'headers' | 'body'> {
  const method = headers[HEADER.method] ?? (data.length > 0 ? 'POST' : 'GET');
  if (!/^[A-Z]{1,16}$/.test(method)) throw wrong(HEADER.method, method, 'must be a method such as GET');
  const path = headers[HEADER.path] ?? pathOf(subject.slice(root.length));
  if (!/^\/[\x21-\x7e]{0,4096}$/.test(path)) {
    throw wrong(HEADER.path, path.slice(0, 128), "must begin with '/' and contain no whitespace");
  }
  return { method, path, headers: passed(headers), body: data };
}

function wrong(header: string, value: string, rule: string): TroupeError {
  return new TroupeError('BAD_REQUEST', `${header}: Invalid value: "${value}": ${rule}`);
}

/**
 * Converts a message for a pod that speaks NATS. The subject is the tokens after the Service name, or else that name.
 */
export function messageOf(
  { subject, headers, data }: Pick<Message, 'subject' | 'headers' | 'data'>,
  root: string,
): Pick<PodMessage, 'subject' | 'headers' | 'body'> {
  const rest = subject.slice(root.length + 1) || root.slice(root.lastIndexOf('.') + 1);
  return { subject: rest, headers: passed(headers), body: data };
}

/** `.api.items` → `/api/items` */
function pathOf(rest: string): string {
  return `/${rest.split('.').filter(Boolean).map(encodeURIComponent).join('/')}`;
}

function passed(headers: Headers): Record<string, string> {
  const kept: Record<string, string> = {};
  let bytes = 0;
  for (const [name, value] of Object.entries(headers)) {
    if (OURS.test(name) || !NAME.test(name) || !VALUE.test(value)) continue;
    bytes += name.length + value.length + 4;
    if (bytes <= MOST_HEADER_BYTES) kept[name] = value;
  }
  return kept;
}

/** The NATS headers of a response. A status of 400 or above becomes a NATS micro service error. */
export function answerHeaders({ status, headers }: PodAnswer): Headers {
  const said: Record<string, string> = { ...passed(headers), [HEADER.status]: String(status) };
  if (status < 400) return said;
  const error = `the pod responded with ${status}`;
  return {
    ...said,
    ...errorHeaders(new TroupeError('RUNTIME', error)),
    [HEADER.serviceErrorCode]: String(status),
  };
}
