// Forwards one HTTP request, or one protocol upgrade, to a server in the cluster. Bodies are streamed both ways.

import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { type HttpRequest, type HttpTarget, openRequest } from '../../messaging/system/http.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Duplex, IncomingMessage, ServerResponse } from '../server.ts';
import { http2StreamOf } from '../server-http2.ts';
import type { Upgrade } from '../streams/index.ts';
import { rewriteLinks } from './rewrite-links.ts';

type Headers = HttpRequest['headers'];

export interface Upstream {
  readonly target: HttpTarget;
  /** Without the query. */
  readonly path: string;
  readonly headers: Headers;
  /** The gateway's path for the server's root, which is added to its redirects and links. */
  readonly prefix?: string;
}

const HOP_BY_HOP = /^(connection|keep-alive|proxy-.*|te|trailer|upgrade|http2-settings|expect)$/;
const BODY_FORMAT = /^content-(length|encoding)$/;
/** The client's credentials, and any identity that it claims. */
const IDENTITY = /^(authorization|impersonate-.*|x-remote-.*)$/;

export async function forward(
  upstream: Upstream,
  response: ServerResponse,
  signal: AbortSignal,
): Promise<void> {
  const sent = open(upstream, response.req, signal);
  try {
    response.req.pipe(sent);
    const { reply } = await waitForResponse(sent);
    const { 'transfer-encoding': _, ...headers } = without(reply.headers, HOP_BY_HOP);
    const { location = '' } = reply.headers;
    if (upstream.prefix && /^\/(?!\/)/.test(location)) headers.location = upstream.prefix + location;
    const { 'content-type': type = '', 'content-encoding': encoding } = reply.headers;
    const isGzipped = encoding === 'gzip';
    const isPage = /^text\/html\b/i.test(type) && (isGzipped || !encoding) && reply.statusCode !== 206;
    const rewrite = isPage && upstream.prefix ? rewriteLinks(upstream.prefix) : undefined;
    response.writeHead(reply.statusCode!, rewrite ? without(headers, BODY_FORMAT) : headers).flushHeaders();
    // A failure on either side closes both.
    const copied = !rewrite
      ? pipeline(reply, response)
      : pipeline(reply, isGzipped ? createGunzip() : new PassThrough(), rewrite, response);
    await copied.catch(() => {});
  } finally {
    sent.destroy();
  }
}

/**
 * Connects the sockets only after a 101 response. Otherwise the client could send more requests with the proxy's
 * identity.
 */
export async function forwardUpgrade(
  upstream: Upstream,
  upgrade: Upgrade,
  signal: AbortSignal,
): Promise<void> {
  const { request, socket, head } = upgrade;
  socket.unshift(head);
  const headers = { ...upstream.headers, connection: 'Upgrade', upgrade: request.headers.upgrade };
  const sent = open({ ...upstream, headers }, request, signal).end();
  socket.once('close', () => sent.destroy());
  const { reply, upgraded } = await waitForResponse(sent);
  const shown = upgraded
    ? reply.headers
    : { 'content-type': reply.headers['content-type'], connection: 'close' };
  const lines = Object.entries(shown).flatMap(([name, value = []]) =>
    [value].flat().map((one) => `${name}: ${one}\r\n`),
  );
  upgrade.takeOver(reply.statusCode!);
  socket.write(`HTTP/1.1 ${reply.statusCode} ${reply.statusMessage}\r\n${lines.join('')}\r\n`);
  if (upgraded) socket.pipe(upgraded);
  await pipeline(upgraded ?? reply, socket, { signal }).catch(() => {});
  upgraded?.destroy();
  socket.destroy();
}

export function unreachable(reason: string): TroupeError {
  return new TroupeError('UNAVAILABLE', `error trying to reach service: ${reason}`);
}

function open({ target, path, headers }: Upstream, request: IncomingMessage, signal: AbortSignal) {
  const query = /\?.*/.exec(request.url!)?.[0] ?? '';
  const clientHeaders = without(without(http1Headers(request), HOP_BY_HOP), IDENTITY);
  return openRequest(target, {
    method: request.method!,
    path: path + query,
    headers: { ...clientHeaders, ...headers },
    signal,
  });
}

/** Without a length or chunks, the server would read the body of an HTTP/2 request as another request. */
function http1Headers(request: IncomingMessage): Headers {
  const { headers } = request;
  const stream = http2StreamOf(request);
  if (!stream) return headers;
  const isChunked = !stream.endAfterHeaders && headers['content-length'] === undefined;
  return {
    ...without(headers, /^:/),
    ...(isChunked && { 'transfer-encoding': 'chunked' }),
  };
}

function waitForResponse(
  sent: ReturnType<typeof openRequest>,
): Promise<{ reply: IncomingMessage; upgraded?: Duplex }> {
  return new Promise((resolve, reject) => {
    const fail = (reason: string) => reject(unreachable(reason));
    sent.on('response', (reply) => resolve({ reply }));
    sent.on('error', ({ message }) => fail(message)).on('close', () => fail('the connection closed'));
    if (!sent.hasHeader('upgrade')) return;
    sent.on('upgrade', (reply, upgraded, head) => {
      upgraded.unshift(head);
      resolve({ reply, upgraded });
    });
  });
}

function without(headers: Headers, names: RegExp): Headers {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !names.test(name)));
}
