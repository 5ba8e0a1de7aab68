// Kubernetes' channel protocols over a WebSocket. The first byte of each message is its channel. With a base64
// protocol, messages are text and the channel counts from the digit zero.
import type { WebSocket } from 'ws';

const DIGIT_ZERO = 48;
export const NORMAL_CLOSURE = 1_000;
/** Reported for a close frame without a code, which is a browser's default. */
const NO_STATUS_RECEIVED = 1_005;

export class WebSocketChannels {
  /** Resolves when the connection has closed: to true after a normal close frame, which follows all messages. */
  readonly closed: Promise<boolean>;
  private readonly socket: WebSocket;
  private readonly isBase64: boolean;

  constructor(socket: WebSocket, protocol: string, onMessage: (channel: number, bytes: Buffer) => void) {
    this.socket = socket;
    this.isBase64 = protocol.includes('base64.');
    this.closed = new Promise((resolve) =>
      socket.once('close', (code) => resolve(code === NORMAL_CLOSURE || code === NO_STATUS_RECEIVED)),
    );
    socket.on('message', (message: Buffer) => {
      if (message.length === 0) return;
      if (this.isBase64)
        onMessage(message[0]! - DIGIT_ZERO, Buffer.from(message.toString('latin1', 1), 'base64'));
      else onMessage(message[0]!, message.subarray(1));
    });
  }

  /** Resolves when the message is written, or the connection has closed. */
  send(channel: number, bytes: Uint8Array): Promise<void> {
    const message = this.isBase64
      ? `${String.fromCharCode(DIGIT_ZERO + channel)}${Buffer.from(bytes).toString('base64')}`
      : Buffer.concat([Buffer.of(channel), bytes]);
    return new Promise((resolve) => {
      this.socket.send(message, () => resolve());
    });
  }

  async close(): Promise<void> {
    this.socket.close(NORMAL_CLOSURE);
    await this.closed;
  }
}
