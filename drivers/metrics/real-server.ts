// The real MetricsServer: HTTPS on the node's address. Anyone who reaches the node can connect, so connections are
// limited in number and in time, and each has one request at a time.
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { constants, gzip } from 'node:zlib';
import type { MetricsServer } from '../../actors/node/ports/metrics.ts';
import { hashOf } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { selfSignedCertificate } from './real-certificate.ts';

export const SERVER_LIMITS = {
  connections: 128,
  connectionsPerAddress: 16,
  /** For the handshake, and for receiving a request. */
  requestMs: 10_000,
  /** From a request until the client has taken its response. */
  responseMs: 30_000,
  /** kubelet's value. A scraper keeps its connection from one minute to the next. */
  idleMs: 90_000,
};

/** The ports from which a node takes one if its own is in use. */
const SPARE_PORTS = { first: 10_500, count: 300, attempts: 10 };

type Handler = Parameters<MetricsServer['listen']>[0];

export interface ServerOptions {
  readonly address: string;
  readonly port: number;
  /** Distinguishes the nodes of a computer. The spare port is derived from it, and so is the same at each start. */
  readonly identity: string;
}

export function realMetricsServer({ address, port, identity }: ServerOptions): MetricsServer {
  const { first, count, attempts } = SPARE_PORTS;
  const spare = Array.from({ length: attempts }, (_, index) => first + ((hashOf(identity) + index) % count));
  return {
    port,
    async listen(handle, signal) {
      const { server, close } = boundedServer(handle);
      const opened = await listenOnAny(server, address, [port, ...spare]);
      // A failed accept must not stop the agent.
      server.on('error', () => {});
      if (signal.aborted) close();
      else signal.addEventListener('abort', close, { once: true });
      return opened;
    },
  };
}

async function listenOnAny(server: Server, address: string, ports: readonly number[]): Promise<number> {
  for (const port of ports) {
    try {
      await once(server.listen(port, address), 'listening');
      return port;
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException;
      if (code !== 'EADDRINUSE') throw new TroupeError('SETUP', message, { cause });
    }
  }
  throw new TroupeError('SETUP', `the ports ${ports.join(', ')} of ${address} are in use`);
}

function boundedServer(handle: Handler): { server: Server; close(): void } {
  const { connections, connectionsPerAddress, requestMs, idleMs } = SERVER_LIMITS;
  /** The source address of each connection, also of those that are still in the handshake. */
  const sources = new Map<Socket, string | undefined>();
  const lastResponses = new WeakMap<Socket, ServerResponse>();
  const options = {
    ...selfSignedCertificate(),
    handshakeTimeout: requestMs,
    headersTimeout: requestMs,
    requestTimeout: requestMs,
    connectionsCheckingInterval: requestMs,
    keepAliveTimeout: idleMs,
  };
  const server = createServer(options, (request, response) => {
    const { socket } = request;
    if (lastResponses.get(socket)?.writableEnded === false) return void socket.destroy();
    lastResponses.set(socket, response);
    const start = () => {
      if (!socket.destroyed) respond(handle, request, response).catch(() => socket.destroy());
    };
    // TLS reports the end of a write late, so the previous response can still hold the socket when the client has it.
    if (response.socket) start();
    else response.once('socket', start);
  });
  server.maxConnections = connections;
  server.on('connection', (socket: Socket) => {
    const source = socket.remoteAddress;
    if ([...sources.values()].filter((other) => other === source).length >= connectionsPerAddress)
      return void socket.destroy();
    sources.set(socket, source);
    socket.once('close', () => sources.delete(socket));
  });
  return {
    server,
    close() {
      server.close();
      for (const socket of sources.keys()) socket.destroy();
    },
  };
}

async function respond(handle: Handler, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method = '', url = '', headers } = request;
  const ending = new AbortController();
  const deadline = setTimeout(() => response.destroy(), SERVER_LIMITS.responseMs);
  response.once('close', () => {
    clearTimeout(deadline);
    ending.abort();
  });
  const token = /^Bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1];
  const { status, type, parts } = await handle({
    method,
    path: url.split('?', 1)[0]!,
    token,
    ended: ending.signal,
  });
  const buffers: Buffer[] = [];
  for (const part of parts) {
    buffers.push(Buffer.from(part));
    await nextTurn();
    if (ending.signal.aborted) return;
  }
  const isCompressed =
    status === 200 && /\bgzip\b(?! *; *q=0(\.0*)? *(,|$))/.test(headers['accept-encoding'] ?? '');
  const plain = Buffer.concat(buffers);
  const body = isCompressed ? await promisify(gzip)(plain, { level: constants.Z_BEST_SPEED }) : plain;
  response.writeHead(status, {
    'content-type': type,
    'content-length': body.length,
    ...(isCompressed && { 'content-encoding': 'gzip' }),
    // Only an authorized caller may keep a connection.
    ...(status !== 200 && { connection: 'close' }),
  });
  response.end(body);
}
