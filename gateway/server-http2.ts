// Serves the TLS connections that have negotiated HTTP/2. Handlers get requests and responses that behave as those of
// HTTP/1.1, with the same timeouts. Clients open a connection with HTTP/1.1 for an upgrade, as with kube-apiserver.
//
// The first request of a connection is bounded by the limit on connections. A stream beyond the limits on further ones
// is refused, and its connection takes no more, so the client repeats the request on a new connection.
import { METHODS, type OutgoingHttpHeaders } from 'node:http';
import {
  constants,
  createServer,
  Http2ServerRequest,
  Http2ServerResponse,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import { LARGE_BYTES } from '../actors/flow-control/flow-control.ts';
import type { Clock, Timer } from '../messaging/ports.ts';
import type { GatewayLimits } from './limits.ts';
import type { IncomingMessage, ServerResponse, TLSSocket } from './server.ts';
import { RESET_OPTIONS, ResetBudget } from './server-resets.ts';

/** Node's limit for HTTP/1.1. Each impersonated group is a header. */
const MAX_HEADERS = 2_000;
/** Each warning is a header. */
const MAX_RESPONSE_HEADER_BYTES = 1_024 * 1_024;
const KNOWN_METHODS = new Set(METHODS);

export interface Http2Options {
  readonly clock: Clock;
  readonly limits: GatewayLimits;
  /** Must not reject. */
  readonly onRequest: (request: IncomingMessage, response: ServerResponse) => Promise<void>;
}

class StreamRequest extends Http2ServerRequest {
  get headersDistinct(): Record<string, string[]> {
    const { rawHeaders } = this;
    const distinct: Record<string, string[]> = Object.create(null);
    for (let at = 0; at < rawHeaders.length; at += 2) {
      const name = rawHeaders[at]!;
      distinct[name] ??= [];
      distinct[name].push(rawHeaders[at + 1]!);
    }
    Object.defineProperty(this, 'headersDistinct', { value: distinct });
    return distinct;
  }
}

class StreamResponse<Request extends Http2ServerRequest> extends Http2ServerResponse<Request> {
  /** A reset without an error code would make a truncated body look complete. */
  override destroy(error = new Error('the response was aborted')): this {
    return super.destroy(error);
  }
}

// Node's types declare these properties, but its class lacks them.
for (const name of ['destroyed', 'writableNeedDrain'] as const) {
  Object.defineProperty(StreamResponse.prototype, name, {
    get(this: Http2ServerResponse) {
      return this.stream[name];
    },
  });
}

/** The stream of a request, or undefined for HTTP/1.1. */
export function http2StreamOf(request: IncomingMessage | Http2ServerRequest): ServerHttp2Stream | undefined {
  return request instanceof Http2ServerRequest ? request.stream : undefined;
}

/** Sends a whole response. With HTTP/2, Node's `end` would wait for trailers, which takes a second write. */
export function respondAtOnce(
  response: ServerResponse,
  status: number,
  fields: OutgoingHttpHeaders,
  body: Uint8Array,
): void {
  const stream = http2StreamOf(response.req);
  if (!stream || stream.closed || stream.destroyed || response.req.method === 'HEAD') {
    response.writeHead(status, fields).end(body);
    return;
  }
  const headers = response.getHeaders();
  for (const name in fields) headers[name.toLowerCase()] = fields[name];
  headers[':status'] = status;
  response.statusCode = status;
  stream.respond(headers);
  stream.end(body);
}

export class Http2Connections {
  readonly options: Http2Options;
  readonly sessions = new Set<ServerHttp2Session>();
  /** The open requests of all connections, without the first of each. */
  multiplexed = 0;
  /** The open uploads that began beside another request of their connection. */
  uploads = 0;

  constructor(options: Http2Options) {
    this.options = options;
  }

  serve(socket: TLSSocket): void {
    const { connectionStreams, headerBytes, streamWindowBytes, userUnreadBytes } = this.options.limits;
    const server = createServer({
      ...RESET_OPTIONS,
      Http2ServerRequest: StreamRequest,
      Http2ServerResponse: StreamResponse,
      settings: {
        maxConcurrentStreams: connectionStreams,
        maxHeaderListSize: headerBytes,
        initialWindowSize: streamWindowBytes,
      },
      maxHeaderListPairs: MAX_HEADERS,
      maxSendHeaderBlockLength: MAX_RESPONSE_HEADER_BYTES,
      // In megabytes. It includes unread responses, whose own limit gives a clearer error.
      maxSessionMemory: Math.ceil((2 * userUnreadBytes + connectionStreams * headerBytes) / 1e6),
    });
    server.once('session', (session) => {
      session.setLocalWindowSize(connectionStreams * streamWindowBytes);
      const connection = new Http2Connection(this, session, socket);
      server.on('request', (request, response) => void connection.serve(request, response));
      this.sessions.add(session);
      socket.once('close', () => this.sessions.delete(session));
    });
    server.emit('connection', socket);
  }

  /** Tells the clients to send no further requests. Each connection closes after its last response. */
  close(): void {
    for (const session of this.sessions) session.close();
  }
}

/** An upload is a request whose body is large, or of unknown length. */
function isUpload({ stream, headers }: Http2ServerRequest): boolean {
  return !stream.endAfterHeaders && Number(headers['content-length'] ?? Infinity) >= LARGE_BYTES;
}

interface OpenRequest {
  readonly stream: ServerHttp2Stream;
  readonly startedAt: number;
  /** When its handler returned. */
  handledAt?: number;
}

class Http2Connection {
  private readonly all: Http2Connections;
  private readonly session: ServerHttp2Session;
  private readonly socket: TLSSocket;
  /** A request is open until its stream has closed and its handler has returned, so a reset frees no capacity. */
  private readonly requests = new Set<OpenRequest>();
  private readonly resets: ResetBudget;
  private idleUntil: number;
  private timer: Timer | undefined;

  constructor(all: Http2Connections, session: ServerHttp2Session, socket: TLSSocket) {
    const { clock, limits } = all.options;
    this.all = all;
    this.session = session;
    this.socket = socket;
    this.resets = new ResetBudget(clock);
    this.idleUntil = clock.monotonic() + limits.headersMs;
    this.checkTimeouts();
    socket.once('close', () => this.timer?.cancel());
  }

  async serve(request: Http2ServerRequest, response: Http2ServerResponse): Promise<void> {
    const { all, requests } = this;
    const { clock, limits, onRequest } = all.options;
    const { stream } = request;
    if (stream.destroyed) return this.countReset();
    stream.once('close', () => (stream.aborted || stream.rstCode) && this.countReset());
    if (!KNOWN_METHODS.has(request.method)) return stream.close(constants.NGHTTP2_PROTOCOL_ERROR);
    const countsAsUpload = requests.size > 0 && isUpload(request);
    if (this.isFull || (countsAsUpload && all.uploads >= limits.multiplexedUploads)) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return this.session.close();
    }
    const open: OpenRequest = { stream, startedAt: clock.monotonic() };
    if (requests.size > 0) all.multiplexed += 1;
    if (countsAsUpload) all.uploads += 1;
    requests.add(open);
    this.adapt(request, response);
    await onRequest(request as unknown as IncomingMessage, response as unknown as ServerResponse);
    open.handledAt = clock.monotonic();
    this.discardBody(stream);
    if (!stream.destroyed) await new Promise((resolve) => stream.once('close', resolve));
    requests.delete(open);
    if (countsAsUpload) all.uploads -= 1;
    if (requests.size > 0) all.multiplexed -= 1;
    this.idleUntil = clock.monotonic() + limits.idleMs;
  }

  /** A client may replace each of its streams before the handler of the former one has returned. */
  private get isFull(): boolean {
    const { all, requests } = this;
    const { connectionStreams, multiplexedRequests } = all.options.limits;
    if (requests.size === 0) return false;
    return requests.size >= 2 * connectionStreams || all.multiplexed >= multiplexedRequests;
  }

  private countReset(): void {
    if (!this.resets.take()) this.session.close();
  }

  /**
   * Discards a body that no handler has read, up to the limit on bodies. Node.js would reset the stream, and recent
   * versions fail a connection after about 1,000 frames that were already on their way to such streams.
   */
  private discardBody(stream: ServerHttp2Stream): void {
    if (stream.endAfterHeaders || stream.readableFlowing !== null || stream.state.remoteClose !== 0) return;
    // A client may stop its upload with a reset that has no error code, which looks like a normal end.
    this.countReset();
    let remainingBytes = this.all.options.limits.bodyBytes;
    stream.on('data', (chunk: Buffer) => {
      remainingBytes -= chunk.length;
      if (remainingBytes < 0 && stream.state.localClose === 1) stream.close();
    });
  }

  private adapt(request: Http2ServerRequest, response: Http2ServerResponse): void {
    // Node gives each stream its own proxy of the socket, but a certificate and a user belong to the connection.
    Object.defineProperty(request, 'socket', { value: this.socket });
    request.headers.host = request.authority;
    // Node would end a truncated body as if it were complete.
    request.once('aborted', () => request.destroy());
    // The response to HEAD emits `close` only once it has been ended.
    if (request.method === 'HEAD') request.stream.once('close', () => response.end());
  }

  private checkTimeouts(): void {
    const { clock, limits } = this.all.options;
    const now = clock.monotonic();
    for (const { stream, startedAt, handledAt = now } of this.requests) {
      const isIncomplete = now - startedAt >= limits.requestMs && stream.state.remoteClose === 0;
      if (isIncomplete || now - handledAt >= limits.unreadMs) stream.destroy(new Error('timed out'));
    }
    if (this.requests.size === 0 && now >= this.idleUntil) {
      if (this.session.closed || this.session.destroyed) this.socket.destroy();
      else this.session.close();
    }
    this.timer = clock.after(limits.headersMs / 2, () => this.checkTimeouts());
  }
}
