// The request that route handlers receive: its method, path and user, and its size-limited, decoded body.

import type { Client } from '../messaging/client/index.ts';
import type { Clock } from '../messaging/ports.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { decodeBody } from './bodies/decode.ts';
import type { IncomingMessage } from './server.ts';

export interface Asked {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage['headers'];
  /** Undefined only for public paths. */
  readonly who: UserInfo | undefined;
  /** A client that attributes its writes to the user. */
  readonly client: Client;
  /** Aborted when the client disconnects or the gateway shuts down. */
  readonly signal: AbortSignal;
  readonly clock: Clock;
  /**
   * Resolves to undefined if there is no body. Can be read only once. Errors: `BAD_REQUEST`, `TOO_LARGE`,
   * `UNSUPPORTED_MEDIA`.
   */
  body(): Promise<unknown>;
}

export interface AskedBy {
  readonly request: IncomingMessage;
  readonly who: UserInfo | undefined;
  readonly client: Client;
  /** Called on first use. */
  readonly signal: () => AbortSignal;
  readonly clock: Clock;
  /** The maximum size of the body. */
  readonly bodyBytes: number;
}

export function askedBy({ request, who, client, signal, clock, bodyBytes }: AskedBy): Asked {
  const { method = 'GET', headers } = request;
  const { path, query } = partsOf(request);
  const body = async () => {
    const bytes = await bytesOf(request, bodyBytes);
    return bytes.length === 0 ? undefined : decodeBody(bytes, headers['content-type']);
  };
  return {
    method,
    path,
    query,
    headers,
    who,
    client,
    clock,
    body,
    get signal() {
      return signal();
    },
  };
}

export function partsOf({ url = '/' }: IncomingMessage): { path: string; query: URLSearchParams } {
  const at = url.indexOf('?');
  return at < 0
    ? { path: url, query: new URLSearchParams() }
    : { path: url.slice(0, at), query: new URLSearchParams(url.slice(at + 1)) };
}

/** The media type of a body or a patch, without its parameters. */
export function mediaTypeOf({ headers }: Pick<Asked, 'headers'>): string {
  return (headers['content-type'] ?? 'application/json').split(';')[0]!.trim().toLowerCase();
}

async function bytesOf(request: IncomingMessage, most: number): Promise<Buffer> {
  const encoding = request.headers['content-encoding'] ?? 'identity';
  if (encoding !== 'identity')
    throw new TroupeError('BAD_REQUEST', `unsupported content encoding ${encoding}`);
  const declared = Number(request.headers['content-length'] ?? 0);
  if (declared > most) throw tooLarge(most);
  // A small body arrives with its headers.
  if (declared > 0 && request.readableLength === declared) return request.read() as Buffer;
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of request) {
      length += chunk.length;
      if (length > most) throw tooLarge(most);
      chunks.push(chunk);
    }
  } catch (error) {
    if (error instanceof TroupeError) throw error;
    throw new TroupeError('BAD_REQUEST', 'the request body is incomplete', { cause: error });
  }
  return Buffer.concat(chunks);
}

function tooLarge(most: number): TroupeError {
  return new TroupeError('TOO_LARGE', `Request entity too large: limit is ${most}`);
}
