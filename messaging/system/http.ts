// Outgoing HTTP and HTTPS, over TCP or over a stream to a pod's port.
import {
  Agent,
  type ClientRequest,
  type ClientRequestArgs,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request,
} from 'node:http';
import { connect, isIP } from 'node:net';
import { Duplex, Readable } from 'node:stream';
import { checkServerIdentity, connect as connectTls } from 'node:tls';

/** An open connection, such as one to a port of a pod. Write to send; iterate to receive. */
interface Connection extends AsyncIterable<Uint8Array> {
  write(bytes: Uint8Array): Promise<void>;
  end(): Promise<void>;
  close(): Promise<void>;
}

export interface HttpTarget {
  /** An address to dial, or an open connection, which the request closes. */
  readonly to: { readonly host: string; readonly port: number } | Connection;
  /** Absent for plain HTTP. */
  readonly tls?: {
    /** The name that the certificate must have. */
    readonly name: string;
    /** Base64 of PEM certificates. Default: the system's. */
    readonly caBundle?: string;
    readonly skipTlsVerify?: boolean;
    readonly client?: { readonly certificate: string; readonly key: string };
  };
}

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
  readonly signal: AbortSignal;
}

export interface HttpText {
  readonly status: number;
  readonly text: string;
}

const MAX_RESPONSE_BYTES = 8 * 1024 * 1024;
/** A pooled connection is closed after this time without a request. */
const IDLE_MS = 30_000;
const MAX_IDLE_PER_SERVER = 8;

/** Opens a connection for this request alone. The caller writes the body and listens for `response` and `error`. */
export function openRequest(target: HttpTarget, options: HttpRequest): ClientRequest {
  const socket = openSocket(target);
  try {
    return request({ ...options, createConnection: () => socket });
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function openSocket({ to, tls }: HttpTarget): Duplex {
  const plain = 'host' in to ? connect(to) : duplexOf(to);
  try {
    const socket = tls
      ? connectTls({
          socket: plain,
          servername: isIP(tls.name) ? undefined : tls.name,
          checkServerIdentity: (_host, certificate) => checkServerIdentity(tls.name, certificate),
          ca: tls.caBundle ? Buffer.from(tls.caBundle, 'base64') : undefined,
          // As in Go, every certificate of the bundle is trusted, not only a self-signed one.
          allowPartialTrustChain: Boolean(tls.caBundle),
          rejectUnauthorized: !tls.skipTlsVerify,
          cert: tls.client?.certificate,
          key: tls.client?.key,
        })
      : plain;
    plain.on('error', (error) => socket.destroy(error));
    socket.on('error', () => {}).once('close', () => plain.destroy());
    return socket;
  } catch (error) {
    plain.destroy();
    throw error;
  }
}

/** Sends a request and reads the whole response. Redirects are not followed. */
export async function fetchText(target: HttpTarget, options: HttpRequest, body?: string): Promise<HttpText> {
  const sent = openRequest(target, options);
  try {
    return await readText(await responseTo(sent, body));
  } finally {
    sent.destroy();
  }
}

export interface PooledServer {
  /** Requests share connections only if their keys are equal, so it must cover the address and the TLS settings. */
  readonly key: string;
  /** Called when no idle connection is left. */
  open(): Promise<HttpTarget>;
}

type PooledArgs = ClientRequestArgs & { readonly server: PooledServer };

/** Keeps connections open between requests, until `closed` is aborted. */
export class ConnectionPool {
  readonly #agent = Object.assign(
    new Agent({ keepAlive: true, timeout: IDLE_MS, maxFreeSockets: MAX_IDLE_PER_SERVER }),
    {
      getName: ({ server }: PooledArgs) => server.key,
      createConnection({ server }: PooledArgs, done: (error: unknown, socket?: Duplex) => void): undefined {
        server
          .open()
          .then(openSocket)
          .then((socket) => done(null, socket), done);
      },
    },
  );
  readonly #closed: AbortSignal;

  constructor(closed: AbortSignal) {
    this.#closed = closed;
    closed.addEventListener('abort', () => this.#agent.destroy());
  }

  /** Like {@link fetchText}. The request must be safe to repeat. */
  async fetchText(server: PooledServer, options: HttpRequest, body?: string): Promise<HttpText> {
    const args: PooledArgs = { ...options, server, agent: this.#agent };
    const sent = request(args);
    let response: IncomingMessage | undefined;
    try {
      response = await responseTo(sent, body);
      return await readText(response);
    } catch (error) {
      sent.destroy();
      // The server may have closed the idle connection just as it was reused.
      const isStale = sent.reusedSocket && !response && !options.signal.aborted && !this.#closed.aborted;
      if (isStale) return await fetchText(await server.open(), options, body);
      throw error;
    } finally {
      if (this.#closed.aborted) this.#agent.destroy();
    }
  }
}

function responseTo(sent: ClientRequest, body: string | undefined): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    sent.on('response', resolve).on('error', reject).end(body);
    sent.once('close', () => reject(new Error('the connection closed without a response')));
  });
}

async function readText(response: IncomingMessage): Promise<HttpText> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += chunk.length;
    if (bytes > MAX_RESPONSE_BYTES) throw new Error(`the response exceeds ${MAX_RESPONSE_BYTES} bytes`);
    chunks.push(chunk);
  }
  return { status: response.statusCode!, text: Buffer.concat(chunks).toString() };
}

function duplexOf(connection: Connection): Duplex {
  const input = Readable.from(connection, { objectMode: false });
  // A failed write is reported by the reading side, which knows the cause.
  const settle = (work: Promise<void>, done: () => void) => void work.catch(() => {}).then(done);
  const duplex = new Duplex({
    read: () => void input.resume(),
    write: (chunk, _encoding, done) => settle(connection.write(chunk), done),
    final: (done) => settle(connection.end(), done),
    destroy(error, done) {
      void connection.close();
      input.destroy();
      done(error);
    },
  });
  input.on('data', (chunk) => duplex.push(chunk) || input.pause());
  input.on('end', () => duplex.push(null)).on('error', (error) => duplex.destroy(error));
  return duplex;
}
