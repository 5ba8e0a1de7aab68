// Adapts a handler to `node:http`, and so to Express and other frameworks that pass on its request and response.
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { TroupeError } from '../../schemas/errors.ts';
import type { Handler } from './handler.ts';
import { errorResponse } from './responses.ts';

/** Express removes the mount path from `url`, and its parsers leave their result in `body`. */
type NodeRequest = IncomingMessage & { readonly originalUrl?: string; readonly body?: unknown };

/**
 * Returns a listener for `createServer`, or a middleware for Express.
 *
 * @example
 * createServer(toNodeListener(app.handler({ authorize }))).listen(3000);
 */
export function toNodeListener(
  handler: Handler,
): (request: IncomingMessage, response: ServerResponse) => void {
  return (incoming, outgoing) => {
    const left = new AbortController();
    outgoing.once('close', () => left.abort());
    if (outgoing.destroyed) return;
    const request = requestOf(incoming, left.signal);
    const answered = request ? handler(request) : Promise.resolve(errorResponse(MALFORMED));
    answered
      .then((response) => write(response, incoming, outgoing, left.signal))
      .catch(() => outgoing.destroy());
  };
}

const MALFORMED = new TroupeError('BAD_REQUEST', 'the method, URL or headers of the request are not valid');

function requestOf(incoming: NodeRequest, signal: AbortSignal): Request | undefined {
  const { method = 'GET', headers: given, socket } = incoming;
  try {
    const headers = new Headers();
    for (const [name, values = []] of Object.entries(given))
      if (!name.startsWith(':')) for (const value of [values].flat()) headers.append(name, value);
    // Only the origin is taken from the Host header, so that it cannot change the path.
    const { origin } = new URL(`${'encrypted' in socket ? 'https' : 'http'}://${given.host ?? 'localhost'}`);
    const path = incoming.originalUrl ?? incoming.url ?? '/';
    const body = method === 'GET' || method === 'HEAD' ? undefined : bodyOf(incoming);
    const init = { method, headers, body, signal, duplex: 'half' as const };
    return new Request(path.startsWith('/') ? origin + path : path, init);
  } catch {
    return undefined;
  }
}

function bodyOf(incoming: NodeRequest): RequestInit['body'] {
  const { body } = incoming;
  if (incoming.readableEnded)
    return typeof body === 'string' || Buffer.isBuffer(body) ? body.toString() : JSON.stringify(body);
  // It reads only on demand, and never destroys the socket, so a request that is too large still gets its response.
  const parts = incoming.iterator({ destroyOnReturn: false });
  const pull = async (controller: ReadableStreamDefaultController) => {
    const { done, value } = await parts.next();
    if (done) controller.close();
    else controller.enqueue(value);
  };
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}

async function write(
  { status, headers, body }: Response,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  signal: AbortSignal,
): Promise<void> {
  outgoing.statusCode = status;
  for (const [name, value] of headers) {
    if (name === 'set-cookie') outgoing.appendHeader(name, value);
    else outgoing.setHeader(name, value);
  }
  // The rest of the body is never read, so the connection cannot carry another request.
  if (incoming.method !== 'GET' && !incoming.readableEnded) outgoing.setHeader('connection', 'close');
  const reader = body?.getReader();
  const cancel = () => void reader?.cancel().catch(() => {});
  if (signal.aborted) return cancel();
  signal.addEventListener('abort', cancel);
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
    if (!outgoing.write(part.value)) await once(outgoing, 'drain', { signal });
  }
  outgoing.end();
}
