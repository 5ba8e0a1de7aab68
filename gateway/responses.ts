// Writes HTTP responses: JSON (gzipped if the client accepts that and it pays), plain text and streams. Errors are
// written as a Kubernetes Status. A slow client cannot exhaust memory: it is disconnected after `limits.unreadMs`
// without reading, or when more than `limits.unreadBytes` are buffered.

import type { Writable } from 'node:stream';
import { statusOf } from '../messaging/envelope.ts';
import { isRefusal } from '../messaging/outcome.ts';
import type { Clock } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import { auditResponse } from './audit.ts';
import { gzipped } from './compression.ts';
import type { RequestLimiter } from './flow-control.ts';
import type { GatewayLimits } from './limits.ts';
import type { ServerResponse } from './server.ts';
import { respondAtOnce } from './server-http2.ts';
import { isWebSocket } from './streams/transport.ts';
import type { Upgrade } from './streams/upgrade.ts';
import { type BodyWriter, openWebSocketLines } from './streams/websocket-lines.ts';

export type GatewayResponse = JsonResponse | TextResponse | StreamingResponse | RawResponse;

export interface JsonResponse {
  /** Default 200. */
  readonly status?: number;
  /** An API object, serialized as JSON. */
  readonly value: unknown;
  /** Sent instead of `value`, in parts, because joining a long list would block the event loop. */
  readonly json?: readonly Uint8Array[];
  /** Default `application/json`. */
  readonly type?: string;
  readonly warnings?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
}

export interface TextResponse {
  readonly status?: number;
  readonly text: string | Uint8Array;
  /** Default `text/plain`. */
  readonly type?: string;
}

/** A response whose body is streamed. */
export interface StreamingResponse {
  readonly type: string;
  /** Each line of the body is an event. A client that asks for a WebSocket gets it as a message. */
  readonly hasEvents?: boolean;
  /** Resolves when the body is complete. If it throws, the response is aborted. */
  writeBody(stream: ResponseStream): Promise<void>;
}

/** A response that writes its own status, headers and body. */
export interface RawResponse {
  writeRaw(response: ServerResponse): Promise<void>;
}

/**
 * The destination of a streamed body. Both methods throw `STREAM_BROKEN` once the client has disconnected or stopped
 * reading.
 */
export interface ResponseStream {
  /** Applies backpressure: resolves when the buffer has room for more. */
  send(chunk: string | Uint8Array): Promise<void>;
  /**
   * For sources that cannot be paused. A client that lags too far behind is disconnected. Bytes are sent at
   * once, and the strings of one tick together.
   */
  push(chunk: string | Uint8Array): void;
}

export interface WriteContext {
  readonly response: ServerResponse;
  readonly upgrade?: Upgrade;
  readonly acceptEncoding: string | string[] | undefined;
  readonly clock: Clock;
  readonly limits: GatewayLimits;
  readonly limiter?: RequestLimiter;
}

/** The number of bytes written between backpressure checks, and the same while other tenants are active. */
const CHUNK_BYTES = 256 * 1_024;
const CONTENDED_CHUNK_BYTES = 64 * 1_024;
/** A body up to this size fits in the socket's buffer, and is sent with its headers in one write. */
const SMALL_BYTES = 16 * 1_024;

/** Errors: `STREAM_BROKEN` if the client has disconnected or is not reading. */
export async function writeResponse(result: GatewayResponse, context: WriteContext): Promise<void> {
  const { response } = context;
  if ('writeRaw' in result) return result.writeRaw(response);
  if ('writeBody' in result) return writeStream(result, context);
  if ('text' in result) {
    const { status = 200, type = 'text/plain; charset=utf-8' } = result;
    response.writeHead(status, { 'Content-Type': type });
    response.end(result.text);
    return;
  }
  auditResponse(response.req, result);
  await writeJson(result, context);
}

async function writeStream(result: StreamingResponse, context: WriteContext): Promise<void> {
  const { response, upgrade, limiter } = context;
  let body: BodyWriter = response;
  if (result.hasEvents && upgrade && isWebSocket(upgrade.request)) body = await openWebSocketLines(upgrade);
  else {
    response.writeHead(200, { 'Content-Type': result.type, 'Cache-Control': 'no-cache, private' });
    response.flushHeaders();
  }
  bufferOf(context).on('drain', () => limiter?.setUnread(0));
  await result.writeBody(responseStream(context, body));
  body.end();
}

async function writeJson(result: JsonResponse, context: WriteContext): Promise<void> {
  const { status = 200, value, type, warnings, headers } = result;
  const { response, acceptEncoding, limits, limiter } = context;
  const json = result.json ?? [Buffer.from(JSON.stringify(value))];
  const mayCompress = sizeOf(json) >= limits.compressBytes && /\bgzip\b/.test(String(acceptEncoding));
  const compressing = mayCompress ? gzipped(json) : undefined;
  const body = compressing ? await compressing : json;
  const bytes = sizeOf(body);
  const fields: Record<string, string | number | string[]> = {
    'Content-Type': type ?? 'application/json',
    'Cache-Control': 'no-cache, private',
    'Content-Length': bytes,
  };
  if (compressing) fields['Content-Encoding'] = 'gzip';
  if (warnings && warnings.length > 0) fields.Warning = warnings.map(warningOf);
  Object.assign(fields, headers);
  if (bytes <= SMALL_BYTES)
    return respondAtOnce(response, status, fields, body.length === 1 ? body[0]! : Buffer.concat(body));
  response.writeHead(status, fields);
  limiter?.setUnread(bytes);
  const { send } = responseStream(context, response);
  for (const part of body) await send(part);
  response.end();
}

function sizeOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}

/** Converts any error to a Status response. The details of an unexpected error go only to the log. */
export function statusResponse(error: unknown): JsonResponse {
  const reported =
    error instanceof TroupeError ? error : new TroupeError('INTERNAL', 'Internal error occurred');
  const { message = '', ...cleanup } = statusOf(reported);
  // NATS subjects mean nothing to an HTTP client, so the subject in a message is replaced.
  const cause = reported.code === 'TOO_LARGE' ? 'the object is too large:' : 'the cluster is not responding:';
  const status = { ...cleanup, message: message.replace(/^troupe\.\S+:/, cause) };
  const isOverload = reported.code === 'TOO_MANY_REQUESTS' && !isRefusal(error);
  const seconds = Number(status.details?.retryAfterSeconds ?? (isOverload ? 1 : 0));
  return {
    status: status.code,
    value: status,
    headers: seconds > 0 ? { 'Retry-After': String(seconds) } : {},
  };
}

/**
 * Formats an RFC 7234 Warning header with code 299, which kubectl prints. Removes characters that could end the header.
 */
function warningOf(text: string): string {
  const plain = text.replace(/[^\x20-\x7e]+/g, ' ').slice(0, 1_024);
  return `299 - "${plain.replace(/["\\]/g, '\\$&')}"`;
}

/** Where unread bytes wait. Node.js tells the response of an upgrade request nothing about its socket's buffer. */
function bufferOf({ response, upgrade }: WriteContext): Writable {
  return upgrade?.socket ?? response;
}

function responseStream(context: WriteContext, body: BodyWriter): ResponseStream {
  const { clock, limits, limiter } = context;
  const buffer = bufferOf(context);
  const put = (chunk: string | Uint8Array): boolean => {
    if (buffer.destroyed || buffer.writableEnded) throw streamBroken('the client disconnected');
    return body.write(chunk);
  };
  // Without the cork, the bytes would be encrypted and sent only after the pacer has measured the write.
  const putNow = (chunk: string | Uint8Array): boolean => {
    buffer.cork();
    try {
      put(chunk);
    } finally {
      buffer.uncork();
    }
    return !buffer.writableNeedDrain;
  };
  const sendChunk = async (chunk: string | Uint8Array) => {
    const isLarge = limiter && chunk.length > SMALL_BYTES;
    const hasRoom = isLarge ? await limiter.pace(() => putNow(chunk)) : put(chunk);
    if (!hasRoom && buffer.writableNeedDrain) await drained(buffer, clock, limits.unreadMs);
  };
  return {
    async send(chunk) {
      const bytes = typeof chunk === 'string' && chunk.length > SMALL_BYTES ? Buffer.from(chunk) : chunk;
      if (typeof bytes === 'string') return sendChunk(bytes);
      for (let at = 0; at < bytes.length; ) {
        const start = at;
        at += limiter?.isContended ? CONTENDED_CHUNK_BYTES : CHUNK_BYTES;
        await sendChunk(bytes.subarray(start, at));
      }
    },
    push(chunk) {
      if (typeof chunk === 'string') put(chunk);
      else putNow(chunk);
      const unread = buffer.writableLength;
      if (unread > limits.unreadBytes || limiter?.setUnread(unread) === false)
        throw streamBroken('the client is not reading the response');
    },
  };
}

/** Resolves when the buffer drains or the connection closes. After a close, the next write throws. */
function drained(buffer: Writable, clock: Clock, withinMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const cleanup = () => {
      timer.cancel();
      buffer.off('drain', done);
      buffer.off('close', done);
    };
    const done = () => {
      cleanup();
      resolve();
    };
    const timer = clock.after(withinMs, () => {
      cleanup();
      reject(streamBroken('the client is not reading the response'));
    });
    buffer.on('drain', done);
    buffer.on('close', done);
  });
}

function streamBroken(reason: string): TroupeError {
  return new TroupeError('STREAM_BROKEN', reason);
}
