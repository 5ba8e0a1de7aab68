// The request that route handlers receive: its method, path and user, and its size-limited, decoded body.

import type { Client } from '../client/index.ts';
import type { Clock } from '../messaging/ports.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import { TroupeError } from '../schemas/errors.ts';
import { auditOf } from './audit.ts';
import { decodeChecked } from './bodies/field-validation.ts';
import type { RequestLimiter } from './flow-control.ts';
import type { IncomingMessage } from './server.ts';
import type { Upgrade } from './streams/index.ts';

export class GatewayRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage['headers'];
  /** Defined if the client asks to switch protocols. */
  readonly upgrade: Upgrade | undefined;
  /** Undefined only for public paths. */
  readonly user: UserInfo | undefined;
  /** A client that attributes its writes to the user. */
  readonly client: Client;
  /** Undefined only for public paths. */
  readonly limiter: RequestLimiter | undefined;
  readonly clock: Clock;
  /** Warnings about the body, once it has been read. */
  warnings: readonly string[] = [];
  private readonly init: GatewayRequestInit;

  constructor(init: GatewayRequestInit) {
    const { path, query } = splitUrl(init.request);
    this.init = init;
    this.method = init.request.method ?? 'GET';
    this.path = path;
    this.query = query;
    this.headers = init.request.headers;
    this.upgrade = init.upgrade;
    this.user = init.user;
    this.client = init.client;
    this.limiter = init.limiter;
    this.clock = init.clock;
  }

  /** Aborted when the client disconnects or the gateway shuts down. */
  get signal(): AbortSignal {
    return this.init.signal();
  }

  /**
   * Resolves to undefined if there is no body. Can be read only once. Errors: `BAD_REQUEST`, `TOO_LARGE`,
   * `UNSUPPORTED_MEDIA`.
   */
  async body(): Promise<unknown> {
    const { method, headers, query, limiter } = this;
    const { request, bodyBytes } = this.init;
    const declared = Number(headers['content-length'] ?? 0);
    if (declared <= bodyBytes) await limiter?.beforeBody(declared);
    const bytes = await readBody(request, bodyBytes);
    if (bytes.length === 0) return undefined;
    const options = { method, type: headers['content-type'], fieldValidation: query.get('fieldValidation') };
    const decode = () => decodeChecked(bytes, options);
    const decoded = await (limiter?.decode(bytes.length, decode) ?? decode());
    this.warnings = decoded.warnings;
    auditOf(request)?.requestBody(decoded.value);
    return decoded.value;
  }
}

export interface GatewayRequestInit {
  readonly request: IncomingMessage;
  readonly upgrade?: Upgrade;
  readonly user: UserInfo | undefined;
  readonly client: Client;
  readonly limiter: RequestLimiter | undefined;
  /** Called on first use. */
  readonly signal: () => AbortSignal;
  readonly clock: Clock;
  /** The maximum size of the body. */
  readonly bodyBytes: number;
}

export function splitUrl({ url = '/' }: IncomingMessage): { path: string; query: URLSearchParams } {
  const at = url.indexOf('?');
  return at < 0
    ? { path: url, query: new URLSearchParams() }
    : { path: url.slice(0, at), query: new URLSearchParams(url.slice(at + 1)) };
}

/** The media type of a body or a patch, without its parameters. */
export function mediaTypeOf({ headers }: Pick<GatewayRequest, 'headers'>): string {
  return (headers['content-type'] ?? 'application/json').split(';')[0]!.trim().toLowerCase();
}

async function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const encoding = request.headers['content-encoding'] ?? 'identity';
  if (encoding !== 'identity')
    throw new TroupeError('BAD_REQUEST', `unsupported content encoding ${encoding}`);
  const declared = Number(request.headers['content-length'] ?? 0);
  if (declared > maxBytes) throw tooLarge(maxBytes);
  // A small body arrives with its headers.
  if (declared > 0 && request.readableLength === declared) return request.read() as Buffer;
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of request) {
      length += chunk.length;
      if (length > maxBytes) throw tooLarge(maxBytes);
      chunks.push(chunk);
    }
  } catch (error) {
    if (error instanceof TroupeError) throw error;
    throw new TroupeError('BAD_REQUEST', 'the request body is incomplete', { cause: error });
  }
  return Buffer.concat(chunks);
}

function tooLarge(maxBytes: number): TroupeError {
  return new TroupeError('TOO_LARGE', `Request entity too large: limit is ${maxBytes}`);
}
