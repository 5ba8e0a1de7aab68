// A NATS message as an HTTP request to a pod, and its answer as a message again: what stands behind the Service's name
// in the subject is the path, headers are headers, the body is the body. Pure.
import { errorHeaders, HEADER } from '../../../../../messaging/envelope.ts';
import type { Headers, Message } from '../../../../../messaging/ports.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { PodAnswer, PodMessage, PodRequest } from '../../../ports/pod-requests.ts';

/** Of one connection, or ours, and so not passed on in either direction. */
const OURS =
  /^(nats|troupe)-|^(connection|content-length|expect|host|keep-alive|te|trailer|transfer-encoding|upgrade)$|^proxy-/i;
const NAME = /^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,128}$/;
const VALUE = /^[\t\x20-\x7e]{0,4096}$/;
/** Headers of an answer, all together: NATS counts them with the body. */
export const MOST_HEADER_BYTES = 8_192;

/** `root` is the subject of the Service. Errors: `BAD_REQUEST`. */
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

/** The same for a pod that speaks NATS: there the subject is what stands behind the Service's name, or that name. */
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

/** What is said of an answer beside its body; a status from 400 on is an error of the micro service. */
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
