// The gateway's HTTPS server: sockets, their limits and graceful shutdown. It does not interpret requests. It offers
// HTTP/1.1, and HTTP/2, whose pings let a client notice that its watch has lost the server.
import { constants } from 'node:crypto';
import { type IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import type { Clock, Trace } from '../messaging/ports.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { GatewayLimits } from './limits.ts';
import { ClientCertificates } from './server-clients.ts';
import { Http2Connections } from './server-http2.ts';

export type { Duplex, IncomingMessage, ServerResponse, Socket, TLSSocket };

/** The server's certificate and key, and the CA for client certificates, all in PEM format. */
export interface Tls {
  readonly certificate: string;
  readonly key: string;
  readonly clientAuthority: string;
  /** The client certificate for extension API servers. */
  readonly proxyClient?: { readonly certificate: string; readonly key: string };
  /** Checks a verified client certificate, in DER format, when it connects and again at each renewal. */
  readonly checkClient?: (certificate: Buffer) => ClientVerdict;
}

export interface ClientVerdict {
  readonly isRefused?: boolean;
  /** Sent to the client with each response. */
  readonly warning?: string;
}

export interface ServerOptions {
  readonly address: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly tls: Tls;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: GatewayLimits;
  /** Called for each TCP connection. Its TLS handshake begins with `startTls`. */
  readonly onConnection: (socket: Socket, startTls: () => void) => void;
  /**
   * Must not reject. Only an upgrade request has a `head`, the bytes that followed its headers. Its handler either ends
   * the response, or takes over the response's socket and closes it.
   */
  readonly onRequest: (request: IncomingMessage, response: ServerResponse, head?: Buffer) => Promise<void>;
}

export interface HttpsServer {
  readonly port: number;
  /** Replaces the certificates used for new connections, and closes those whose client certificate is refused. */
  renew(tls: Tls): void;
  /** Waits briefly for in-flight responses, then stops listening and closes every socket. */
  close(): Promise<void>;
}

/** Errors: `SETUP` if it cannot listen on the address. */
export async function listen(options: ServerOptions): Promise<HttpsServer> {
  const { address, port, tls, clock, limits, trace, onRequest } = options;
  const server = createServer({
    ...contextOf(tls),
    // A client without a valid certificate is rejected over HTTP instead of TLS, so that tools can show the error.
    requestCert: true,
    rejectUnauthorized: false,
    minVersion: 'TLSv1.2',
    ALPNProtocols: ['h2', 'http/1.1'],
    handshakeTimeout: limits.headersMs,
    maxHeaderSize: limits.headerBytes,
    headersTimeout: limits.headersMs,
    requestTimeout: limits.requestMs,
    connectionsCheckingInterval: limits.headersMs / 2,
    keepAliveTimeout: limits.idleMs,
    noDelay: true,
    // Without keepalive, an idle followed log would never detect that its client has lost the network.
    keepAlive: true,
    keepAliveInitialDelay: limits.quietMs,
  });
  deferHandshakes(server, options.onConnection);
  const sockets = new Set<TLSSocket>();
  const clients = new ClientCertificates(tls);
  const inFlight = new InFlightResponses();
  const serve: ServerOptions['onRequest'] = (request, response, head) => {
    inFlight.add(response);
    clients.checkExpiry(request);
    clients.warn(request, response);
    return onRequest(request, response, head);
  };
  const http2 = new Http2Connections({ clock, limits, onRequest: serve });
  const http1 = server.listeners('secureConnection');
  server.removeAllListeners('secureConnection').on('secureConnection', (socket) => {
    clients.admit(socket);
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    if (socket.alpnProtocol === 'h2') http2.serve(socket);
    else for (const listener of http1) listener.call(server, socket);
  });
  server.on('request', serve);
  server.on('upgrade', (request, socket, head) => {
    // The client can disconnect before the handler has added an error listener.
    socket.on('error', () => {});
    const response = upgradeResponse(request, socket as Socket);
    if (response) void serve(request, response, head);
    else socket.destroy();
  });
  server.on('tlsClientError', (error) => trace.log('debug', 'no TLS connection', { message: error.message }));
  await bind(server, address, port);
  return {
    port: (server.address() as AddressInfo).port,
    renew(next) {
      server.setSecureContext({ ...contextOf(next), minVersion: 'TLSv1.2' });
      clients.renew(next, sockets);
    },
    close: () => shutDown(server, http2, sockets, inFlight, options),
  };
}

/** The last response of a connection. Undefined if the client has not waited for the response before it. */
function upgradeResponse(request: IncomingMessage, socket: Socket): ServerResponse | undefined {
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  try {
    response.assignSocket(socket);
  } catch {
    return undefined;
  }
  return response.once('finish', () => socket.end(() => socket.destroy()));
}

/** A TLS server wraps each TCP connection in its own `connection` listener, with the bytes received so far. */
function deferHandshakes(server: Server, onConnection: ServerOptions['onConnection']): void {
  const wrappers = server.listeners('connection');
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    socket.on('error', () => {});
    onConnection(socket, () => {
      if (!server.listening || socket.destroyed) socket.destroy();
      else for (const wrap of wrappers) wrap.call(server, socket);
    });
  });
}

function contextOf({ certificate, key, clientAuthority }: Tls) {
  // A client's certificate is verified when it connects, so a renegotiation must not replace it.
  return { cert: certificate, key, ca: clientAuthority, secureOptions: constants.SSL_OP_NO_RENEGOTIATION };
}

function bind(server: Server, address: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const reason = cause.code === 'EADDRINUSE' ? 'address already in use' : cause.message;
      reject(new TroupeError('SETUP', `cannot listen on ${address}, port ${port}: ${reason}`, { cause }));
    });
    server.listen({ host: address, port }, () => {
      server.removeAllListeners('error');
      // Later errors concern single connections, which have their own listeners.
      server.on('error', () => {});
      resolve();
    });
  });
}

/** Tracks the responses that are in flight. That of an upgrade closes with its socket. */
class InFlightResponses {
  private readonly responses = new Set<ServerResponse>();
  private readonly idle = new AbortController();
  private isDraining = false;

  add(exchange: ServerResponse): void {
    this.responses.add(exchange);
    exchange.once('close', () => {
      this.responses.delete(exchange);
      this.abortIfDrained();
    });
  }

  /** Returns a signal that is aborted as soon as nothing is in flight. */
  drained(): AbortSignal {
    this.isDraining = true;
    this.abortIfDrained();
    return this.idle.signal;
  }

  private abortIfDrained(): void {
    if (this.isDraining && this.responses.size === 0) this.idle.abort();
  }
}

async function shutDown(
  server: Server,
  http2: Http2Connections,
  sockets: ReadonlySet<TLSSocket>,
  inFlight: InFlightResponses,
  { clock, limits }: ServerOptions,
): Promise<void> {
  // Waits up to the grace period `endMs`, because the server's own `close` would discard data that is written but not
  // yet sent.
  await clock.sleep(limits.endMs, inFlight.drained());
  http2.close();
  for (const socket of sockets) if (socket.alpnProtocol !== 'h2') socket.end();
  const allClosed = new AbortController();
  const closed = new Promise<void>((resolve) => server.close(() => resolve())).then(() => allClosed.abort());
  await clock.sleep(limits.endMs, allClosed.signal);
  for (const socket of sockets) socket.destroy();
  await closed;
}
