// An HTTP upgrade request. Its response is a 101 with the negotiated protocol, or an ordinary error response.

import { type WebSocket, WebSocketServer } from 'ws';
import { TroupeError } from '../../schemas/errors.ts';
import type { IncomingMessage, ServerResponse, TLSSocket } from '../server.ts';
import { STREAM_LIMITS } from './limits.ts';

const WEB_SOCKETS = {
  noServer: true,
  clientTracking: false,
  closeTimeout: STREAM_LIMITS.clientCloseMs,
};

/** Each layer of a stream listens for the end of its socket, which exceeds the ten listeners that Node.js expects. */
const MAX_CLOSE_LISTENERS = 20;

export class Upgrade {
  readonly request: IncomingMessage;
  readonly socket: TLSSocket;
  /** The bytes that followed the request's headers. */
  readonly head: Buffer;
  /** Aborted when the gateway shuts down. */
  readonly shutdown: AbortSignal;
  private readonly response: ServerResponse;

  constructor(response: ServerResponse, head: Buffer, shutdown: AbortSignal) {
    this.request = response.req;
    this.socket = response.socket as TLSSocket;
    this.head = head;
    this.shutdown = shutdown;
    this.response = response;
    this.socket.setMaxListeners(MAX_CLOSE_LISTENERS);
  }

  /** False if an error can no longer be sent as an HTTP response. */
  get isPending(): boolean {
    return !this.response.headersSent && !this.socket.destroyed;
  }

  /** Errors: `BAD_REQUEST` for an invalid WebSocket handshake, `UNAVAILABLE` if the client has disconnected. */
  toWebSocket(protocol: string, maxPayload: number = STREAM_LIMITS.messageBytes): Promise<WebSocket> {
    const { request, socket, head } = this;
    return new Promise((resolve, reject) => {
      const onClose = () => reject(new TroupeError('UNAVAILABLE', 'the client disconnected'));
      if (socket.destroyed) onClose();
      socket.once('close', onClose);
      const server = new WebSocketServer({ ...WEB_SOCKETS, maxPayload });
      server.on('wsClientError', (error) => reject(new TroupeError('BAD_REQUEST', error.message)));
      // `ws` accepts only tokens as protocol names, and the port-forward protocol contains a slash.
      delete request.headers['sec-websocket-protocol'];
      server.on('headers', (lines) => {
        if (protocol) lines.push(`Sec-WebSocket-Protocol: ${protocol}`);
        lines.push(...this.takeOver(101));
      });
      server.handleUpgrade(request, socket, head, (accepted) => {
        // A protocol error closes the connection, and 'close' follows.
        accepted.on('error', () => {});
        resolve(accepted);
      });
    });
  }

  toSpdy(protocol: string): void {
    const lines = [
      'HTTP/1.1 101 Switching Protocols',
      'Connection: Upgrade',
      'Upgrade: SPDY/3.1',
      `X-Stream-Protocol-Version: ${protocol}`,
      ...this.takeOver(101),
    ];
    this.socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  }

  /**
   * Records the status for the audit log and the metrics, without sending it. The caller writes the response to the
   * socket, with the returned header lines.
   */
  takeOver(status: number): string[] {
    const lines = Object.entries(this.response.getHeaders()).map(([name, value]) => `${name}: ${value}`);
    this.response.writeHead(status);
    return lines;
  }
}
