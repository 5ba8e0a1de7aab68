// How answers are written: JSON, compressed when it is long and the client can read that; plain text; and what comes
// little by little. Errors are Kubernetes' Status. Nobody's slowness fills this process.
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { statusOf } from '../messaging/envelope.ts';
import type { Clock } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { GatewayLimits } from './limits.ts';
import type { ServerResponse } from './server.ts';

export type Answer = ValueAnswer | TextAnswer | LiveAnswer | OwnAnswer;

export interface ValueAnswer {
  /** Default 200. */
  readonly status?: number;
  /** An object of the API, shown as JSON. */
  readonly value: unknown;
  /** Sent instead of `value`. */
  readonly json?: Buffer;
  /** Default `application/json`. */
  readonly type?: string;
  readonly warnings?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
}

export interface TextAnswer {
  readonly status?: number;
  readonly text: string;
  /** Default `text/plain`. */
  readonly type?: string;
}

/** An answer that goes on. */
export interface LiveAnswer {
  readonly type: string;
  /** Resolves when the answer is at its end. What it throws breaks the answer off. */
  live(outlet: Outlet): Promise<void>;
}

/** An answer that writes itself, from its head on. */
export interface OwnAnswer {
  own(response: ServerResponse): Promise<void>;
}

/** Where a live answer goes. Both throw `STREAM_BROKEN` when nobody reads any more. */
export interface Outlet {
  /** Resolves when there is room for more. */
  send(chunk: string | Uint8Array): Promise<void>;
  /** For what cannot be held back: who lags too far behind is let go. */
  push(chunk: string | Uint8Array): void;
}

export interface Written {
  readonly response: ServerResponse;
  readonly acceptEncoding: string | string[] | undefined;
  readonly clock: Clock;
  readonly limits: GatewayLimits;
}

const compressed = promisify(gzip);
/** So much is written before it is looked whether somebody reads. */
const CHUNK_BYTES = 256 * 1_024;
/** A body up to this size fits in the socket's buffer, and leaves with its headers in one write. */
const SMALL_BYTES = 16 * 1_024;

/** Errors: `STREAM_BROKEN` when the client has gone or does not read. */
export async function write(answer: Answer, to: Written): Promise<void> {
  const { response } = to;
  if ('own' in answer) return answer.own(response);
  if ('live' in answer) {
    response.writeHead(200, { 'Content-Type': answer.type, 'Cache-Control': 'no-cache, private' });
    response.flushHeaders();
    await answer.live(outletOf(to));
    response.end();
    return;
  }
  if ('text' in answer) {
    const { status = 200, type = 'text/plain; charset=utf-8' } = answer;
    response.writeHead(status, { 'Content-Type': type });
    response.end(answer.text);
    return;
  }
  await writeValue(answer, to);
}

async function writeValue(answer: ValueAnswer, to: Written): Promise<void> {
  const { status = 200, value, type, warnings, headers = {} } = answer;
  const { response, acceptEncoding, limits } = to;
  const whole = answer.json ?? Buffer.from(JSON.stringify(value));
  const isCompressed = whole.length >= limits.compressBytes && /\bgzip\b/.test(String(acceptEncoding));
  const body = isCompressed ? await compressed(whole, { level: 1 }) : whole;
  response.setHeader('Content-Type', type ?? 'application/json');
  response.setHeader('Cache-Control', 'no-cache, private');
  response.setHeader('Content-Length', body.length);
  for (const [name, text] of Object.entries(headers)) response.setHeader(name, text);
  if (isCompressed) response.setHeader('Content-Encoding', 'gzip');
  if (warnings && warnings.length > 0) response.setHeader('Warning', warnings.map(warningOf));
  response.writeHead(status);
  if (body.length <= SMALL_BYTES) return void response.end(body);
  const { send } = outletOf(to);
  for (let at = 0; at < body.length; at += CHUNK_BYTES) await send(body.subarray(at, at + CHUNK_BYTES));
  response.end();
}

/** Any error as an answer. Faults of Troupe itself are told in the log, and here only that there was one. */
export function refusalOf(error: unknown): ValueAnswer {
  const told = error instanceof TroupeError ? error : new TroupeError('INTERNAL', 'Internal error occurred');
  const { message = '', ...rest } = statusOf(told);
  // Whoever asks over HTTP knows nothing of subjects.
  const cause = told.code === 'TOO_LARGE' ? 'the object is too large:' : 'the cluster is not responding:';
  const status = { ...rest, message: message.replace(/^troupe\.\S+:/, cause) };
  const seconds = Number(status.details?.retryAfterSeconds);
  return {
    status: status.code,
    value: status,
    headers: seconds > 0 ? { 'Retry-After': String(seconds) } : {},
  };
}

/** As RFC 7234 has it, with the code that kubectl shows; nothing in it can end the header. */
function warningOf(text: string): string {
  const plain = text.replace(/[^\x20-\x7e]+/g, ' ').slice(0, 1_024);
  return `299 - "${plain.replace(/["\\]/g, '\\$&')}"`;
}

function outletOf({ response, clock, limits }: Written): Outlet {
  const put = (chunk: string | Uint8Array): boolean => {
    if (response.destroyed || response.writableEnded) throw gone('the client disconnected');
    return response.write(chunk);
  };
  return {
    async send(chunk) {
      if (!put(chunk)) await drained(response, clock, limits.unreadMs);
    },
    push(chunk) {
      put(chunk);
      if (response.writableLength > limits.unreadBytes) throw gone('the client is not reading the response');
    },
  };
}

/** Resolves when there is room, or nobody is there any more; the next write tells which. */
function drained(response: ServerResponse, clock: Clock, withinMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const rest = () => {
      timer.cancel();
      response.off('drain', done);
      response.off('close', done);
    };
    const done = () => {
      rest();
      resolve();
    };
    const timer = clock.after(withinMs, () => {
      rest();
      reject(gone('the client is not reading the response'));
    });
    response.on('drain', done);
    response.on('close', done);
  });
}

function gone(why: string): TroupeError {
  return new TroupeError('STREAM_BROKEN', why);
}
