// A request that wants to leave HTTP: answered by 101 and the protocol that was agreed on, or by an error as any other
// request has it.
import { type WebSocket, WebSocketServer } from 'ws';
import { TroupeError } from '../../schemas/errors.ts';
import { refusalOf } from '../answers.ts';
import type { IncomingMessage, TLSSocket } from '../server.ts';
import { STREAM_LIMITS } from './limits.ts';

const WEB_SOCKETS = {
  noServer: true,
  clientTracking: false,
  maxPayload: STREAM_LIMITS.messageBytes,
  closeTimeout: STREAM_LIMITS.partingMs,
};

export class Upgrade {
  readonly socket: TLSSocket;
  /** What came behind the request's head. */
  readonly head: Buffer;
  private readonly request: IncomingMessage;
  private isAnswered = false;

  constructor(request: IncomingMessage, socket: TLSSocket, head: Buffer) {
    this.request = request;
    this.socket = socket;
    this.head = head;
  }

  /** Errors: `BAD_REQUEST` when it is no request for a WebSocket after all, `UNAVAILABLE` when the client has gone. */
  toWebSocket(protocol: string): Promise<WebSocket> {
    const { request, socket, head } = this;
    return new Promise((resolve, reject) => {
      const leave = () => reject(new TroupeError('UNAVAILABLE', 'the client disconnected'));
      if (socket.destroyed) leave();
      socket.once('close', leave);
      const server = new WebSocketServer(WEB_SOCKETS);
      server.on('wsClientError', (error) => reject(new TroupeError('BAD_REQUEST', error.message)));
      // `ws` takes only tokens for names of protocols, and that of forwarded ports has a slash in it.
      delete request.headers['sec-websocket-protocol'];
      server.on('headers', (lines) => lines.push(`Sec-WebSocket-Protocol: ${protocol}`));
      server.handleUpgrade(request, socket, head, (accepted) => {
        this.isAnswered = true;
        // What is no WebSocket ends the connection; 'close' follows.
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
    ];
    this.isAnswered = true;
    this.socket.write(`${lines.join('\r\n')}\r\n\r\n`);
  }

  /** The connection is over; its client hears why while it still speaks HTTP. */
  fail(error: unknown): void {
    if (this.isAnswered) this.socket.destroy();
    else refuseUpgrade(this.socket, error);
  }
}

/** Answers a request for an upgrade that is not granted, and closes its connection. */
export function refuseUpgrade(socket: TLSSocket, error: unknown): void {
  const { status, value } = refusalOf(error);
  const body = JSON.stringify(value);
  const lines = [
    `HTTP/1.1 ${status} Refused`,
    'Content-Type: application/json',
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
  ];
  socket.end(`${lines.join('\r\n')}\r\n\r\n${body}`, () => socket.destroy());
}
