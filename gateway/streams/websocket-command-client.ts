// An exec or attach client over a WebSocket. The first byte of each message is its channel. With a base64
// protocol, messages are text and the channel is a digit.
import type { RawData, WebSocket } from 'ws';
import { Backlog, ChunkQueue } from '../../actors/node/drivers/spdy/chunk-queue.ts';
import type { CommandClient, Output } from './command.ts';

const CHANNEL = { stdin: 0, stdout: 1, stderr: 2, status: 3, size: 4, close: 255 } as const;
const DIGIT_ZERO = 48;
export const NORMAL_CLOSURE = 1_000;

export class WebSocketCommandClient implements CommandClient {
  readonly stdin: ChunkQueue;
  readonly sizes: ChunkQueue;
  private readonly socket: WebSocket;
  private readonly closed: Promise<void>;
  private readonly isBase64: boolean;
  /** Before version 4, the status channel carries only the message of a failure. */
  private readonly hasJsonStatus: boolean;

  constructor(socket: WebSocket, protocol: string) {
    this.socket = socket;
    this.isBase64 = protocol.includes('base64.');
    this.hasJsonStatus = /^v[45]\./.test(protocol);
    const backlog = new Backlog(socket);
    this.stdin = new ChunkQueue(backlog);
    this.sizes = new ChunkQueue(backlog);
    this.closed = new Promise((resolve) => {
      socket.once('close', () => {
        this.stdin.end();
        this.sizes.end();
        resolve();
      });
    });
    socket.on('message', (data) => this.onMessage(data));
    // As in Kubernetes: a client may wait for the first message before it considers the connection open.
    void this.send(CHANNEL.stdout, new Uint8Array(0));
  }

  write(output: Output, bytes: Uint8Array): Promise<void> {
    return this.send(CHANNEL[output], bytes);
  }

  async end(status: { readonly message?: string }): Promise<void> {
    // Unread input must not block the client's close frame.
    this.stdin.discard();
    this.sizes.discard();
    const text = this.hasJsonStatus ? JSON.stringify(status) : status.message;
    if (text) await this.send(CHANNEL.status, Buffer.from(text));
    this.socket.close(NORMAL_CLOSURE);
    await this.closed;
  }

  /** Ignores messages on other channels, as Kubernetes does. */
  private onMessage(data: RawData): void {
    const message = data as Buffer;
    const channel = this.isBase64 ? message[0]! - DIGIT_ZERO : message[0];
    const bytes = this.isBase64 ? Buffer.from(message.toString('latin1', 1), 'base64') : message.subarray(1);
    if (channel === CHANNEL.stdin) this.stdin.add(bytes);
    else if (channel === CHANNEL.size) this.sizes.add(bytes);
    // Only version 5 of the protocol has the close channel.
    else if (channel === CHANNEL.close && bytes[0] === CHANNEL.stdin) this.stdin.end();
  }

  private send(channel: number, bytes: Uint8Array): Promise<void> {
    const message = this.isBase64
      ? `${channel}${Buffer.from(bytes).toString('base64')}`
      : Buffer.concat([Buffer.of(channel), bytes]);
    return new Promise((resolve) => {
      this.socket.send(message, () => resolve());
    });
  }
}
