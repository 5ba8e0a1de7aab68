// The NATS client's transport with four changes. It also connects to `ws://` and `wss://` URLs. It batches the writes
// of one event loop turn into one system call. It reports a login that a server's limit refuses. And it closes the
// sockets of abandoned attempts, which version 3.4 leaves open; version 3.5 fixes that but needs Node 22.
import { createConnection, type Socket } from 'node:net';
import { setImmediate } from 'node:timers';
import {
  type ConnectionOptions,
  type NatsConnection,
  NatsConnectionImpl,
  setTransportFactory,
} from '@nats-io/transport-node';
import { NodeTransport, nodeResolveHost } from '@nats-io/transport-node/lib/node_transport.js';
import { dialWebSocket, isWebSocketUrl } from './websocket.ts';

/** A batch of this size is sent at once, so that the server can work while a long turn continues. */
const BATCH_BYTES = 32 * 1024;
const LIMIT_ERROR = /^(-ERR ')(maximum )/im;
const AS_AUTHORIZATION = 'Authorization Violation: ';

/** Like the NATS client's own `connect`, with the same options, but using this transport. */
export function connect(options: ConnectionOptions): Promise<NatsConnection> {
  setTransportFactory({ factory: newTransport, dnsResolveFn: nodeResolveHost });
  return NatsConnectionImpl.connect(options);
}

/** The private fields in which the NATS client buffers what is published. */
interface BufferingConnection {
  readonly protocol?: { flushPending(): void; readonly transport?: { readonly socket?: Socket } };
}

/** Writes what was published to the socket now, instead of at the end of the turn. */
export function sendNow(connection: NatsConnection): void {
  const { protocol } = connection as unknown as BufferingConnection;
  protocol?.flushPending();
  protocol?.transport?.socket?.uncork();
}

/** The class is declared here so that importing the library does not load the NATS client. */
function newTransport(): NodeTransport {
  class BatchingTransport extends NodeTransport {
    private webSocket: { readonly url: string; readonly tls: ConnectionOptions['tls'] } | undefined;

    override connect(
      server: Parameters<NodeTransport['connect']>[0],
      options: ConnectionOptions,
    ): Promise<void> {
      const { src: url = '' } = server as { src?: string };
      if (!isWebSocketUrl(url)) return super.connect(server, options);
      this.webSocket = { url, tls: options.tls };
      return super.connect(server, { ...options, tls: null });
    }

    /** A WebSocket has its own TLS, so the client must not start another handshake inside it. */
    override async peekInfo(): ReturnType<NodeTransport['peekInfo']> {
      const info = await super.peekInfo();
      return this.webSocket ? { ...info, tls_required: false, tls_available: false } : info;
    }

    override dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
      if (this.webSocket) {
        return dialWebSocket(this.webSocket.url, this.webSocket.tls, (stream) => {
          this.socket = stream;
          return !this.done;
        });
      }
      const socket = createConnection(port, hostname).setNoDelay(true);
      // Stored before it connects, so that `close` can abort the attempt.
      this.socket = socket;
      return new Promise((resolve, reject) => {
        socket.once('connect', () => {
          socket.removeAllListeners();
          resolve(socket);
        });
        socket.once('error', reject);
        socket.once('close', () => reject(new Error('the connection attempt was aborted')));
      });
    }

    /** The client's own method loads `node:tls` for every connection. */
    override isEncrypted(): boolean {
      return this.socket !== undefined && 'encrypted' in this.socket;
    }

    override iterate(): AsyncIterableIterator<Uint8Array> {
      return withLoginRefusals(super.iterate());
    }

    override send(frame: Uint8Array): void {
      const { socket } = this;
      if (this.isClosed || !socket) return;
      if (socket.writableCorked === 0) {
        socket.cork();
        setImmediate(() => socket.uncork());
      }
      socket.write(frame);
      if (socket.writableLength >= BATCH_BYTES) socket.uncork();
    }

    override close(error?: Error): Promise<void> {
      if (!this.connected) {
        this.done = true;
        this.socket?.destroy();
      }
      return super.close(error);
    }
  }
  return new BatchingTransport();
}

/** During a login the client ignores all errors but authorization errors, and would wait for its timeout. */
async function* withLoginRefusals(chunks: AsyncIterable<Uint8Array>): AsyncIterableIterator<Uint8Array> {
  let isLoggedIn = false;
  for await (const chunk of chunks) {
    const text: string = isLoggedIn ? '' : Buffer.from(chunk).toString('latin1');
    isLoggedIn ||= text.includes('PONG\r\n');
    const isRefused = !isLoggedIn && LIMIT_ERROR.test(text);
    yield isRefused ? Buffer.from(text.replace(LIMIT_ERROR, `$1${AS_AUTHORIZATION}$2`), 'latin1') : chunk;
  }
}
