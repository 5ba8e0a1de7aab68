// Adapts a handler to `node:http` and `node:http2`, and so to frameworks that pass on their request and response.
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import { TroupeError } from '../../schemas/errors.ts';
import { afterLastRead, eventBodies } from './event-stream.ts';
import { directHandlers, type Handler } from './handler.ts';
import { type BodyReader, FASTIFY_ADVICE, withoutBody, withParsedBody } from './requests.ts';
import { type AnyResponse, errorResponse, JsonResponse } from './responses.ts';

/** Express removes the mount path from `url`, and its parsers leave their result in `body`. */
type NodeRequest = IncomingMessage & { readonly originalUrl?: string; readonly body?: unknown };

/**
 * Returns a listener for a server of `node:http` or `node:http2`, or a middleware for Express.
 *
 * @example
 * const handler = app.handler({
 *   authorize: (_request, { action, id }) => action === 'read' && id === 'news',
 * });
 * server.on('request', toNodeListener(handler));
 */
export function toNodeListener(
  handler: Handler,
): (request: IncomingMessage | Http2ServerRequest, response: ServerResponse | Http2ServerResponse) => void {
  const direct = directHandlers.get(handler);
  return (...pair) => {
    // The classes of HTTP/2 have the members that are used here.
    const [incoming, outgoing] = pair as [IncomingMessage, ServerResponse];
    if (typeof outgoing?.once !== 'function')
      throw new TypeError(`toNodeListener needs the request and the response of Node.js. ${FASTIFY_ADVICE}`);
    const left = new AbortController();
    outgoing.once('close', () => outgoing.writableEnded || left.abort());
    if (outgoing.destroyed || (pair[1] as Http2ServerResponse).stream?.destroyed) return;
    const body = direct && !incoming.readableEnded ? readerOf(incoming) : undefined;
    const request = requestOf(incoming, left.signal, !body);
    const answered: Promise<AnyResponse> = request
      ? (direct?.(request, body) ?? handler(request))
      : Promise.resolve(errorResponse(MALFORMED));
    answered
      .then((response) => write(response, incoming, outgoing, left.signal))
      .catch(() => outgoing.destroy());
  };
}

const MALFORMED = new TroupeError('BAD_REQUEST', 'the method, URL or headers of the request are not valid');

function requestOf(incoming: NodeRequest, signal: AbortSignal, withBody: boolean): Request | undefined {
  const { method = 'GET', headers: given, socket } = incoming;
  try {
    const host = (given[':authority'] as string | undefined) ?? given.host;
    // Only the origin is taken from the Host header, so that it cannot change the path.
    const origin = originOf(`${'encrypted' in socket ? 'https' : 'http'}://${host ?? 'localhost'}`);
    const path = incoming.originalUrl ?? incoming.url ?? '/';
    const body = !withBody || method === 'GET' || method === 'HEAD' ? undefined : bodyOf(incoming);
    const init = { method, body, signal, duplex: 'half' as const };
    const request = new Request(path.startsWith('/') ? origin + path : path, init);
    // The constructor would convert and copy each header once more.
    const { headers } = request;
    // A body that is text has got a default type.
    if (body !== undefined) headers.delete('content-type');
    for (const [name, values = []] of Object.entries(given))
      if (!name.startsWith(':'))
        for (const value of Array.isArray(values) ? values : [values]) headers.append(name, value);
    if (host && !given.host) headers.append('host', host);
    if (incoming.readableEnded && body === undefined) withoutBody.add(request);
    if (incoming.readableEnded && !isRaw(incoming.body)) withParsedBody.add(request);
    return request;
  } catch {
    return undefined;
  }
}

let last = { url: '', origin: '' };

function originOf(url: string): string {
  if (url !== last.url) last = { url, origin: new URL(url).origin };
  return last.origin;
}

function isRaw(body: unknown): body is string | Buffer {
  return typeof body === 'string' || Buffer.isBuffer(body);
}

function bodyOf(incoming: NodeRequest): RequestInit['body'] {
  const { body } = incoming;
  if (incoming.readableEnded) return isRaw(body) ? body.toString() : JSON.stringify(body);
  const reader = readerOf(incoming);
  const pull = async (controller: ReadableStreamDefaultController) => {
    const { done, value } = await reader.read();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

/** It reads only on demand, and never destroys the socket, so a request that is too large still gets its response. */
function readerOf(incoming: IncomingMessage): BodyReader {
  let wake: (() => void) | undefined;
  // The stream's own iterator costs more than the parsing of an event.
  const read: BodyReader['read'] = async () => {
    for (;;) {
      if (incoming.aborted) throw new Error('aborted');
      const value: Uint8Array | null = incoming.read();
      if (value) return { value };
      if (incoming.readableEnded) return { done: true };
      if (incoming.destroyed) throw new Error('aborted');
      if (!wake) for (const event of ['readable', 'end', 'close', 'error']) incoming.on(event, () => wake!());
      await new Promise<void>((resolve) => (wake = resolve));
    }
  };
  return { read };
}

async function write(
  response: AnyResponse,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  signal: AbortSignal,
): Promise<void> {
  const isJson = response instanceof JsonResponse;
  // HTTP/2 forbids the Connection header.
  const isHttp2 = incoming.httpVersionMajor === 2;
  outgoing.statusCode = response.status;
  for (const [name, value] of isJson ? Object.entries(response.headers) : response.headers) {
    if (name === 'set-cookie') outgoing.appendHeader(name, value);
    else if (name !== 'connection' || !isHttp2) outgoing.setHeader(name, value);
  }
  // The rest of the body is never read, so the connection cannot carry another request.
  if (!isHttp2 && incoming.method !== 'GET' && !incoming.readableEnded)
    outgoing.setHeader('connection', 'close');
  if (isJson) return void outgoing.end(response.text);
  const reader = response.body?.getReader();
  const cancel = () => void reader?.cancel().catch(() => {});
  if (signal.aborted) return cancel();
  signal.addEventListener('abort', cancel);
  // A body can fail while a write waits for a reader that has stalled.
  reader?.closed.catch(() => outgoing.destroy());
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
    if (!outgoing.write(part.value)) await once(outgoing, 'drain', { signal });
  }
  outgoing.end();
  if (response.body && eventBodies.has(response.body) && !signal.aborted) closeIfStalled(outgoing);
}

/** The end of a stream can fit in the response's buffer, and stay there. */
function closeIfStalled(outgoing: ServerResponse): void {
  const timer = afterLastRead(() => outgoing.destroy());
  outgoing.once('close', () => timer.cancel());
}
