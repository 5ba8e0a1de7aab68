// An exec or attach client over a WebSocket. The first byte of each message is its channel.
import type { RawData, WebSocket } from 'ws';
import { Backlog, ChunkQueue } from '../../messaging/spdy/chunk-queue.ts';
import type { CommandClient, Output } from './command.ts';

const CHANNEL = { stdin: 0, stdout: 1, stderr: 2, status: 3, size: 4, close: 255 } as const;
const NORMAL_CLOSURE = 1_000;

export class WebSocketCommandClient implements CommandClient {
  readonly stdin: ChunkQueue;
  readonly sizes: ChunkQueue;
  private readonly socket: WebSocket;
  private readonly closed: Promise<void>;

  constructor(socket: WebSocket) {
    this.socket = socket;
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

  async end(status: object): Promise<void> {
    // Unread input must not block the client's close frame.
    this.stdin.discard();
    this.sizes.discard();
    await this.send(CHANNEL.status, Buffer.from(JSON.stringify(status)));
    this.socket.close(NORMAL_CLOSURE);
    await this.closed;
  }

  /** Ignores messages on other channels, as Kubernetes does. */
  private onMessage(data: RawData): void {
    const message = data as Buffer;
    const bytes = message.subarray(1);
    if (message[0] === CHANNEL.stdin) this.stdin.add(bytes);
    else if (message[0] === CHANNEL.size) this.sizes.add(bytes);
    // Only version 5 of the protocol has the close channel.
    else if (message[0] === CHANNEL.close && bytes[0] === CHANNEL.stdin) this.stdin.end();
  }

  private send(channel: number, bytes: Uint8Array): Promise<void> {
    return new Promise((resolve) => {
      this.socket.send(Buffer.concat([Buffer.of(channel), bytes]), { binary: true }, () => resolve());
    });
  }
}
