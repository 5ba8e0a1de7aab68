// The request that route handlers receive: its method, path and user, and its size-limited, decoded body.

import { MAX_OBJECT_BYTES } from '../actors/resources/index.ts';
import type { Client } from '../client/index.ts';
import type { Clock } from '../messaging/ports.ts';
import type { UserInfo } from '../schemas/access/user.ts';
import type { KubeObject } from '../schemas/object.ts';
import { auditOf } from './audit.ts';
import { headOf } from './bodies/decode.ts';
import { decodeChecked } from './bodies/field-validation.ts';
import { readBody } from './bodies/read.ts';
import type { RequestLimiter } from './flow-control.ts';
import { lineOf } from './request-line.ts';
import type { IncomingMessage } from './server.ts';
import type { Upgrade } from './streams/index.ts';

/** Scanning a body of this size costs less than the rest of its request. */
const UNPACED_BYTES = 4 * 1_024;

/** With `json`, which is sent in its place, `body` may have only the fields that identify the object. */
export interface ForwardedBody<Body = unknown> {
  readonly body: Body;
  readonly json?: Uint8Array;
}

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
    const { method, path, query } = lineOf(init.request);
    this.init = init;
    this.method = method;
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
    return this.decode(await this.read());
  }

  /** Like {@link body}, but does not parse a JSON object that a host can take as it is, and that `isComplete`. */
  async forwardedBody(isComplete: (head: Partial<KubeObject>) => boolean): Promise<ForwardedBody> {
    const { limiter, headers, client } = this;
    const bytes = await this.read();
    // Near a limit, whitespace and escapes must not count.
    const fits = bytes.length <= Math.min(MAX_OBJECT_BYTES, client.raw.requester.bus.maxPayloadBytes / 2);
    const scan = () => (fits ? headOf(bytes, headers['content-type']) : undefined);
    const head = limiter && bytes.length > UNPACED_BYTES ? await limiter.decode(bytes.length, scan) : scan();
    if (!head || !isComplete(head)) return { body: await this.decode(bytes) };
    // An audit event can have the whole body.
    return { body: auditOf(this.init.request) ? await this.decode(bytes) : head, json: bytes };
  }

  private async read(): Promise<Buffer> {
    const { request, bodyBytes } = this.init;
    const declared = Number(this.headers['content-length'] ?? 0);
    const turn = declared <= bodyBytes && this.limiter?.beforeBody(declared);
    if (turn) await turn;
    return readBody(request, bodyBytes);
  }

  private async decode(bytes: Buffer): Promise<unknown> {
    if (bytes.length === 0) return undefined;
    const { method, headers, query, limiter } = this;
    const options = { method, type: headers['content-type'], fieldValidation: query.get('fieldValidation') };
    const decode = () => decodeChecked(bytes, options);
    const decoded = await (limiter?.decode(bytes.length, decode) ?? decode());
    this.warnings = decoded.warnings;
    auditOf(this.init.request)?.requestBody(decoded.value);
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

/** The media type of a body or a patch, without its parameters. */
export function mediaTypeOf({ headers }: Pick<GatewayRequest, 'headers'>): string {
  return (headers['content-type'] ?? 'application/json').split(';')[0]!.trim().toLowerCase();
}
