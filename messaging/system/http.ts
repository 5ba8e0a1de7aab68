// Outgoing HTTP and HTTPS, over TCP or over a stream to a pod's port. Each request has its own connection.
import { type ClientRequest, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http';
import { connect, isIP } from 'node:net';
import { Duplex, Readable } from 'node:stream';
import { checkServerIdentity, connect as connectTls } from 'node:tls';
import type { RemoteConnection } from '../client/remote.ts';

export interface HttpTarget {
  /** An address to dial, or an open connection, which the request closes. */
  readonly to: { readonly host: string; readonly port: number } | RemoteConnection;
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

const MAX_RESPONSE_BYTES = 8 * 1024 * 1024;

/** The caller writes the body and listens for `response` and `error`. */
export function openRequest({ to, tls }: HttpTarget, options: HttpRequest): ClientRequest {
  const plain = 'host' in to ? connect(to) : duplexOf(to);
  try {
    const socket = tls
      ? connectTls({
          socket: plain,
          servername: isIP(tls.name) ? undefined : tls.name,
          checkServerIdentity: (_host, certificate) => checkServerIdentity(tls.name, certificate),
          ca: tls.caBundle ? Buffer.from(tls.caBundle, 'base64') : undefined,
          rejectUnauthorized: !tls.skipTlsVerify,
          cert: tls.client?.certificate,
          key: tls.client?.key,
        })
      : plain;
    plain.on('error', (error) => socket.destroy(error));
    socket.on('error', () => {}).once('close', () => plain.destroy());
    return request({ ...options, createConnection: () => socket });
  } catch (error) {
    plain.destroy();
    throw error;
  }
}

/** Sends a request and reads the whole response. Redirects are not followed. */
export async function fetchText(
  target: HttpTarget,
  options: HttpRequest,
  body?: string,
): Promise<{ status: number; text: string }> {
  const sent = openRequest(target, options);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on('response', resolve).on('error', reject).end(body);
      sent.once('close', () => reject(new Error('the connection closed without a response')));
    });
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response) {
      bytes += chunk.length;
      if (bytes > MAX_RESPONSE_BYTES) throw new Error(`the response exceeds ${MAX_RESPONSE_BYTES} bytes`);
      chunks.push(chunk);
    }
    return { status: response.statusCode!, text: Buffer.concat(chunks).toString() };
  } finally {
    sent.destroy();
  }
}

function duplexOf(connection: RemoteConnection): Duplex {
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
